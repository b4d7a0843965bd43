package doctor

import (
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// TestFindingGivesTheCommandThatEndsAWait checks the command that the first finding prints if a
// group waits for an operator.
func TestFindingGivesTheCommandThatEndsAWait(t *testing.T) {
	votes := func(instance string, nodes ...string) func(*scene) {
		return func(s *scene) {
			for _, n := range nodes {
				s.Votes = append(s.Votes, raftfsm.Vote{Instance: at(instance), Node: n, Cause: raftfsm.CauseTimeout})
			}
		}
	}
	blockedFor := func(d time.Duration, code string) func(*scene) {
		return func(s *scene) {
			s.ODown, s.ODownAtMs, s.ready.Blockers = 1, ago(d), []failover.Blocker{{Code: code}}
		}
	}
	quorum := func(n int) func(*scene) { return func(s *scene) { s.Options.Quorum = n } }
	drain := func(zone string) func(*scene) { return func(s *scene) { s.state = withDrainedZone(s.state, zone) } }
	unreachable := func(s *scene) { s.master.Down, s.master.Cause = true, raftfsm.CauseTimeout }
	noSuccessor, dead := blockedFor(time.Minute, failover.BlockNoGoodReplica), votes("r1", "n1", "n2", "n3")
	const setQuorum, force = "sentinelctl set m quorum=2", "sentinelctl failover m --force --to r2:6379"
	const explain = "sentinelctl explain m"
	for name, c := range map[string]struct {
		changes []func(*scene)
		want    string
	}{
		"a minority considers the master down": {[]func(*scene){quorum(1), noSuccessor, votes("r1", "n1")}, setQuorum},
		"other votes may follow": {
			[]func(*scene){quorum(1), blockedFor(time.Second, failover.BlockNoGoodReplica), votes("r1", "n1")}, explain,
		},
		"a minority considers the successor down": {
			[]func(*scene){quorum(1), noSuccessor, dead, votes("r2", "n1")}, setQuorum,
		},
		"a majority considers the successor down": {
			[]func(*scene){quorum(1), noSuccessor, dead, votes("r2", "n1", "n2")}, explain,
		},
		"a majority is below the quorum": {[]func(*scene){quorum(3), votes("r1", "n1", "n2")}, setQuorum},
		"only drained nodes reach the master": {
			[]func(*scene){unreachable, votes("r1", "n1"), drain("b"), drain("c")}, "sentinelctl zone undrain b",
		},
		"another node may lead": {[]func(*scene){unreachable, votes("r1", "n1"), drain("b")}, explain},
		"the loss exceeds the limit": {[]func(*scene){
			blockedFor(time.Second, failover.BlockWaiting), dead,
			func(s *scene) {
				s.Await = &raftfsm.Await{Replica: at("r2")}
			},
		}, force},
		"the replica is outside the fence": {
			[]func(*scene){noSuccessor, dead, func(s *scene) { s.Fence = &raftfsm.Fence{} }}, force,
		},
		"no replica has the master's history": {
			[]func(*scene){blockedFor(time.Minute, failover.BlockHistory), dead}, "sentinelctl failover --force --to",
		},
		"the master has not been found": {
			[]func(*scene){blockedFor(time.Minute, failover.BlockUnverified), dead}, "remove the group and monitor",
		},
	} {
		f := masterFindings(append([]func(*scene){func(s *scene) {
			s.state, s.replica.Info.Priority = stateWithZones("a", "b", "c"), 100
		}}, c.changes...)...)[0]
		if got := f.Advice + "\n" + strings.Join(f.Commands, "\n"); !strings.Contains(got, c.want) || f.Settling {
			t.Errorf("%s: got %q, settling %t; want a finding that contains %q and is not settling",
				name, got, f.Settling, c.want)
		}
	}
}
