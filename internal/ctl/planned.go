package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/ctl/render"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// switchoverWait is how long a switchover of roll or drill may take until its replica is promoted.
const switchoverWait = 5 * time.Second

// notYetError says what is still waited for.
type notYetError string

func (e notYetError) Error() string { return string(e) }

func notYet(format string, args ...any) error { return notYetError(fmt.Sprintf(format, args...)) }

// await asks again and again while the answer is [notYet], or no leader is there. When the time of ctx is over, the last answer is the error.
func await(ctx context.Context, ask func() error) error {
	var last error
	for {
		err := ask()
		_, waits := errors.AsType[notYetError](err)
		_, unanswered := errors.AsType[*client.NoNodeError](err)
		if !waits && !unanswered && !leaderless(err) && !late(err) {
			return err
		}
		if waits {
			last = checkf("%w", err)
		}
		select {
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.Canceled) { // the last answer would say that the time was over
				return ctx.Err()
			}
			return cmp.Or(last, err)
		case <-time.After(askAgain):
		}
	}
}

// awaitInSync waits until the wanted replicas of a master follow it, and have all that it had when the wait began. It returns the master. Replicas in
// maintenance or quarantine are not waited for.
func (a *app) awaitInSync(ctx context.Context, name string, wanted func(address string) bool) (m *sentinelv1.Master, err error) {
	goal := int64(-1)
	err = await(ctx, func() error {
		answer, err := call(ctx, a, calls.GetMaster, &sentinelv1.GetMasterRequest{Name: name})
		if err != nil {
			return err
		}
		m = answer.GetMaster()
		e, err := call(ctx, a, calls.ExplainMaster, &sentinelv1.ExplainMasterRequest{Name: name})
		for _, c := range e.GetPlannedCandidates() {
			at, in := client.HostPort(c.GetAddress()), render.InstanceAt(m, c.GetAddress())
			if !wanted(at) || in.GetMaintenance() != nil || in.GetQuarantine() != nil {
				continue
			}
			if !slices.Contains([]string{"", "outranked", "priority"}, c.GetRejection()) {
				return notYet("replica %s of %s: %s; see sentinelctl explain %s", at, name, render.WhyNot(c), text.Args(name))
			}
			if goal < 0 && c.GetBehindBytes() >= 0 {
				goal = c.GetOffsetBytes() + c.GetBehindBytes()
			}
			// The goal lies beyond the master's offset where the lag was told by an old acknowledgement. A replica that lacks nothing need not reach it.
			caughtUp := c.GetBehindBytes() == 0 || goal >= 0 && c.GetOffsetBytes() >= goal
			// The leader has just read the replica, and says nothing of its link where the priority is 0. The asked node's reading may be 10 s old.
			o := in.GetObservation()
			if c.GetRejection() == "priority" && !o.GetLinkUp() || o.GetRunId() != c.GetRunId() || !caughtUp {
				return notYet("replica %s of %s has not caught up; see sentinelctl replicas %s", at, name, text.Args(name))
			}
		}
		return err
	})
	return m, err
}

// switchTo makes a switchover to an address, and returns it once it has ended.
func (a *app) switchTo(ctx context.Context, name, to, operation string) (*sentinelv1.Failover, error) {
	at, err := parseAddress(to)
	if err != nil {
		return nil, err
	}
	var answer *sentinelv1.SwitchoverMasterResponse
	err = await(ctx, func() (err error) { // the id keeps a repeat from moving anything twice
		answer, err = change(ctx, a, func(ctx context.Context, c *client.Client) (*sentinelv1.SwitchoverMasterResponse, error) {
			return c.Switchover(ctx, &sentinelv1.SwitchoverMasterRequest{Name: name, To: at, RequestId: operation, MaxWaitMs: switchoverWait.Milliseconds()})
		})
		return err
	})
	if err != nil {
		return nil, err
	}
	if answer.GetFailover() == nil {
		return nil, checkf("another operation has already made %s the master of %s", to, name)
	}
	for _, warning := range answer.GetWarnings() {
		a.say("warning: %s", warning)
	}
	f, err := a.awaitEnd(ctx, answer.GetFailover(), switchoverWait+lateBy)
	if err != nil {
		return nil, a.ordered(ctx, err, operation)
	}
	if !f.GetSwitched() {
		return f, checkf("the switchover of %s to %s ended as %s: %s", name, to, render.Outcome(f.GetOutcome()), f.GetEndReason())
	}
	return f, nil
}

// shell runs an operator's command for an instance. Its address is in the environment, and never in the line. What it prints goes to stderr.
func (a *app) shell(ctx context.Context, command, host string, port uint32) error {
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", command)
	cmd.Env = append(os.Environ(), "HOST="+host, fmt.Sprint("PORT=", port))
	cmd.Stdout, cmd.Stderr = a.stderr, a.stderr
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, time.Second
	switch err := cmd.Run(); {
	case err != nil && ctx.Err() != nil:
		return failedf("the command with HOST=%s PORT=%d timed out (--max-wait). Its shell was stopped, but processes that the shell started may still be running", host, port)
	case err != nil:
		return failedf("the command with HOST=%s PORT=%d failed: %w", host, port, err)
	}
	return nil
}
