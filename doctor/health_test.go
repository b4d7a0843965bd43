package doctor

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// problemCodeOf returns the code of f in problem_details, or "" if f leaves the cluster healthy.
func problemCodeOf(f Finding) string {
	code, _ := f.ProblemCode()
	return code
}

// codePair returns "finding code/problem code". The first part is empty if the verdict does not
// list f, and the second if f leaves the cluster healthy.
func codePair(f Finding) string {
	if !f.IsListed() {
		return "/" + problemCodeOf(f)
	}
	return f.Code + "/" + problemCodeOf(f)
}

// codePairs returns the code pairs of the findings, with ~ after those that resolve automatically.
func codePairs(found []Finding) string {
	var pairs []string
	for _, f := range found {
		pair := codePair(f)
		if f.Settling {
			pair += "~"
		}
		pairs = append(pairs, pair)
	}
	return strings.Join(pairs, " ")
}

// releasedCodePairs lists every way in which a finding makes the cluster unhealthy, with its
// condition. Clients depend on these codes.
var releasedCodePairs = map[string]string{
	"feature_level_blocked/feature_level_blocked": "a member keeps the cluster below the minimum level",

	"node_removed/node_removed":           "the node was removed",
	"node_no_cluster/node_no_cluster":     "the node has no cluster yet",
	"node_loading/node_loading":           "the node has not caught up since it started",
	"node_no_leader/node_no_leader":       "the node knows of no leader",
	"node_no_leader/leader_unheard":       "the node knows a leader, but has had no recent contact",
	"node_awaited/node_awaited":           "a founding member has not joined yet",
	"foreign_node/foreign_node":           "cluster-peers lists a node of another cluster",
	"node_unheard/node_unheard":           "the leader cannot reach a member",
	"node_joining/node_joining":           "a member is not a voter yet",
	"node_lagging/node_lagging":           "a member's log lags",
	"clock_wrong/clock_differs":           "a member's clock differs from the leader's",
	"node_not_probing/masters_unjudged":   "the node has no response yet from a master",
	"verdicts_withheld/verdicts_withheld": "the node withholds its down votes",
	"leader_unanswered/leader_unanswered": "the leader does not respond to the status request",
	"node_unregistered/node_unregistered": "a member has not registered",
	"node_silent/node_silent":             "a member that the leader reaches does not respond",
	"node_diverged/node_diverged":         "the node's state differs from the majority's",
	"node_damaged/node_damaged":           "the node's log or snapshot is damaged",
	"node_not_repaired/node_not_repaired": "a diverged or damaged node will not repair itself",
	"state_disputed/state_disputed":       "no state has a majority",

	"master_unseen/master_unseen":          "the master has never been reached",
	"master_silent/master_silent":          "the master is unresponsive, but not down yet",
	"master_down/master_sdown":             "the master is SDOWN",
	"master_down/master_down":              "the master is ODOWN",
	"held/held":                            "the master is held",
	"quorum_unreachable/quorum_impossible": "the quorum exceeds the number of voters",
	"address_conflict/address_conflict":    "a replica belongs to another master",
	"login_rejected/login_rejected":        "an instance rejects a node's credentials",
	"tls_refused/login_rejected":           "an instance fails the TLS handshake",
	"min_replicas_unmet/writes_refused":    "the master rejects writes",
	"failover_open/failover_open":          "a failover is in progress",
	"failover_stuck/failover_open":         "a failover is overdue",
	"failover_stuck/failover_stuck":        "an overdue failover has not switched",

	"/failover_blocked":                        "another finding explains a blocker",
	"failover_blocked/failover_blocked":        "a blocker has no finding of its own",
	"quorum_unheard/failover_blocked":          "a majority is reachable, but not the quorum",
	"no_promotable/failover_blocked":           "the master is up, and no replica can be promoted",
	"replica_syncing/failover_blocked":         "the only candidate is resyncing",
	"replication_down/failover_blocked":        "no replica is up to date",
	"sync_no_member/failover_blocked":          "the in-sync set is empty",
	"sync_strict_no_member/failover_blocked":   "no member of a strict in-sync set acknowledges",
	"sync_master_restarted/failover_blocked":   "a synchronous master has restarted",
	"sync_no_suitable_member/failover_blocked": "every member of the in-sync set may skip writes",
}

func TestOnlyReleasedCodesMakeTheClusterUnhealthy(t *testing.T) {
	missing := maps.Clone(releasedCodePairs)
	for _, c := range slices.Concat(masterCases(), memberCases(), syncCases(), zoneCases(), integrityCases(),
		healthCases()) {
		for _, f := range c.found {
			pair := codePair(f)
			if _, released := releasedCodePairs[pair]; !released && problemCodeOf(f) != "" {
				t.Errorf("%s: got %s, want a released pair of codes", c.name, pair)
			}
			delete(missing, pair)
		}
	}
	for pair, condition := range missing {
		t.Errorf("no case reports %s, which is expected if %s", pair, condition)
	}
}

