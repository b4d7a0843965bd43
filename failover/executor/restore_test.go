package executor

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// The state of a group is old, because a backup was restored or the survivor of a lost cluster was
// lagging. The state is compared with the instances first, so that none is demoted or repointed on
// outdated information.
func TestRestoredStateIsCheckedBeforeReconfiguring(t *testing.T) {
	tier.Extended(t)
	for _, c := range []struct {
		name string
		// since is what has happened since the state was current.
		since func(w *harness, all []*fakeredis.Instance)
		// master is the expected final master. held is set if the group is expected to be held.
		master int
		held   bool
		// replicas are the expected remaining replicas.
		replicas []int
	}{
		{
			name: "nothing has changed", since: func(*harness, []*fakeredis.Instance) {},
			master: 1, replicas: []int{2, 3},
		},
		{
			name: "another was promoted, and the old master replicates from it",
			since: func(w *harness, all []*fakeredis.Instance) {
				w.replicaOfManually(all[1], "NO", "ONE")
				w.replicaOfManually(all[0], addr(2).Host, "6379")
				w.replicaOfManually(all[2], addr(2).Host, "6379")
			},
			master: 2, replicas: []int{1, 3},
		},
		{
			name: "another was promoted, and the old master is down",
			since: func(w *harness, all []*fakeredis.Instance) {
				all[0].Crash()
				w.replicaOfManually(all[1], "NO", "ONE")
				w.replicaOfManually(all[2], addr(2).Host, "6379")
				all[1].Write(500)
			},
			master: 2, replicas: []int{1, 3},
		},
		{
			// The old master lists no replicas, which must not be taken to mean that they have
			// left.
			name: "another was promoted, and the old master came back as a master",
			since: func(w *harness, all []*fakeredis.Instance) {
				all[0].Crash()
				w.replicaOfManually(all[1], "NO", "ONE")
				w.replicaOfManually(all[2], addr(2).Host, "6379")
				all[1].Write(500)
				all[0].Restart(false)
			},
			master: 1, held: true, replicas: []int{2, 3},
		},
		{
			name: "the address of a replica is another master's replica",
			since: func(w *harness, all []*fakeredis.Instance) {
				w.net.Add("10.0.9.9:6379").Write(9000)
				all[2].Crash()
				all[2].Restart(true)
				w.replicaOfManually(all[2], "10.0.9.9", "6379")
			},
			master: 1, replicas: []int{2},
		},
	} {
		for _, by := range []string{"restore", "recover"} {
			t.Run(c.name+", "+by, func(t *testing.T) {
				play(t, func(t *testing.T, w *harness) {
					all := w.redis(2)
					old := w.nodes["a"].State()
					c.since(w, all)
					w.pass(20 * time.Second)
					before := len(w.commands())
					w.back(old, by)
					w.lead("a", nil)
					if by == "restore" {
						w.pass(20 * time.Second)
						if got := w.commands()[before:]; len(got) > 0 || w.master().Address != addr(1) ||
							len(w.master().Instances) != 3 {
							t.Fatalf("the group changed while it was paused: %v, %+v", got, w.master())
						}
						w.must(&raftlogv1.Command{Op: &raftlogv1.Command_Resume{Resume: &raftlogv1.Resume{Name: "m"}}})
					}
					if c.held {
						w.until("held", 30*time.Second, func() bool { return w.master().Hold != nil })
					} else {
						w.until("settled", 30*time.Second, func() bool { return !w.master().Restored })
					}
					w.pass(30 * time.Second)
					m := w.master()
					if m.Address != addr(c.master) || (m.Hold != nil) != c.held {
						t.Errorf("master %s, hold %+v; want master %v, held %t", m.Address, m.Hold,
							addr(c.master), c.held)
					}
					if got := w.commands()[before:]; len(got) > 0 {
						t.Errorf("commands; want none:\n%s", strings.Join(got, "\n"))
					}
					var replicas []raftfsm.Addr
					for _, n := range c.replicas {
						replicas = append(replicas, addr(n))
					}
					var left []raftfsm.Addr
					for _, in := range m.Replicas() {
						left = append(left, in.Addr)
					}
					if !slices.Equal(left, replicas) {
						t.Errorf("replicas %v, want %v", left, replicas)
					}
				})
			})
		}
	}
}

// back reverts the cluster to an old state. After a recovery, only one node continues.
func (w *harness) back(old *raftfsm.State, by string) {
	w.t.Helper()
	if by == "restore" {
		b := raftfsm.Backup{State: old, TakenAtMs: time.Now().UnixMilli()}
		restore, err := b.Restore("era-2", true)
		if err != nil {
			w.t.Fatal(err)
		}
		w.must(&raftlogv1.Command{Op: &raftlogv1.Command_Restore{Restore: restore}})
		return
	}
	w.kill("b")
	w.kill("c")
	survivors := []raftfsm.Server{{ID: "a", Address: "a:1", Voter: true}}
	w.raft.Publish(raftfsm.Recover(old, w.raft.State().Index()+1, "c2", survivors, time.Now().UnixMilli()))
	w.must(&raftlogv1.Command{
		Op: &raftlogv1.Command_Set{
			Set: &raftlogv1.Set{Name: "m", Options: []*raftlogv1.OptionValue{{Name: "quorum", Value: "1"}}},
		},
	})
}

// The master was failed over after a backup was taken. Its successor serves clients and a replica,
// but no node can reach it. That replica is neither promoted nor repointed, whether the former
// master is down or has come back.
func TestRestoredStateWaitsForUnreachableNewMaster(t *testing.T) {
	tier.Extended(t)
	for _, by := range []string{"restore", "recover"} {
		for _, replicas := range []int{1, 2} {
			for _, back := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s, %d replicas, former master back %t", by, replicas, back), func(t *testing.T) {
					play(t, func(t *testing.T, w *harness) { successorOutOfReach(t, w, by, replicas, back) })
				})
			}
		}
	}
}

func successorOutOfReach(t *testing.T, w *harness, by string, replicas int, back bool) {
	all := w.redis(replicas)
	old := w.nodes["a"].State()
	for _, id := range []string{"a", "b", "c"} {
		w.net.Drop(id, addr(2))
	}
	all[0].Crash()
	w.replicaOfManually(all[1], "NO", "ONE")
	for _, follower := range all[2:] {
		w.replicaOfManually(follower, addr(2).Host, "6379")
	}
	all[1].Write(500)
	w.pass(20 * time.Second)
	if back {
		all[0].Restart(false)
		w.pass(20 * time.Second)
	}
	before := len(w.commands())
	w.back(old, by)
	w.lead("a", nil)
	if by == "restore" {
		w.must(&raftlogv1.Command{Op: &raftlogv1.Command_Resume{Resume: &raftlogv1.Resume{Name: "m"}}})
	}
	w.pass(time.Minute)
	if got := w.commands()[before:]; len(got) > 0 {
		t.Fatalf("commands; want none:\n%s\n%s", strings.Join(got, "\n"), w.describe())
	}
	for _, id := range []string{"a", "b", "c"} {
		w.net.Heal(id, addr(2))
	}
	w.until("the successor is adopted, or the group is held", time.Minute, func() bool {
		return !back && w.master().Address == addr(2) || back && w.master().Hold != nil
	})
	if got := w.commands()[before:]; len(got) > 0 {
		t.Errorf("commands; want none:\n%s\n%s", strings.Join(got, "\n"), w.describe())
	}
}
