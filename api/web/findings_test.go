package web

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// TestEveryProblemHasASeries checks that every problem is exported, even if a status omits some.
func TestEveryProblemHasASeries(t *testing.T) {
	const masters = 60
	n := newTestNode(t)
	for i := range masters {
		n.monitor(t, fmt.Sprint("m", i), fmt.Sprintf("10.0.1.%d:6379", i+1))
		n.pause(t, fmt.Sprint("m", i))
	}
	got, _ := scrapeText(t, newServer(t, options(t, n, fakeFleet{})))
	for i := range masters {
		if name := fmt.Sprintf(
			`sentineld_finding{code="paused",master="m%d",node="",settling="false",severity="problem"}`,
			i,
		); got[name] != "1" {
			t.Fatalf("%s is %q, want 1", name, got[name])
		}
	}
}

func TestFailingClientsAreCountedForEachAffectedMaster(t *testing.T) {
	const problem = sentinelv1.Severity_SEVERITY_PROBLEM
	s := &scrape{verdict: &sentinelv1.Verdict{Findings: []*sentinelv1.Finding{
		{Code: "paused", Severity: problem, Master: "m"},
		{Code: "master_down", Severity: problem, Master: "m", ClientsFailing: new(true), Settling: true},
		{
			Code: "sync_proxy_blocked", Severity: problem, NodeId: "a", ClientsFailing: new(true),
			AffectedMasters: []string{"m", "n"},
		},
	}}}
	var got []string
	addFailingCounts(s, func(value float64, labels ...string) {
		got = append(got, fmt.Sprintf("%s: %v", strings.Join(labels, ","), value))
	})
	want := []string{
		"code,master_down,master,m,node,,settling,true,severity,problem: 1",
		"code,sync_proxy_blocked,master,m,node,a,settling,false,severity,problem: 1",
		"code,sync_proxy_blocked,master,n,node,a,settling,false,severity,problem: 1",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// hangingConn is a connection whose calls block until the caller gives up.
type hangingConn struct{ grpc.ClientConnInterface }

func (hangingConn) Invoke(ctx context.Context, _ string, _, _ any, _ ...grpc.CallOption) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestScrapeOmitsFindingsIfStatusTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, o := exposed(t)
		o.API = hangingConn{}
		began := time.Now()
		got, _ := scrapeText(t, newServer(t, o))
		if took := time.Since(began); took > statusTimeout || got["sentineld_masters"] != "1" ||
			got[`sentineld_findings{severity="problem"}`] != "" {
			t.Errorf("after %v: got %v; want all but the findings within %v", took, got, statusTimeout)
		}
	})
}
