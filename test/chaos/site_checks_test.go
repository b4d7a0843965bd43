package main

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// TestIncorrectSiteOutcomesAreReportedAsViolations changes one fact of a correct outcome at a time.
func TestIncorrectSiteOutcomesAreReportedAsViolations(t *testing.T) {
	const promoted, sibling = "10.0.2.1:6379", "10.0.2.2:6379"
	second := func(n int64) time.Time { return time.Unix(1000+n, 0) }
	writesAt := func(seconds ...int64) (writes []write) {
		for _, n := range seconds {
			writes = append(writes, write{Sent: second(n), Acked: second(n), Server: promoted})
		}
		return writes
	}
	promoteSibling := func(offset int64) func(*siteOutcome) {
		return func(o *siteOutcome) {
			o.found[0].Server = sibling
			o.history.failovers[0].Candidates = []*sentinelv1.Candidate{
				{Address: lab.Address(sibling), OffsetBytes: offset},
				{Address: lab.Address(promoted), OffsetBytes: 100, Rejection: "outranked"},
			}
		}
	}
	for _, tt := range []struct {
		name   string
		change func(o *siteOutcome)
		want   []promise
	}{
		{"correct", func(*siteOutcome) {}, nil},
		{"late master", func(o *siteOutcome) { o.found = writesAt(6, 9) }, []promise{slowSiteFailover}},
		{"writes stop again", func(o *siteOutcome) { o.found = writesAt(2) }, []promise{slowSiteFailover}},
		{"no master", func(o *siteOutcome) { o.found = nil }, []promise{slowSiteFailover, mispredicted}},
		{"another replica with the same data", promoteSibling(100), []promise{mispredicted}},
		{"another replica with more data", promoteSibling(101), nil},
		{"predicted to fail", func(o *siteOutcome) { o.site.predicted["m"].Survives = false }, []promise{mispredicted}},
		{"loss in the failback", func(o *siteOutcome) { o.lost = writesAt(15) }, []promise{lostWithoutCrash}},
		{"early failback", func(o *siteOutcome) { o.site.returnedAt = second(11) }, []promise{earlyFailback}},
		{"flapping", func(o *siteOutcome) {
			o.history.failovers = slices.Repeat(o.history.failovers, 2)
		}, []promise{masterFlapped}},
		{"manual crosses sites", func(o *siteOutcome) { o.manual = true }, []promise{masterFlapped}},
		{"only the link failed", func(o *siteOutcome) { o.site = nil }, []promise{needlessFailover, lostWithoutCrash}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			failback := &sentinelv1.Failover{Failback: true, BegunAt: timestamppb.New(second(15))}
			o := siteOutcome{
				home: east, name: "m", found: writesAt(5, 9), lost: writesAt(0),
				history: history{failovers: []*sentinelv1.Failover{{}, failback}},
				site: &lostSite{
					name: east, cutAt: second(0), deadAt: second(1), bootAt: second(10), returnedAt: second(10),
					predicted: map[string]*sentinelv1.MasterAfterZoneLoss{
						"m": {Survives: true, Promoted: lab.Address(promoted)},
					},
				},
			}
			tt.change(&o)
			var got []promise
			for _, v := range o.violations() {
				got = append(got, v.promise)
			}
			if !slices.Equal(got, tt.want) {
				t.Errorf("got %q; want %q", got, tt.want)
			}
		})
	}
}
