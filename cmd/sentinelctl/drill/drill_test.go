package drill

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func addr(host string, port uint32) *sentinelv1.Address {
	return &sentinelv1.Address{Host: host, Port: port}
}

func TestHostCrashRiskReportsColocatedReplicasAndMasters(t *testing.T) {
	type instance = sentinelv1.Instance
	const noReplica = "Every replica of m that could take over is also on 10.0.0.1"
	here, there := addr("10.0.0.1", 6380), addr("10.0.0.2", 6379)
	masterAt := func(name string, at *sentinelv1.Address, replicas ...*instance) *sentinelv1.Master {
		master := &instance{Address: at, Role: sentinelv1.Role_ROLE_MASTER}
		return &sentinelv1.Master{Name: name, Address: at, Instances: append([]*instance{master}, replicas...)}
	}
	priority := func(n int32) *sentinelv1.Observation {
		return &sentinelv1.Observation{Follows: addr("10.0.0.1", 6379), Priority: n}
	}
	for _, c := range []struct {
		name     string
		replicas []*instance
		other    *sentinelv1.Address
		want     string
	}{
		{"replica on another host", []*instance{{Address: there, Observation: priority(100)}}, there, ""},
		{"replicas on both hosts", []*instance{{Address: here}, {Address: there}}, there, ""},
		{"only replica on the host", []*instance{{Address: here}}, there, noReplica},
		{"same host by name", []*instance{{Address: addr("redis-a", 6380), ResolvedIp: "10.0.0.1"}}, there, noReplica},
		{"priority 0", []*instance{{Address: here}, {Address: there, Observation: priority(0)}}, there, noReplica},
		{"wildcard", []*instance{{Address: addr("0.0.0.0", 6380), Observation: priority(100)}}, there, noReplica},
		{"maintenance", []*instance{{Address: there, Maintenance: &sentinelv1.Pause{}}}, there, noReplica},
		{"quarantine", []*instance{{Address: there, Quarantine: &sentinelv1.Quarantine{}}}, there, noReplica},
		{"another master", []*instance{{Address: there}}, here, "The master of other is on the same host"},
	} {
		m := masterAt("m", addr("10.0.0.1", 6379), c.replicas...)
		got := hostCrashRisk(m, []*sentinelv1.Master{m, masterAt("other", c.other)})
		if !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

// fakeCluster implements the reads with which a drill begins. Any other call panics.
type fakeCluster struct {
	API
	Reader
	explanation *sentinelv1.ExplainMasterResponse
	verdict     *sentinelv1.Verdict
}

func (f *fakeCluster) GetMaster(
	_ context.Context,
	q *sentinelv1.GetMasterRequest,
	_ ...grpc.CallOption,
) (*sentinelv1.GetMasterResponse, error) {
	return &sentinelv1.GetMasterResponse{Master: &sentinelv1.Master{Name: q.GetName()}}, nil
}

func (f *fakeCluster) ExplainMaster(
	_ context.Context,
	_ *sentinelv1.ExplainMasterRequest,
	_ ...grpc.CallOption,
) (*sentinelv1.ExplainMasterResponse, error) {
	return f.explanation, nil
}

func (f *fakeCluster) Verdict(context.Context, ...string) *sentinelv1.Verdict { return f.verdict }

func TestDrillIsRefusedBeforeAnyChange(t *testing.T) {
	for want, f := range map[string]*fakeCluster{
		"it is paused": {
			explanation: &sentinelv1.ExplainMasterResponse{
				FailoverBlockers: []*sentinelv1.Blocker{{Detail: "it is paused"}},
			},
		},
		"a replica lags": {
			explanation: &sentinelv1.ExplainMasterResponse{Warnings: []*sentinelv1.Blocker{{Detail: "a replica lags"}}},
		},
		"a disk is full": {
			verdict: &sentinelv1.Verdict{Problems: 1, Findings: []*sentinelv1.Finding{{Text: "a disk is full"}}},
		},
	} {
		d := &Runner{Master: "m", API: f, NewReader: func() Reader { return f }}
		if err := d.Run(t.Context()); exit.Code(err, false, false) != exit.Refused ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("got %v; want a refusal with %q", err, want)
		}
	}
}
