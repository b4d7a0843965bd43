package main

import (
	"context"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// stallFile is a file in a node's directory. While it exists, the log store of a build with
// failpoints hangs.
const stallFile = "stall"

// writes is a counter that gives every configuration change a new value.
var writes atomic.Int64

func newSentineld(s *lab.Lab, binary, timing string) (*lab.Sentineld, error) {
	o, err := s.NewSentineld(binary, "raft-timing "+timing)
	if err != nil {
		return nil, err
	}
	for _, n := range o.Nodes {
		n.SetEnv("SENTINELD_STALL_FILE=" + filepath.Join(n.Dir(), stallFile))
	}
	return o, nil
}

// commitChange commits a configuration change through one node.
func commitChange(ctx context.Context, o *lab.Sentineld, node int) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	timeout := 100000 + writes.Add(1)
	_, err := o.Nodes[node].Admin.UpdateMaster(ctx, &sentinelv1.UpdateMasterRequest{
		Name: lab.MasterName, Options: &sentinelv1.MasterOptions{FailoverTimeoutMs: &timeout},
	})
	return err
}

// countIdleElections counts the elections of an idle cluster while two threads keep the CPUs busy.
// It returns a sentence for the report.
func countIdleElections(ctx context.Context, binary string, d time.Duration) (announced string, err error) {
	s, err := lab.New("")
	if err != nil {
		return "", err
	}
	defer func() { _ = s.Close() }()
	o, err := newSentineld(s, binary, "default")
	if err != nil {
		return "", err
	}
	l, err := s.StartSite(ctx, o)
	if err != nil {
		return "", err
	}
	if err := l.Settle(ctx); err != nil {
		return "", err
	}
	before, err := term(ctx, o)
	if err != nil {
		return "", err
	}
	stop := lab.LoadCPUs(ctx, 2)
	wait.Sleep(ctx, d)
	stop()
	after, err := term(ctx, o)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("Elections in %v at rest beside two busy threads, default timing: %d.", d, after-before),
		ctx.Err()
}

func term(ctx context.Context, o *lab.Sentineld) (uint64, error) {
	s, err := o.Nodes[0].Cluster.GetStatus(ctx, &sentinelv1.GetStatusRequest{})
	return s.GetTerm(), err
}
