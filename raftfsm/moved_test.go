package raftfsm_test

import (
	"slices"
	"strings"
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// commitProcessFacts commits the run ID, role and replication IDs of the process at an address.
func (l *log) commitProcessFacts(name string, port int, runID string, role raftfsm.Role, id, synced string) {
	l.t.Helper()
	c := l.facts(name, port)
	c.GetStateFacts().Instances = []*raftlogv1.InstanceFacts{
		{Address: addr(port), RunId: runID, Role: role, ReplId: id, SecondOffset: -1, SyncedReplId: synced},
	}
	l.ok(c)
}

// A new process at the address of a's replica moves to group b if it has b's data and b's master
// lists it. The same process stays in a, whichever master it replicates from.
func TestReusedAddressMovesToTheGroupWhoseDataItHas(t *testing.T) {
	for _, c := range []struct {
		name  string
		level uint32
		runID string
		role  raftfsm.Role
		id    string
		moves bool
	}{
		{"a new process with the data of b", 9, "new", raftfsm.RoleReplica, "b1", true},
		{"at level 8", 8, "new", raftfsm.RoleReplica, "b1", false},
		{"the same process", 9, "old", raftfsm.RoleReplica, "b1", false},
		{"a new process with the data of a", 9, "new", raftfsm.RoleReplica, "a1", false},
		{"a new process with unknown data", 9, "new", raftfsm.RoleReplica, "x", false},
		{"a new process that is a master", 9, "new", raftfsm.RoleMaster, "b1", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newLogAt(t, c.level)
			l.ok(monitor("a", 1))
			l.ok(monitor("b", 11))
			l.commitProcessFacts("a", 1, "run-a", raftfsm.RoleMaster, "a1", "")
			l.commitProcessFacts("b", 11, "run-b", raftfsm.RoleMaster, "b1", "")
			l.commitProcessFacts("a", 5, "old", raftfsm.RoleReplica, "a1", "a1")
			l.ok(l.listNewReplica("b", 5)) // before the process was read
			l.commitProcessFacts("a", 5, c.runID, c.role, c.id, "")
			since := l.index
			l.ok(l.listNewReplica("b", 5))
			owner, _ := l.state.Owner(at(5))
			if (owner.Name == "b") != c.moves || l.master("a").IsMember(at(5)) == c.moves {
				t.Errorf("it belongs to %s; want b: %t", owner.Name, c.moves)
			}
			if c.moves {
				if got := l.eventDetails(since, raftfsm.EventForget); !slices.Equal(got,
					[]string{at(5).String() + " is a replica of b now"}) {
					t.Errorf("got %q; want an event that reports the move to b", got)
				}
				if d := l.master("b").Disputed(); len(d) != 0 {
					t.Errorf("%v is still disputed", d)
				}
				l.commitProcessFacts("b", 5, c.runID, c.role, c.id, "b1")
				if !l.master("b").IsMember(at(5)) {
					t.Error("the instance has the data of b but is not a member of b")
				}
			}
		})
	}
}

// The master of a has only listed the address, and no process of a was ever seen there.
func TestNeverProbedAddressMovesToAnotherGroup(t *testing.T) {
	l := twoGroups(t)
	l.ok(l.listNewReplica("a", 5))
	l.commitProcessFacts("a", 5, "new", raftfsm.RoleReplica, "b1", "")
	l.ok(l.listNewReplica("b", 5))
	if owner, _ := l.state.Owner(at(5)); owner.Name != "b" {
		t.Errorf("it belongs to %s; want b, whose data it has", owner.Name)
	}
}

// Each group has its own password, so the new process's data cannot be read.
func TestAddressThatFailsAuthenticationMovesToAnotherGroup(t *testing.T) {
	l := twoGroups(t)
	l.commitProcessFacts("a", 5, "old", raftfsm.RoleReplica, "a1", "a1")
	l.ok(l.down("a", "a", 5, raftfsm.CauseAuth))
	l.ok(l.listNewReplica("b", 5))
	l.ok(l.listNewReplica("b", 5))
	if owner, _ := l.state.Owner(at(5)); owner.Name != "a" {
		t.Fatal("the address left a, although only one node failed to authenticate")
	}
	l.ok(l.down("b", "a", 5, raftfsm.CauseAuth))
	l.ok(l.listNewReplica("b", 5))
	if owner, _ := l.state.Owner(at(5)); owner.Name != "b" {
		t.Errorf("it belongs to %s; want b, whose master lists it", owner.Name)
	}
	// If both masters list the address, the conflict is recorded, and the address does not move
	// back and forth.
	for range 3 {
		l.ok(l.listNewReplica("a", 5))
		if owner, _ := l.state.Owner(at(5)); owner.Name != "b" {
			t.Fatalf("it belongs to %s again", owner.Name)
		}
	}
}

// The refusal advises what to do, because the replica may be gone and another Redis server may run
// there.
func TestAddressTakenErrorAdvisesForgettingTheReplica(t *testing.T) {
	l := twoGroups(t)
	l.commitProcessFacts("a", 5, "old", raftfsm.RoleReplica, "a1", "a1")
	for port, remedy := range map[int]bool{1: false, 5: true} {
		if res := l.apply(monitor("c", port)); res.Code != raftfsm.AddressTaken ||
			strings.Contains(res.Detail, "forget the replica "+at(port).String()+" first") != remedy {
			t.Errorf("got %v; want it refused, with advice: %t", res, remedy)
		}
	}
}

// twoGroups returns a log with the master a at port 1 and the master b at port 11.
func twoGroups(t *testing.T) *log {
	l := newLog(t)
	l.ok(monitor("a", 1))
	l.ok(monitor("b", 11))
	l.commitProcessFacts("a", 1, "run-a", raftfsm.RoleMaster, "a1", "")
	l.commitProcessFacts("b", 11, "run-b", raftfsm.RoleMaster, "b1", "")
	return l
}

// A group that was restarted as a whole has a new replication history, which is committed for its
// replica first.
func TestReplacedMarkClearsWhenTheMasterSharesTheHistory(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 5))
	l.commitProcessFacts("m", 5, "run-5", raftfsm.RoleMaster, "r1", "")
	l.commitProcessFacts("m", 2, "run-2", raftfsm.RoleReplica, "r1", "r1")
	l.commitProcessFacts("m", 2, "new-2", raftfsm.RoleReplica, "r2", "")
	if !l.master("m").InstanceRef(at(2)).Replaced {
		t.Error("a new process without the group's data is not marked as replaced")
	}
	l.commitProcessFacts("m", 5, "new-5", raftfsm.RoleMaster, "r2", "")
	for _, in := range l.master("m").Instances {
		if in.Replaced {
			t.Errorf("%s has the group's data but is marked as replaced", in.Addr)
		}
	}
}
