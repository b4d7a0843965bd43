package node

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// replaceInFiles replaces text in the files of the node's directory that match a pattern.
func (p *process) replaceInFiles(pattern, old, damaged string) {
	p.t.Helper()
	paths, _ := filepath.Glob(filepath.Join(p.dir, pattern))
	if len(paths) == 0 {
		p.t.Fatalf("no file matches %s", pattern)
	}
	for _, path := range paths {
		content, err := os.ReadFile(path)
		if err != nil || !bytes.Contains(content, []byte(old)) {
			p.t.Fatalf("%s does not contain %q: %v", path, old, err)
		}
		if err := os.WriteFile(path, bytes.ReplaceAll(content, []byte(old), []byte(damaged)), 0o600); err != nil {
			p.t.Fatal(err)
		}
	}
}

// withFiles returns a stopped node with a copy of p's data directory. It runs at p's addresses.
func (p *process) withFiles(t *testing.T) *process {
	t.Helper()
	c := &process{t: t, name: p.name, dir: t.TempDir(), raft: p.raft, grpc: p.grpc, peers: p.peers}
	if err := os.CopyFS(c.dir, os.DirFS(p.dir)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.end)
	return c
}

// The last node of a cluster keeps running with damaged files, and a recovery saves the intact part.
func TestDamagedNodeIsRecovered(t *testing.T) {
	tier.Extended(t)
	t.Parallel()
	procs := clusterWithTwoMasters(t)
	survivor := procs[0]
	if err := survivor.Node.server.raft.Load().Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
	survivor.mustMonitor(3)
	survivor.mustMonitor(4)
	for _, p := range procs {
		p.end()
	}
	for _, c := range []struct {
		name    string
		damage  func(p *process)
		masters int
	}{
		{"last entry", func(p *process) { p.replaceInFiles(logName, "10.0.0.104", "10.0.0.105") }, 3},
		{"entry in the snapshot", func(p *process) { p.replaceInFiles(logName, "10.0.0.101", "10.0.0.100") }, 4},
		{"key of the term", func(p *process) { p.replaceInFiles(logName, "CurrentTerm", "CurrentTern") }, 4},
		{"missing log", func(p *process) { _ = os.Remove(filepath.Join(p.dir, logName)) }, 2},
		{"snapshot", func(p *process) { p.replaceInFiles("snapshots/*/state.bin", "10.0.0.101", "10.0.0.100") }, 4},
		{"metadata", func(p *process) { p.replaceInFiles("snapshots/*/meta.json", `{"Version`, `["Version`) }, 4},
		{"snapshot term", func(p *process) { p.replaceInFiles("snapshots/*/meta.json", `"Term":`, `"Term":9`) }, 4},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := survivor.withFiles(t)
			c.damage(p)
			p.start()
			<-p.Loaded()
			if _, _, err := p.Local(); !errors.Is(err, ErrUntrusted) || p.Node.server.raft.Load() != nil {
				t.Errorf("got %v; want %v, and Raft not to run", err, ErrUntrusted)
			}
			p.end()

			if got := p.recovered().MasterCount(); got != c.masters {
				t.Errorf("recovered %d masters; want %d", got, c.masters)
			}
			if kept, _ := filepath.Glob(filepath.Join(p.dir, "set-aside-*", logName)); len(kept) != 1 {
				t.Errorf("got the copies %v; want one", kept)
			}
			p.start()
			p.mustMonitor(5)
			realTime.True(t, "the node serves", func() bool { return !p.Status().Loading })
		})
	}
}

// A kill may interrupt a repair after the removal, with only some of the files moved.
func TestInterruptedRepairIsFinished(t *testing.T) {
	tier.Extended(t)
	t.Parallel()
	procs := clusterWithTwoMasters(t)
	p := procs[0]
	formerID := p.RaftID()
	realTime.True(
		t,
		"the peers are recorded",
		func() bool { return len(p.Node.server.integrity.file.get().Peers) == 2 },
	)
	p.end()
	p.peers = nil // The first node of a cluster needs no cluster-peers.
	p.replaceInFiles(logName, "CurrentTerm", "CurrentTern")
	awaitRejoin := func() {
		p.start()
		if err := <-p.done; !errors.Is(err, ErrRejoin) {
			t.Fatalf("got %v; want %v", err, ErrRejoin)
		}
		p.done <- nil
		p.end()
	}
	awaitRejoin()
	aside, _ := filepath.Glob(filepath.Join(p.dir, "set-aside-*"))
	for _, name := range []string{logName, identity.File} {
		if err := os.Rename(filepath.Join(aside[0], name), filepath.Join(p.dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	awaitRejoin()

	p.start()
	realTime.True(t, "the node votes again", func() bool { return p.State().IsVoter(p.RaftID()) })
	if s := p.State(); p.RaftID() == formerID || s.MasterCount() != 2 || s.Voters() != 3 {
		t.Errorf("got %s with %d masters and %d voters; want a new Raft ID, 2 and 3", p.RaftID(), s.MasterCount(),
			s.Voters())
	}
}
