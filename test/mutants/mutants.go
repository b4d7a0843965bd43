package main

// mutant is a deliberate fault: in a file of the module, one text stands for another.
type mutant struct {
	fault, file string
	// text occurs once in the file.
	text, replacement string
}

// mutants are plausible mistakes, each of which breaks a promise.
var mutants = []mutant{
	{
		"one vote less than the quorum makes a master objectively down", "raftfsm/apply_reports.go",
		"down := votes >= m.Options.Quorum", "down := votes > 0 && votes >= m.Options.Quorum-1",
	},
	{
		"the verdict of a node that is no voter counts", "raftfsm/state.go",
		"CountsAsDown(v.Cause) && s.IsVoter(v.Node)", "CountsAsDown(v.Cause)",
	},
	{
		"a verdict of an earlier generation counts", "raftfsm/apply_reports.go",
		"m.Generation != v.GetGeneration()", "m.Generation < v.GetGeneration()",
	},
	{
		"a master stays objectively down when its votes expire", "raftfsm/apply_reports.go",
		"d.updateODown(e)", "",
	},
	{
		"a verdict that is taken back changes a published state", "raftfsm/apply_reports.go",
		"slices.Delete(slices.Clone(m.Votes), i, i+1)", "slices.Delete(m.Votes, i, i+1)",
	},
	{
		"a command of the previous term's leader is accepted", "raftfsm/apply.go",
		"term != 0 && term < d.s.term", "term != 0 && term+1 < d.s.term",
	},
	{
		"a failover switches to another replica than its epoch's candidate", "raftfsm/apply_failover.go",
		" || from != m.Address || to != f.To", " || from != m.Address",
	},
	{
		"an adopted master gets no new epoch", "raftfsm/apply_master.go",
		"d.s.epoch++\n\tm.Epoch = d.s.epoch", "m.Epoch = d.s.epoch",
	},
	{
		"a restore forgets the epochs of the running cluster", "raftfsm/restore.go",
		"c.GetEra()\n\td.s.epoch = leapEpoch(d.s.epoch, ", "c.GetEra()\n\td.s.epoch = leapEpoch(",
	},
	{
		"a snapshot drops the leader's term", "raftfsm/snapshot.go",
		"Term: s.term, ", "",
	},

	{
		"a silence is counted from the last good reply, so a verdict comes early", "detector/track.go",
		"t.silenceSince, t.silenceCause = now, raftfsm.CauseTimeout",
		"t.silenceSince, t.silenceCause = now, raftfsm.CauseTimeout\nif !t.lastReply.IsZero() {\nt.silenceSince = t.lastReply\n}",
	},
	{
		"a verdict is never taken back", "detector/track.go",
		"if down == t.down {", "if !down || t.down {",
	},
	{
		"an instance that rejects the password is down", "detector/track.go",
		"t.silenceSince, t.rebootedAt = time.Time{}, time.Time{}", "t.rebootedAt = time.Time{}",
	},
	{
		"one refused connection is a crash, although the process may be back", "detector/track.go",
		"t.lastRefusedAt.Sub(t.refusingSince) >= l.Crash", "now.Sub(t.refusingSince) >= l.Crash",
	},
	{
		"a pause of the node itself counts towards crash-after", "detector/track.go",
		"if !t.refusingSince.IsZero() {\n\t\tt.refusingSince = now\n\t}", "",
	},
	{
		"an instance that a script blocks counts as working", "detector/reply.go",
		"c == ReplyPong || c == ReplyLoading", "c == ReplyPong || c == ReplyBusy || c == ReplyLoading",
	},
	{
		"verdicts on a dead rack are withheld although its replicas elsewhere answer", "detector/brake.go",
		"b.engaged = tooMany && !c.Reached", "b.engaged = tooMany",
	},
	{
		"an old master with one byte more counts as contained in its successor", "detector/history.go",
		"l.Offset < master.SecondOffset", "l.Offset <= master.SecondOffset",
	},
	{
		"a replica that was never seen in sync is promotable", "detector/history.go",
		"i.History().Continues(syncedID) && (i.Offset > 1 || untouched)", "i.Offset > 1 || untouched",
	},
	{
		"strangers are related by the replication id of zeros", "detector/history.go",
		`id != "" && id != zeroReplID`, `id != ""`,
	},

	{
		"a replica is promoted on a reading that is ten times too old", "failover/candidates/eligibility.go",
		"case age > v.MaxInfoAge():", "case age > 10*v.MaxInfoAge():",
	},
	{
		"offsets of different histories are compared", "failover/candidates/select.go",
		"cmp.Compare(a.History, b.History),", "",
	},
	{
		"a max-failover-loss below 10 s is passed over", "failover/candidates/await.go",
		"case most > 0 && missing > most:", "case most > 0 && missing > max(most, ToleratedLag):",
	},
	{
		"a new leader believes the votes of before its leadership", "failover/votes.go",
		"old := vote.Index <= v.LeadershipIndex", "old := false",
	},
	{
		"a failover whose master is back goes on, once its candidate is promoted", "failover/before_switch.go",
		"case !m.IsODown() && v.MasterRecord().Role", "case !promoted && !m.IsODown() && v.MasterRecord().Role",
	},
	{
		"the fence lets a master write with one of its replicas", "failover/fence/fence.go",
		"max(uint32(len(counted)), own.ToWrite)", "max(uint32(min(len(counted), 1)), own.ToWrite)",
	},
	{
		"a promoted replica that alone has keys is told to copy an empty master", "failover/topology/empty.go",
		"(its.PromotedFrom(master.ReplID) || unused)", "(!its.PromotedFrom(master.ReplID) && unused)",
	},
	{
		"instances are told to follow a master that has a vote against it", "failover/topology/follow.go",
		"case len(m.VotesAgainst(m.Address)) > 0:", "case m.IsODown():",
	},
	{
		"a leader gives orders although no quorum confirms it", "failover/executor/control.go",
		"d.e.passPoint(BeforeFence)\n\tif err := d.verifyLeadership(ctx); err != nil {\n\t\treturn nil, err\n\t}", "d.e.passPoint(BeforeFence)",
	},
	{
		"a switchover promotes without the writes that came before the master stepped down", "failover/executor/switchover.go",
		"h.waitForCatchUp(ctx, finalCheckTimeout)", "h.readBoth(ctx)",
	},
}
