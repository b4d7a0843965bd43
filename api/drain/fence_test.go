package drain

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/detector"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

var (
	first  = raftfsm.Addr{Host: "10.0.0.1", Port: 6379}
	second = raftfsm.Addr{Host: "10.0.0.2", Port: 6379}
	third  = raftfsm.Addr{Host: "10.0.0.3", Port: 6379}
)

// fencedGroup switches from the first instance to the second. Its fence then counts the first instance
// immediately, and the third one after a delay.
type fencedGroup struct {
	delay      time.Duration
	switchedAt time.Time
}

func (g *fencedGroup) Group(context.Context, string) (*raftfsm.Master, []raftfsm.Addr, error) {
	m := &raftfsm.Master{
		Name: "m", Address: first, Options: raftfsm.Options{Fence: true},
		Instances: []raftfsm.Instance{{Addr: first}, {Addr: second}, {Addr: third}},
	}
	if g.switchedAt.IsZero() {
		return m, []raftfsm.Addr{second, third}, nil
	}
	m.Address = second
	if time.Since(g.switchedAt) < g.delay {
		return m, []raftfsm.Addr{first}, nil
	}
	return m, []raftfsm.Addr{first, third}, nil
}

func (*fencedGroup) BeginSwitchover(
	context.Context,
	*sentinelv1.SwitchoverMasterRequest,
) (*sentinelv1.SwitchoverMasterResponse, error) {
	return &sentinelv1.SwitchoverMasterResponse{Failover: &sentinelv1.Failover{}}, nil
}

func (g *fencedGroup) AwaitSwitchover(
	context.Context,
	string,
	*sentinelv1.SwitchoverMasterResponse,
) (*sentinelv1.Failover, error) {
	g.switchedAt = time.Now()
	return &sentinelv1.Failover{Switched: true}, nil
}

func (g *fencedGroup) ExtendMaintenance(
	ctx context.Context,
	_ *sentinelv1.StartMaintenanceRequest,
) (*sentinelv1.StartMaintenanceResponse, error) {
	if _, promotable, _ := g.Group(ctx, "m"); !slices.Contains(promotable, third) {
		return nil, status.Error(codes.FailedPrecondition, "it is the last healthy replica")
	}
	return &sentinelv1.StartMaintenanceResponse{}, nil
}

func (*fencedGroup) Observe(raftfsm.Addr) detector.Observation { return detector.Observation{} }
func (*fencedGroup) ZoneDrained(string) bool                   { return false }

func TestDrainWaitsForTheFence(t *testing.T) {
	for delay, want := range map[time.Duration]bool{time.Second: true, time.Hour: false} {
		synctest.Test(t, func(t *testing.T) {
			var result *sentinelv1.DrainHostResponse
			d := &Drain{
				Cluster: &fencedGroup{delay: delay}, Scope: Host{first.Host: true},
				Report: func(r *sentinelv1.DrainHostResponse) { result = r },
			}
			if err := d.Run(t.Context(), []string{"m"}); err != nil || result.GetInMaintenance() != want {
				t.Errorf("after %v: got %v and %v; want maintenance: %t", delay, result, err, want)
			}
		})
	}
}
