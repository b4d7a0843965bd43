package e2e

import (
	"bytes"
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// rewriteLog replaces text in the log of a stopped node. The changed entries have no checksum, like
// those of a release before v0.16.0.
func (l *testLab) rewriteLog(n *node, old, wrong string) {
	l.t.Helper()
	store, err := raftboltdb.NewBoltStore(filepath.Join(dataDir(n), "raft.db"))
	l.must(err)
	defer func() { l.must(store.Close()) }()
	last, err := store.LastIndex()
	l.must(err)
	for index := range last {
		var entry raft.Log
		l.must(store.GetLog(index+1, &entry))
		entry.Data, entry.Extensions = bytes.ReplaceAll(entry.Data, []byte(old), []byte(wrong)), nil
		l.must(store.StoreLog(&entry))
	}
}

// TestDivergedNodeRepairsItself starts a node whose log gives another state than the other nodes have.
// The same process must join again with the correct state, and report where its former data is.
func TestDivergedNodeRepairsItself(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("right", groupOptions{})
	n := l.follower()
	l.must(n.Stop())
	l.rewriteLog(n, "right", "wrong")
	l.must(n.Start(t.Context()))

	l.eventually("the node has repaired itself", waitLimit, func(ctx context.Context) error {
		events, err := n.Events(ctx, "")
		if err == nil && countEvents(events, "+node-repaired") != 1 {
			err = fmt.Errorf("its events are%s", formatEvents(events))
		}
		return err
	})
	l.waitFormed()
	s.waitSettled(s.Servers[0])
	aside := filepath.Join(dataDir(n), "set-aside-")
	if out := l.ctl(l.leader(), 0, "status", "--wait", "healthy"); !strings.Contains(out, aside) {
		t.Errorf("the status does not name %s:\n%s", aside, out)
	}
}
