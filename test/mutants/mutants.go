package main

import "slices"

// mutant is a deliberate fault, made by replacing a piece of text in one source file.
type mutant struct {
	fault, file string
	// text must occur exactly once in the file.
	text, replacement string
}

// mutants are plausible mistakes, each of which breaks a guarantee.
var mutants = slices.Concat(packageMutants, scheduleMutants)

// scheduleMutants must be caught by the random schedules alone. That shows that their checks do not depend on the
// records and limits of the product.
var scheduleMutants = []mutant{
	{
		"a data restore is forgotten", "raftfsm/apply_master.go",
		"d.recordDataRestore(e)", "",
	},
	{
		"the lineage is never recorded", "raftfsm/lineage.go",
		"m.Lineage = slices.Concat(kept, Lineage{b})", "_ = slices.Concat(kept, Lineage{b})",
	},
	{
		"a failover may discard 60 s of writes", "detector/checkpoint.go",
		"const LongestTail = 10 * time.Second", "const LongestTail = 60 * time.Second",
	},
	{
		"the writes of a long partition count as a short tail", "failover/lineage/evidence.go",
		"hasLongTail(v, in, i)", "false",
	},
}

// packageMutants may be caught by any test of their package.
var packageMutants = []mutant{
	{
		"a master becomes ODOWN with one vote less than the quorum", "raftfsm/apply_reports.go",
		"down := votes >= m.Options.Quorum", "down := votes > 0 && votes >= m.Options.Quorum-1",
	},
	{
		"the vote of a non-voter counts", "raftfsm/state.go",
		"CountsAsDown(v.Cause) && s.IsVoter(v.Node)", "CountsAsDown(v.Cause)",
	},
	{
		"a vote from an earlier generation counts", "raftfsm/apply_reports.go",
		"m.Generation != v.GetGeneration()", "m.Generation < v.GetGeneration()",
	},
	{
		"a master stays ODOWN after its votes expire", "raftfsm/apply_reports.go",
		"d.updateODown(e)", "",
	},
	{
		"withdrawing a vote modifies a published state", "raftfsm/apply_reports.go",
		"slices.Delete(slices.Clone(m.Votes), i, i+1)", "slices.Delete(m.Votes, i, i+1)",
	},
	{
		"a command from the previous term's leader is accepted", "raftfsm/apply.go",
		"term != 0 && term < d.s.term", "term != 0 && term+1 < d.s.term",
	},
	{
		"a failover switches to a replica other than the candidate of its epoch", "raftfsm/apply_failover.go",
		" || from != m.Address || to != f.To", " || from != m.Address",
	},
	{
		"an adopted master does not get a new epoch", "raftfsm/apply_master.go",
		"d.s.epoch++\n\tm.Epoch = d.s.epoch", "m.Epoch = d.s.epoch",
	},
	{
		"a restore ignores the epochs of the running cluster", "raftfsm/restore.go",
		"c.GetEra()\n\td.s.epoch = leapEpoch(d.s.epoch, ", "c.GetEra()\n\td.s.epoch = leapEpoch(",
	},
	{
		"a snapshot omits the leader's term", "raftfsm/snapshot.go",
		"Term: s.term, ", "",
	},

	{
		"down-after is counted from the last valid reply, so a node votes too early",
		"detector/track.go",
		"t.silenceSince, t.silenceCause = now, raftfsm.CauseTimeout",
		"t.silenceSince, t.silenceCause = now, raftfsm.CauseTimeout\nif !t.lastReply.IsZero() {\nt.silenceSince = t.lastReply\n}",
	},
	{
		"a vote is never withdrawn", "detector/track.go",
		"if down == t.down {", "if !down || t.down {",
	},
	{
		"an instance that rejects the password is considered down", "detector/track.go",
		"t.silenceSince, t.rebootedAt = time.Time{}, time.Time{}", "t.rebootedAt = time.Time{}",
	},
	{
		"one refused connection counts as a crash, although the process may have restarted", "detector/track.go",
		"t.lastRefusedAt.Sub(t.refusingSince) >= l.Crash", "now.Sub(t.refusingSince) >= l.Crash",
	},
	{
		"a pause of the node itself counts towards crash-after", "detector/track.go",
		"if !t.refusingSince.IsZero() {\n\t\tt.refusingSince = now\n\t}", "",
	},
	{
		"an instance that is blocked by a script counts as healthy", "detector/reply.go",
		"c == ReplyPong || c == ReplyLoading", "c == ReplyPong || c == ReplyBusy || c == ReplyLoading",
	},
	{
		"votes against a failed rack are withheld although its replicas in other racks respond", "detector/brake.go",
		"b.engaged = tooMany && !c.Reached", "b.engaged = tooMany",
	},
	{
		"an old master with one unreplicated byte counts as fully replicated to its successor", "detector/history.go",
		"l.Offset < master.SecondOffset", "l.Offset <= master.SecondOffset",
	},
	{
		"a replica that was never seen in sync can be promoted", "detector/history.go",
		"i.History().Continues(syncedID) && (i.Offset > 1 || atFirstSync)", "i.Offset > 1 || atFirstSync",
	},
	{
		"unrelated instances share a history through the all-zero replication ID", "detector/history.go",
		`id != "" && id != zeroReplID`, `id != ""`,
	},

	{
		"a replica is promoted based on an INFO reply that is ten times too old", "failover/candidates/eligibility.go",
		"case age > v.MaxInfoAge() &&", "case age > 10*v.MaxInfoAge() &&",
	},
	{
		"offsets from different replication histories are compared", "failover/candidates/select.go",
		"cmp.Compare(a.History, b.History),", "",
	},
	{
		"a max-failover-loss below 10 s is ignored", "failover/candidates/await.go",
		"missing > o.MaxFailoverLoss", "missing > max(o.MaxFailoverLoss, ToleratedLag)",
	},
	{
		"a new leader trusts votes that were cast before its leadership", "failover/votes.go",
		"old := vote.Index <= v.LeadershipIndex", "old := false",
	},
	{
		"a failover continues after the promotion although the master has recovered", "failover/before_switch.go",
		"case !m.IsODown() && v.MasterRecord().Role", "case !promoted && !m.IsODown() && v.MasterRecord().Role",
	},
	{
		"the fence lets a master accept writes with only one of its replicas", "failover/fence/fence.go",
		"max(uint32(len(counted)), ", "max(uint32(min(len(counted), 1)), ",
	},
	{
		"a promoted replica with the only copy of the data is made to resync from an empty master",
		"failover/lineage/evidence.go",
		"(its.PromotedFrom(master.ReplID) || unused)", "(!its.PromotedFrom(master.ReplID) && unused)",
	},
	{
		"instances are made to replicate from a master that is in doubt", "failover/topology/follow.go",
		"case v.MasterInDoubt():", "case m.IsODown():",
	},
	{
		"a leader reconfigures instances without confirming its leadership", "failover/procedure/control.go",
		"x.o.OnPoint(BeforeFence)\n\tif err := x.verifyLeadership(ctx); err != nil {\n\t\treturn nil, err\n\t}",
		"x.o.OnPoint(BeforeFence)",
	},
	{
		"a switchover promotes a replica that is missing the old master's last writes",
		"failover/procedure/switchover.go",
		"h.waitForCatchUp(ctx, h.limits.FinalCheck)", "h.readBoth(ctx)",
	},
	{
		"a member that resyncs just before its promotion becomes the master", "failover/procedure/promote.go",
		"lineage.SyncCandidateLostData(v, info) {", "false {",
	},
	{
		"an old master is quarantined although all of its lost writes are saved", "failover/procedure/repoint.go",
		"case task.savedAll():", "case false:",
	},
	{
		"the demotion of a quarantined master is not recorded", "failover/procedure/repoint.go",
		"case o.demoted:", "case o.demoted && !o.isolated:",
	},

	{
		"a replica joins the in-sync set without the lock-out of outdated proxies", "failover/procedure/sync_set.go",
		"return !redisconn.IsBarrierOf(name, step.Set.Version)", "return false",
	},
	{
		"a replica becomes a member before it has the master's offset", "failover/procedure/sync_set.go",
		"if candidates.CaughtUp(master, info) {", "if candidates.CaughtUp(info, info) {",
	},
	{
		"a member that has restarted counts as having every acknowledged write", "failover/lineage/sync.go",
		"return i.RunID == r.RunID && !i.Loading", "return !i.Loading",
	},
	{
		"a former master is adopted in synchronous mode, as if an operator had promoted it", "failover/lineage/sync.go",
		"promotedByOperator(v, a) && !isBehindAMember(v, o.Info)", "o.Start != nil && o.Start.Promoted",
	},
	{
		"a barrier counts acknowledgements instead of checking the replicas by name", "proxy/barrier.go",
		"if len(lagging) == 0 {", "if countAcknowledged(acks, goal) >= len(b.set.Replicas) {",
	},
	{
		"a relay that runs its own round counts acknowledgements", "proxy/barrier.go",
		"len(b.set.lagging(acks, goal)) > 0 {", "countAcknowledged(acks, goal) < len(b.set.Replicas) {",
	},
	{
		"a barrier accepts acknowledgements that are older than the reply", "proxy/sync_set.go",
		"return offset + 1", "return offset",
	},
	{
		"a relay runs its own round although strict mode has no member", "proxy/barrier.go",
		"b.set != b.latestSet() || b.set.Blocked ||", "b.set != b.latestSet() ||",
	},
	{
		"a drain half-closes a connection while a reply is outstanding", "proxy/drain.go",
		"(replaced || !d.awaitsReply(l))", "(replaced || d.awaitsReply(l) || true)",
	},
	{
		"clients are unblocked during a write pause", "detector/redisconn/drain.go",
		`{{"PUBLISH", DrainChannel, ""}}`, `{{"PING"}}`,
	},
	{
		"new clients are connected while replies cannot be released", "proxy/gate.go",
		"return b, b.snapshot().isReleasing()", "return b, b.snapshot().problem == nil",
	},
	{
		"a broken barrier connection is redialed for the same clients", "proxy/supervise.go",
		"g.dropLinks(everyLink)", "",
	},

	{
		"a zone outranks the offset in a failover", "failover/candidates/select.go",
		"if planned {\n\t\tout.plannedZone", "if true {\n\t\tout.plannedZone",
	},
	{
		"a failback does not wait for the replica at home to stay in sync", "failover/failback.go",
		" || v.Now.Sub(home.Since) < m.Options.FailbackAfter", " || v.Now.Before(home.Since)",
	},
	{
		"replicas in other zones stay attached to a master that waits for an operator", "failover/cross_zone.go",
		"return steps.Isolate{Instance: in.Addr, Detach: record}", "return nil",
	},
}
