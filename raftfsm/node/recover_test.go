package node

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// lostCluster returns three stopped nodes of a cluster with two masters, on real disks.
func lostCluster(t *testing.T) []*process {
	t.Helper()
	procs := clusterWithTwoMasters(t)
	for _, p := range procs {
		p.end()
	}
	return procs
}

func clusterWithTwoMasters(t *testing.T) []*process {
	t.Helper()
	procs := startProcesses(t)
	for _, p := range procs {
		realTime.True(t, p.name+" knows three registered voters", func() bool {
			s, _, err := p.Local()
			return err == nil && s.Voters() == 3 && len(slices.Collect(s.Nodes())) == 3 &&
				s.FeatureLevel() == raftfsm.Level
		})
	}
	procs[0].mustMonitor(1)
	procs[1].mustMonitor(2)
	index := procs[1].State().Index()
	for _, p := range procs {
		realTime.True(t, p.name+" has both masters", func() bool { return p.State().Index() >= index })
	}
	return procs
}

func (p *process) recovery() (*Recovery, error) {
	return OpenRecovery(RecoverOptions{Dir: p.dir, NodeID: p.name, ClusterName: "test", Raft: parseAddr(p.t, p.raft)})
}

func (p *process) reset() {
	p.t.Helper()
	p.dir = p.t.TempDir()
}

// recovered makes p the first node of a new cluster.
func (p *process) recovered() *raftfsm.State {
	p.t.Helper()
	r, err := p.recovery()
	if err != nil {
		p.t.Fatal(err)
	}
	changed, err := r.Run()
	if err = errors.Join(err, r.Close()); err != nil || !changed {
		p.t.Fatalf("changed %t, %v; want a change and no error", changed, err)
	}
	return r.State()
}