func TestProblemCodeDependsOnTheCondition(t *testing.T) {
	for _, c := range healthCases() {
		if got := codePairs(c.found); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func withBlocker(code string) func(*scene) {
	return func(s *scene) {
		s.ready.Blockers = append(s.ready.Blockers, failover.Blocker{Code: code, Detail: code})
	}
}

// healthCases returns the conditions that decide between two problem codes, and those that no other
// list of cases has.
func healthCases() []findingCase {
	st, all := stateWithVoters("a", "b", "c"), []string{"a", "b", "c"}
	refused := map[string]string{"b": "refused"}
	skewed := map[string]time.Duration{"b": time.Hour}
	overdue := func(s *scene) { s.Failover = &raftfsm.Failover{BegunAtMs: ago(time.Minute)} }
	sdown := func(s *scene) { s.master.Down, s.master.Cause = true, raftfsm.CauseRefused }
	return []findingCase{
		{
			name: "no recent contact with the leader", want: "node_no_leader/leader_unheard",
			found: CheckRaftStatus(st, NodeStatus{LeaderID: "a", LastContact: time.Minute}),
		},
		{
			name: "clock skew", want: "clock_wrong/clock_differs",
			found: CheckRaftStatus(st, NodeStatus{Role: "leader", LeaderID: "a", SkewedClocks: skewed}),
		},
		{
			name: "unregistered member", want: "node_unregistered/node_unregistered",
			found: CheckResponses(Responses{State: stateWithVoters("a", "b")}),
		},
		{
			name: "unresponsive member that the leader reaches", want: "node_silent/node_silent",
			found: CheckResponses(Responses{State: st, Heard: all, Silent: refused}),
		},
		{
			name: "unresponsive member that the leader does not reach", want: "node_silent/",
			found: CheckResponses(Responses{State: st, Silent: refused}),
		},
		{name: "SDOWN", want: "master_down/master_sdown", found: masterFindings(sdown)},
		{
			name: "SDOWN without a candidate", want: "master_down/master_sdown no_promotable/",
			found: masterFindings(sdown, withBlocker(failover.BlockNoGoodReplica)),
		},
		{
			name: "unresponsive master", want: "master_silent/master_silent~",
			found: masterFindings(func(s *scene) {
				s.master.LastReply, s.master.LastAnyReply = now.Add(-time.Minute), now
			}),
		},
		{
			name: "rejected password", want: "login_rejected/login_rejected",
			found: masterFindings(func(s *scene) { s.master.AuthRejected = true }),
		},
		{
			name: "failed TLS handshake", want: "tls_refused/login_rejected",
			found: masterFindings(func(s *scene) { s.master.AuthRejected, s.master.TLSError = true, "bad CA" }),
		},
		{
			name: "overdue failover", want: "failover_stuck/failover_stuck failover_stuck/failover_open",
			found: masterFindings(overdue, withBlocker(failover.BlockInProgress)),
		},
		{
			name: "no majority", want: "/failover_blocked",
			found: masterFindings(withBlocker(failover.BlockVotersUnheard), func(s *scene) {
				s.ready.Quorum.MajorityOK = false
			}),
		},
	}
}

func TestBlockersAreTranslatedToFindings(t *testing.T) {
	const blocked, explained = "failover_blocked/failover_blocked", "/failover_blocked"
	odown := func(s *scene) { s.ODown, s.ODownAtMs = 1, ago(time.Minute) }
	for code, want := range map[string]struct{ whileUp, whileDown string }{
		failover.BlockHeld:             {},
		failover.BlockQuorumImpossible: {},
		failover.BlockNoLeader:         {},
		failover.BlockBrake:            {},
		failover.BlockPaused:           {whileUp: explained},
		failover.BlockRights:           {whileUp: explained},
		failover.BlockReplicaDown:      {whileUp: explained},
		failover.BlockNoReplica:        {"no_replica/", "no_replica/"},
		failover.BlockNoGoodReplica:    {"no_promotable/failover_blocked", "no_promotable/"},
		failover.BlockHistory:          {"no_promotable/failover_blocked", "no_promotable/"},
		failover.BlockNoSyncReplica:    {whileUp: "no_promotable/failover_blocked"},
		failover.BlockVotersUnheard:    {whileUp: "quorum_unheard/failover_blocked"},
		failover.BlockSyncing:          {whileUp: "replica_syncing/failover_blocked~"},
		failover.BlockReplication:      {whileUp: "replication_down/failover_blocked"},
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
		if got := codePairs(masterFindings(withBlocker(code))); got != want.whileUp {
			t.Errorf("%s, master up: got %q, want %q", code, got, want.whileUp)
		}
		afterMasterDown := masterFindings(withBlocker(code), odown, func(s *scene) {
			if code == failover.BlockNoSyncReplica {
				s.Sync = &raftfsm.SyncSet{}
			}
		})[1:]
		if got := codePairs(afterMasterDown); got != want.whileDown {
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
		if len(found) != 1 || found[0].Text != "master m: fault" || !found[0].IsFailoverWarning() ||
			found[0].makesUnhealthy() || found[0].IsListed() != listed {
			t.Errorf("%s: got %+v, want one warning, listed: %t", code, found, listed)
		}
	}
}

func TestHealthTablesUseCatalogueCodes(t *testing.T) {
	codes := slices.Collect(maps.Keys(problemCodes))
	for _, rule := range blockerRules {
		codes = append(codes, rule.finding, rule.warning)
	}
	for _, code := range codes {
		if _, known := Catalogue[code]; !known && code != "" {
			t.Errorf("%s is not in the catalogue", code)
		}
	}
}
