package doctor

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestDescribeLossClaimsOnlyWhatTheRecordShows(t *testing.T) {
	type (
		failover = raftfsm.Failover
		loss     = raftfsm.Loss
	)
	const period = "at most 7 s before the switch (last seen in sync at 12:00:03 UTC)"
	inSyncAt := time.Date(2026, 1, 1, 12, 0, 3, 900e6, time.UTC).UnixMilli()
	for _, tt := range []struct {
		want   string
		change func(*failover)
	}{
		{period, func(*failover) {}},
		{period, func(f *failover) { f.Loss = loss{Kind: raftfsm.LossLowerBound} }},
		{"at least 42 B, " + period, func(f *failover) { f.Loss = loss{Kind: raftfsm.LossLowerBound, Bytes: 42} }},
		{"42 B", func(f *failover) { f.Loss = loss{Kind: raftfsm.LossExact, Bytes: 42} }},
		{
			period + ", plus any later writes to the old master",
			func(f *failover) { f.Votes[0].Cause = raftfsm.CauseTimeout },
		},
		{period + ", plus any later writes to the old master", func(f *failover) { f.Kind = raftfsm.KindForced }},
		{"unknown", func(f *failover) { f.LastInSyncAtMs = 0 }},
		{"unknown", func(f *failover) { f.SwitchedAtMs = inSyncAt - 1 }},
		{"0 acknowledged through a proxy", func(f *failover) { f.Durability = raftfsm.DurabilityGuaranteed }},
		{"", func(f *failover) { f.Loss = loss{} }},
	} {
		f := &failover{
			Kind: raftfsm.KindAutomatic, Votes: []raftfsm.Vote{{Cause: raftfsm.CauseRefused}},
			Loss: loss{Kind: raftfsm.LossUnknown}, LastInSyncAtMs: inSyncAt, SwitchedAtMs: inSyncAt + 6200,
		}
		tt.change(f)
		if got := DescribeLoss(f); got != tt.want {
			t.Errorf("got %q, want %q", got, tt.want)
		}
	}
}
