package doctor

import (
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func vanishedKeysCases() []findingCase {
	loss := func(age time.Duration, lost int64, restartedAs string) detector.KeyLoss {
		to := now.Add(-age)
		from := to.Add(-10 * time.Second)
		return detector.KeyLoss{From: from, To: to, Had: 1000, Lost: lost, RestartedAs: restartedAs}
	}
	onMaster := func(losses ...detector.KeyLoss) func(*scene) {
		return func(s *scene) { s.master.KeyLosses = losses }
	}
	flushed, restarted := onMaster(loss(time.Minute, 990, "")), onMaster(loss(time.Minute, 1000, "new"))
	continued := func(s *scene) { s.Lineage = raftfsm.Lineage{{ReplID: "empty", RunID: "new"}} }
	replaced := func(s *scene) {
		s.History = []*raftfsm.Failover{{Switched: true, SwitchedAtMs: ago(time.Minute), LostRunID: "new"}}
		s.History[0].Kind = raftfsm.KindAutomatic
	}
	const code = "keys_vanished"
	return []findingCase{
		{"flushed", masterFindings(flushed), code, "990 of its 1000 keys between 11:58:50 UTC and 11:59:00 UTC"},
		{
			"flushed with an AOF", masterFindings(flushed, func(s *scene) { s.master.Info.AOF = true }), code,
			"copy the AOF files now",
		},
		{"flushed over an hour ago", masterFindings(onMaster(loss(61*time.Minute, 990, ""))), "", ""},
		{
			"flushed before and after a switchover", masterFindings(flushed, func(s *scene) {
				s.replica.KeyLosses = detector.KeyLosses{loss(time.Hour, 1000, "")}
			}), code, "1000 of its 1000 keys between 10:59:50 UTC",
		},
		{"restarted empty", masterFindings(restarted, continued), code, "a period in which it restarted"},
		{"restarted empty, and replaced", masterFindings(restarted, continued, replaced), "recent_failover", ""},
		{"restarted empty after a failover that this node had missed", masterFindings(restarted), "", ""},
	}
}
