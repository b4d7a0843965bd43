package doctor

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/internal/connfault"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// codesOf returns the codes of the findings. The code of a redundant finding is in parentheses. A code is
// followed by ! if the finding makes the cluster unhealthy, and by ~ if it resolves automatically.
func codesOf(found []Finding) string {
	var codes []string
	for _, f := range found {
		code := f.Code
		if f.Redundant {
			code = "(" + code + ")"
		}
		if f.Unhealthy {
			code += "!"
		}
		if f.Settling {
			code += "~"
		}
		codes = append(codes, code)
	}
	return strings.Join(codes, " ")
}

func TestEveryUnhealthyCodeHasACase(t *testing.T) {
	seen := map[string]bool{}
	for _, c := range slices.Concat(masterCases(), memberCases(), syncCases(), zoneCases(), integrityCases(),
		healthCases()) {
		for _, f := range c.found {
			seen[f.Code] = seen[f.Code] || f.Unhealthy
		}
	}
	for code, e := range Catalogue {
		if e.Unhealthy != seen[code] {
			t.Errorf("%s: a case makes the cluster unhealthy: %t, want %t", code, seen[code], e.Unhealthy)
		}
	}
}

func TestHealthDependsOnTheCondition(t *testing.T) {
	for _, c := range healthCases() {
		if got := codesOf(c.found); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func withBlocker(code string) func(*scene) {
	return func(s *scene) {
		s.ready.Blockers = append(s.ready.Blockers, failover.Blocker{Code: code, Detail: code})
	}
}

// healthCases returns the conditions that decide whether a finding makes the cluster unhealthy, and
// those that no other list of cases has.
func healthCases() []findingCase {
	st, all := stateWithVoters("a", "b", "c"), []string{"a", "b", "c"}
	refused := silent("b", connfault.Refused)
	skewed := map[string]time.Duration{"b": time.Hour}
	overdue := func(s *scene) { s.Failover = &raftfsm.Failover{BegunAtMs: ago(time.Minute)} }
	sdown := func(s *scene) { s.master.Down, s.master.Cause = true, raftfsm.CauseRefused }
	return []findingCase{
		{
			name: "no recent contact with the leader", want: "node_no_leader!",
			found: CheckRaftStatus(st, NodeStatus{LeaderID: "a", LastContact: time.Minute}),
		},
		{
			name: "clock skew", want: "clock_wrong!",
			found: CheckRaftStatus(st, NodeStatus{Role: "leader", LeaderID: "a", SkewedClocks: skewed}),
		},
		{
			name: "unregistered member", want: "node_unregistered!",
			found: CheckResponses(Responses{State: stateWithVoters("a", "b")}),
		},
		{
			name: "unresponsive member that the leader reaches", want: "node_silent!",
			found: CheckResponses(Responses{State: st, Heard: all, Silent: refused}),
		},
		{
			name: "unresponsive member that the leader does not reach", want: "node_silent",
			found: CheckResponses(Responses{State: st, Silent: refused}),
		},
		{name: "SDOWN", want: "master_down!", found: masterFindings(sdown)},
		{
			name: "SDOWN without a candidate", want: "master_down! no_promotable",
			found: masterFindings(sdown, withBlocker(failover.BlockNoGoodReplica)),
		},
		{
			name: "unresponsive master", want: "master_silent!~",
			found: masterFindings(func(s *scene) {
				s.master.LastReply, s.master.LastAnyReply = now.Add(-time.Minute), now
			}),
		},
		{
			name: "rejected password", want: "login_rejected!",
			found: masterFindings(func(s *scene) { s.master.AuthRejected = true }),
		},
		{
			name: "failed TLS handshake", want: "tls_refused!",
			found: masterFindings(func(s *scene) { s.master.AuthRejected, s.master.TLSError = true, "bad CA" }),
		},
		{
			name: "overdue failover", want: "failover_stuck! failover_open!",
			found: masterFindings(overdue, withBlocker(failover.BlockInProgress)),
		},
		{
			name: "no majority", want: "(quorum_unheard)!",
			found: masterFindings(withBlocker(failover.BlockVotersUnheard), func(s *scene) {
				s.ready.Quorum.MajorityOK = false
			}),
		},
	}
}

func TestBlockersAreTranslatedToFindings(t *testing.T) {
	const blocked, explained = "failover_blocked!", "(failover_blocked)!"
	odown := func(s *scene) { s.ODown, s.ODownAtMs = 1, ago(time.Minute) }
	for code, want := range map[string]struct{ whileUp, whileDown string }{
		failover.BlockHeld:             {},
		failover.BlockQuorumImpossible: {},
		failover.BlockNoLeader:         {},
		failover.BlockBrake:            {},
		failover.BlockPaused:           {whileUp: explained},
		failover.BlockRights:           {whileUp: explained},
		failover.BlockReplicaDown:      {whileUp: explained},
		failover.BlockNoReplica:        {"no_replica", "no_replica"},
		failover.BlockNoGoodReplica:    {"no_promotable!", "no_promotable"},
		failover.BlockHistory:          {"no_promotable!", "no_promotable"},
		failover.BlockNoSyncReplica:    {whileUp: "no_promotable!"},
		failover.BlockVotersUnheard:    {whileUp: "quorum_unheard!"},
		failover.BlockSyncing:          {whileUp: "replica_syncing!~"},
		failover.BlockReplication:      {whileUp: "replication_down!"},
		failover.BlockCooldown:         {whileUp: blocked + "~"},
		failover.BlockBackoff:          {whileUp: blocked + "~"},
		failover.BlockWaiting:          {whileUp: blocked + "~"},
		failover.BlockVotesUnconfirmed: {whileUp: blocked + "~"},
		failover.BlockCrossZone:        {whileUp: blocked},
		failover.BlockFeatureLevel:     {whileUp: explained},
		failover.BlockNotProbed:        {whileUp: blocked},
		failover.BlockMasterRole:       {whileUp: blocked},
		failover.BlockUnverified:       {whileUp: blocked},
		failover.BlockFormerLogin:      {whileUp: blocked},
		"a future blocker":             {whileUp: blocked},
	} {
		if got := codesOf(masterFindings(withBlocker(code))); got != want.whileUp {
			t.Errorf("%s, master up: got %q, want %q", code, got, want.whileUp)
		}
		afterMasterDown := masterFindings(withBlocker(code), odown, func(s *scene) {
			if code == failover.BlockNoSyncReplica {
				s.Sync = &raftfsm.SyncSet{}
			}
		})[1:]
		if got := codesOf(afterMasterDown); got != want.whileDown {
			t.Errorf("%s, master down: got %q, want %q", code, got, want.whileDown)
		}
	}
}

func TestReadinessWarningsKeepTheirText(t *testing.T) {
	for code, listed := range map[string]bool{
		failover.BlockReplication: true, failover.BlockWritesLimited: true, failover.BlockFormerLogin: true,
		failover.BlockCopiedAddress: true, failover.BlockModuleMissing: true,
		failover.BlockHeld: false, failover.BlockRights: false, failover.BlockReplicaDown: false,
		failover.BlockSlowMember: false,
	} {
		found := masterFindings(func(s *scene) { s.ready.Warnings = []failover.Blocker{{Code: code, Detail: "fault"}} })
		if (len(found) == 1) != listed || listed && (found[0].Text != "master m: fault" || found[0].Unhealthy) {
			t.Errorf("%s: got %+v, want a finding that leaves the cluster healthy: %t", code, found, listed)
		}
	}
}

func TestBlockerRulesUseCatalogueCodes(t *testing.T) {
	var codes []string
	for _, rule := range blockerRules {
		codes = append(codes, rule.finding, rule.warning)
	}
	for _, code := range codes {
		if _, known := Catalogue[code]; !known && code != "" {
			t.Errorf("%s is not in the catalogue", code)
		}
	}
}