func TestClusterIsRecoveredFromOneSurvivor(t *testing.T) {
	t.Parallel()
	procs := lostCluster(t)
	survivor := procs[0]
	before := survivor.State()
	survivor.start()
	if _, err := survivor.recovery(); !errors.Is(err, ErrInUse) {
		t.Errorf("while the node runs: %v; want %v", err, ErrInUse)
	}
	survivor.end()

	// OpenRecovery changes nothing.
	r, err := survivor.recovery()
	if err != nil {
		t.Fatal(err)
	}
	if lost := r.LostMembers(); !slices.Equal(lost, []string{"n1", "n2"}) || r.IsOnlyMember() ||
		r.State().MasterCount() != 2 || r.State().Index() < before.Index() {
		t.Errorf("lost %v, alone %t, %d masters at %d; want n1 and n2 lost, not alone, 2 masters at %d or above", lost,
			r.IsOnlyMember(), r.State().MasterCount(), r.State().Index(), before.Index())
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	after := survivor.recovered()
	if after.Cluster().ID == before.Cluster().ID || after.Index() <= before.Index() ||
		!after.RecoveredFrom(before.Cluster().ID) {
		t.Errorf("got %+v at %d, before %+v at %d; want a new ID that records the old one, at a higher index",
			after.Cluster(), after.Index(), before.Cluster(), before.Index())
	}
	if r, err = survivor.recovery(); err != nil || !r.IsOnlyMember() {
		t.Fatalf("got %+v, %v; want this node as the only member", r, err)
	}
	if changed, err := r.Run(); err != nil || changed || r.State().Cluster() != after.Cluster() {
		t.Errorf("again: changed %t, %v; want no change and no error", changed, err)
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}

	// The survivor immediately becomes the leader, and nodes without state join it under the old
	// names.
	survivor.start()
	survivor.mustMonitor(3)
	if s := survivor.State(); s.MasterCount() != 3 || s.Cluster() != after.Cluster() || s.Voters() != 1 {
		t.Errorf("got %d masters, %+v, %d voters; want 3 masters, %+v, one voter", s.MasterCount(), s.Cluster(),
			s.Voters(), after.Cluster())
	}
	old := &process{
		t: t, name: "n1", dir: procs[1].dir, raft: procs[1].raft, grpc: procs[1].grpc, peers: survivor.peers,
	}
	procs[1].reset()
	procs[2].reset()
	for _, p := range procs[1:] {
		p.start()
	}
	for _, p := range procs {
		realTime.True(t, p.name+" is a voter of the new cluster", func() bool {
			s, _, err := p.Local()
			return err == nil && s.Voters() == 3 && s.Cluster() == after.Cluster() && s.MasterCount() == 3
		})
	}
	procs[2].mustMonitor(4)

	// A lost node that returns with its old data learns that it was removed, and still knows it
	// after a restart.
	procs[1].end()
	old.start()
	defer old.end()
	realTime.True(t, "the old node knows that it was removed", func() bool { return old.Status().Role == "removed" })
	if _, _, err := old.Local(); !errors.Is(err, ErrRemoved) {
		t.Errorf("a local read on the removed node: got %v; want %v", err, ErrRemoved)
	}
	old.end()
	old.start()
	realTime.True(t, "the old node still reports its removal after a restart", func() bool {
		return old.Status().Role == "removed"
	})
	if s := survivor.State(); s.Voters() != 3 || s.Cluster() != after.Cluster() {
		t.Errorf("the new cluster: %d voters, %+v; want 3 voters, %+v", s.Voters(), s.Cluster(), after.Cluster())
	}
	survivor.mustMonitor(5)
}

// A recovery keeps the drain that an operator has asked for. The survivor leads anyway, but only until
// another voter can take over.
func TestDrainedSurvivorLeadsUntilAnotherNodeJoins(t *testing.T) {
	tier.Extended(t)
	t.Parallel()
	procs := clusterWithTwoMasters(t)
	survivor := procs[0]
	id := string(survivor.Node.server.self)
	realTime.True(t, "the survivor knows that it is drained", func() bool {
		_, err := survivor.Propose(t.Context(), drain(&member{Node: survivor.Node}, false))
		return err == nil && survivor.State().Drained(id)
	})
	for _, p := range procs {
		p.end()
	}
	if drained := survivor.recovered().DrainedNodes(); !slices.Equal(drained, []string{survivor.name}) {
		t.Fatalf("the drained nodes are %v; want only %s", drained, survivor.name)
	}

	survivor.start()
	survivor.mustMonitor(3)

	for _, p := range procs[1:] {
		p.reset()
		p.start()
	}
	realTime.True(t, "a new node is the leader", func() bool {
		return slices.ContainsFunc(procs[1:], func(p *process) bool { return p.Status().Role == "leader" })
	})
	survivor.mustMonitor(4)
}

// A recovery that was interrupted can be repeated, also after the node was started in between.
func TestInterruptedRecoveryCanBeRepeated(t *testing.T) {
	tier.Extended(t)
	t.Parallel()
	procs := lostCluster(t)
	p := procs[0]
	r, err := p.recovery()
	if err != nil {
		t.Fatal(err)
	}
	// Only the identity was written.
	if err := errors.Join(r.id.Recover("half"), r.Close()); err != nil {
		t.Fatal(err)
	}
	p.start()
	realTime.True(t, "the node serves local reads", func() bool { _, _, err := p.Local(); return err == nil })
	if _, err := p.Propose(t.Context(), monitor("x", 200)); !errors.Is(err, ErrNoLeader) {
		t.Errorf("a proposal without a majority: got %v; want %v", err, ErrNoLeader)
	}
	p.end()
	log, kept := filepath.Join(p.dir, "raft.db"), filepath.Join(t.TempDir(), "raft.db")
	if err := copyFile(log, kept); err != nil {
		t.Fatal(err)
	}
	after := p.recovered()
	if after.MasterCount() != 2 || after.Cluster().ID == "half" {
		t.Errorf("got %d masters, %+v; want 2 masters, and a cluster ID other than half", after.MasterCount(),
			after.Cluster())
	}
	// The log was not emptied. All of its entries are in the snapshot.
	if err := copyFile(kept, log); err != nil {
		t.Fatal(err)
	}
	if r, err = p.recovery(); err != nil {
		t.Fatal(err)
	}
	changed, err := r.Run()
	last, lastErr := r.st.logs.LastIndex()
	if err = errors.Join(err, lastErr, r.Close()); err != nil || changed || last != 0 {
		t.Errorf("changed %t, last index %d, %v; want no change, no log and no error", changed, last, err)
	}
	p.start()
	p.mustMonitor(3)
}

func copyFile(from, to string) error {
	data, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return os.WriteFile(to, data, 0o600)
}

func TestRecoveryRefusesDirectoriesWithoutClusterState(t *testing.T) {
	empty := t.TempDir()
	reset := t.TempDir()
	id, err := identity.Open(reset, "n0", "test")
	if err = errors.Join(err, id.Close()); err != nil {
		t.Fatal(err)
	}
	removed := t.TempDir()
	if id, err = identity.Open(removed, "n0", "test"); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(id.Join("c"), id.Remove(), id.Close()); err != nil {
		t.Fatal(err)
	}
	learned := t.TempDir()
	if id, err = identity.Open(learned, "n0", "test"); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(id.Join("c"), id.Close()); err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string]string{
		empty: "not the data directory", reset: "never belonged", removed: "was removed",
		learned: "never received its cluster's state", filepath.Join(empty, "none"): "not the data directory",
	} {
		_, err := OpenRecovery(RecoverOptions{
			Dir: dir, NodeID: "n0", ClusterName: "test", Raft: raftfsm.Addr{Host: "127.0.0.1", Port: 1},
		})
		if !errors.Is(err, ErrNothingToRecover) || !strings.Contains(err.Error(), want) ||
			!strings.Contains(err.Error(), dir) {
			t.Errorf("want %q: %v", want, err)
		}
	}
	if left, err := os.ReadDir(empty); err != nil || len(left) != 0 {
		t.Errorf("OpenRecovery created %v, %v; want nothing and no error", left, err)
	}
	if _, err := OpenRecovery(RecoverOptions{Dir: reset, NodeID: "other", ClusterName: "test"}); err == nil {
		t.Error("the directory of another node was accepted")
	}
}
