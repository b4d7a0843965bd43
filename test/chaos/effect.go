package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/network"
)

var (
	errNoEffect = errors.New("the fault did not take effect")
	// errMissed means that a fault missed the short window that it has to hit. The step is retried.
	errMissed = fmt.Errorf("%w: no switchover was open", errNoEffect)
)

// kill kills the processes simultaneously. It returns an error unless all of them were running and
// have now exited.
func kill(victims ...*member) error {
	var procs []*launcher.Process
	for _, m := range victims {
		if !m.Running() {
			return fmt.Errorf("%w: %s was not running", errNoEffect, m.Name())
		}
		procs = append(procs, m.Process)
	}
	return launcher.KillAll(procs...)
}

// stop sends SIGSTOP and waits until the kernel reports the processes as stopped.
func stop(ctx context.Context, victims ...*member) error {
	return lab.Each(victims, func(m *member) error {
		if err := m.Freeze(); err != nil {
			return err
		}
		return until(ctx, m.Name()+" is stopped", func() error {
			status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", m.PID()))
			if err == nil && !strings.Contains(string(status), "State:\tT") {
				return errNoEffect
			}
			return err
		})
	})
}

// checkUnreachable returns an error unless connections from the given host to all members time out.
// A refused connection counts as reachable.
func checkUnreachable(ctx context.Context, from string, members []*member) error {
	return lab.Each(members, func(m *member) error {
		ctx, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
		defer cancel()
		c, err := network.Dial(ctx, from, m.addr)
		if err == nil {
			_ = c.Close()
		}
		if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) {
			return nil
		}
		return errors.Join(fmt.Errorf("%w: %s reaches %s", errNoEffect, from, m.addr), err)
	})
}

func hostsOf(members []*member) []string {
	var hosts []string
	for _, m := range members {
		hosts = append(hosts, m.host)
	}
	return hosts
}
