package pod

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/internal/ctl/render"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// masterAt returns a master on host that has no replica.
func masterAt(host string) *sentinelv1.Master {
	at := &sentinelv1.Address{Host: host, Port: 6379}
	return &sentinelv1.Master{Address: at, Instances: []*sentinelv1.Instance{{Address: at}}}
}

func TestProbeKeepsAVolumeWithMoreKeys(t *testing.T) {
	for _, c := range []struct {
		name       string
		keyspace   map[string]string
		loading    string
		masterKeys *int64
		resync     bool
	}{
		{"new pod", nil, "0", nil, true},
		{"loading", nil, "1", new(int64(5)), false},
		{"master not read", map[string]string{"db0": "keys=1,expires=0"}, "0", nil, false},
		{"empty master", map[string]string{"db0": "keys=1,expires=0"}, "0", new(int64(0)), false},
		{"99 more", map[string]string{"db0": "keys=104,expires=0"}, "0", new(int64(5)), true},
		{
			"100 more in two databases",
			map[string]string{"db0": "keys=100,expires=0", "db3": "keys=5,expires=1"},
			"0",
			new(int64(5)), false,
		},
		{"under 10% more", map[string]string{"db0": "keys=10999,expires=0"}, "0", new(int64(10000)), true},
	} {
		m := masterAt("10.0.0.1")
		render.InstanceAt(m, m.GetAddress()).Observation = &sentinelv1.Observation{Keys: c.masterKeys}
		err := checkResyncSafe("pod:6379",
			map[string]map[string]string{"Keyspace": c.keyspace, "Persistence": {"loading": c.loading}}, m)
		if (err == nil) != c.resync {
			t.Errorf("%s: got %v, want resync %t", c.name, err, c.resync)
		}
	}
}

// fakeCluster refuses every drain, and reports one switchover blocker.
type fakeCluster struct {
	API
	master  *sentinelv1.Master
	blocker string
}

func (f *fakeCluster) GetMaster(
	_ context.Context,
	_ *sentinelv1.GetMasterRequest,
	_ ...grpc.CallOption,
) (*sentinelv1.GetMasterResponse, error) {
	return &sentinelv1.GetMasterResponse{Master: f.master}, nil
}

func (f *fakeCluster) ExplainMaster(
	_ context.Context,
	_ *sentinelv1.ExplainMasterRequest,
	_ ...grpc.CallOption,
) (*sentinelv1.ExplainMasterResponse, error) {
	return &sentinelv1.ExplainMasterResponse{SwitchoverBlockers: []*sentinelv1.Blocker{{Code: f.blocker}}}, nil
}

func (f *fakeCluster) DrainHost(
	context.Context,
	*sentinelv1.DrainHostRequest,
	...grpc.CallOption,
) (grpc.ServerStreamingClient[sentinelv1.DrainHostResponse], error) {
	return nil, status.Error(codes.FailedPrecondition, f.blocker)
}

func TestStopWaitsOnlyForTransientBlockers(t *testing.T) {
	const limit = 30 * time.Second
	for blocker, waits := range map[string]bool{"syncing": true, "no_replica": false} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			start := time.Now()
			h := &Hooks{API: &fakeCluster{master: masterAt("pod"), blocker: blocker}}
			err := h.Stop(ctx, "m", "pod:6379")
			if took := time.Since(start); status.Code(err) != codes.FailedPrecondition || (took >= limit) != waits {
				t.Errorf("%s: got %v after %v; want the refusal, and a wait until the limit: %t", blocker,
					err, took, waits)
			}
		})
	}
}
