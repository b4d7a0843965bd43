package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// overwrite changes a part of a file in place, so that a process that has the file open sees the change.
func (l *testLab) overwrite(path string, offset int, content []byte) {
	l.t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	l.must(err)
	_, err = f.WriteAt(content, int64(offset))
	l.must(errors.Join(err, f.Close()))
}

// All data pages of a running follower's log turn to zeros. The same process must repair itself.
func TestNodeRepairsLogThatIsDamagedWhileItRuns(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("zeroed", groupOptions{replicas: 1})
	leader, n := l.leader(), l.follower()
	id, path := l.raftID(n), filepath.Join(dataDir(n), "raft.db")
	info, err := os.Stat(path)
	l.must(err)
	metaPages := 2 * os.Getpagesize()
	l.overwrite(path, metaPages, make([]byte, int(info.Size())-metaPages))
	s.changeOptions(leader, 1)

	l.waitVoter(n, id)
	l.waitFormed()
	s.waitLookup(n, s.Servers[0])
	l.waitClusterFinding("node_repaired", n.Name())
	for _, e := range s.events("") {
		if e.GetKind() == "+node-repaired" && strings.Contains(e.GetDetail(), path) {
			return
		}
	}
	t.Errorf("no event reports the damage to %s:%s", path, formatEvents(s.events("")))
}

// waitSnapshot waits until a node has a snapshot with at least the given index, and returns the file
// with its state.
func (l *testLab) waitSnapshot(n *node, index int) (path string) {
	l.t.Helper()
	l.eventually(n.Name()+" has a snapshot", time.Minute, func(context.Context) error {
		paths, err := filepath.Glob(filepath.Join(dataDir(n), "snapshots", "*[0-9]", "state.bin"))
		var term, last int
		if len(paths) == 1 {
			path = paths[0]
			_, err = fmt.Sscanf(filepath.Base(filepath.Dir(path)), "%d-%d-", &term, &last)
		}
		if last < index {
			return fmt.Errorf("it has %v, %w; want one at index %d or later", paths, err, index)
		}
		return nil
	})
	return path
}

// The leader finds its snapshot damaged when it sends it to a follower that has lost its data. If the
// leader stopped, only one of three nodes would be left.
func TestLeaderReplacesItsDamagedSnapshot(t *testing.T) {
	tier.LongOnly(t)
	t.Parallel()
	for name, loseData := range map[string]func(*testLab, *node){
		"follower repairs itself": (*testLab).truncateLog,
		"follower is replaced":    (*testLab).wipe,
	} {
		t.Run(name, func(t *testing.T) {
			// A node takes a snapshot every 1,024 entries, and keeps the last 2,048 entries.
			const compacted = 2100
			l := newLab(t, "raft-timing wan")
			s := l.newGroup("snapshot", groupOptions{replicas: 1})
			s.changeOptions(l.leader(), compacted+1024)
			leader, n := l.leader(), l.follower()
			leaderID, id := l.raftID(leader), l.raftID(n)
			path := l.waitSnapshot(leader, compacted)
			damaged, err := os.ReadFile(path)
			l.must(err)
			damaged[100] ^= 1
			l.overwrite(path, 0, damaged)

			l.must(n.Kill())
			loseData(l, n)
			l.must(n.Start(t.Context()))
			l.waitVoter(n, id)
			l.waitFormed()
			if now := l.waitSnapshot(leader, compacted); now == path {
				t.Errorf("the leader still has the damaged snapshot %s", path)
			}
			l.must(s.Servers[0].Kill())
			s.waitNewMaster(s.Servers[0])

			// A restart checks the new snapshot.
			l.must(leader.Restart(t.Context()))
			s.waitLookup(leader, s.Servers[1])
			if now := l.raftID(leader); now != leaderID {
				t.Errorf("the former leader has the Raft ID %s; want %s, because it needed no repair", now, leaderID)
			}
		})
	}
}
