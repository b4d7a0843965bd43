package failover_test

import (
	"slices"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// The master's writes depend on 10.0.0.2 and 10.0.0.3. Each case checks which replicas they depend
// on after a change.
func TestFenceIncludesOnlyInSyncReplicas(t *testing.T) {
	second, third, fourth := addr(2), addr(3), addr(4)
	for _, c := range []struct {
		name   string
		change func(s *scene, master *detector.Info)
		want   []raftfsm.Addr // nil if no step is expected
	}{
		{"all is well", func(*scene, *detector.Info) {}, nil},
		{"a replica has disconnected", func(_ *scene, m *detector.Info) {
			m.Replicas = m.Replicas[1:]
		}, []raftfsm.Addr{third}},
		{"a replica is unresponsive", func(_ *scene, m *detector.Info) {
			m.Replicas[0].Lag = 3 * time.Second
		}, []raftfsm.Addr{third}},
		{"a replica is in a full resync", func(_ *scene, m *detector.Info) {
			m.Replicas[0].State = "wait_bgsave"
		}, []raftfsm.Addr{third}},
		{"a new replica", func(_ *scene, m *detector.Info) {
			m.Replicas = append(m.Replicas, online(fourth))
		}, []raftfsm.Addr{second, third, fourth}},
		{"a new replica that lags", func(_ *scene, m *detector.Info) {
			m.Replicas = append(m.Replicas, online(fourth))
			m.Replicas[2].Lag = 2 * time.Second
		}, nil},
		{"a new replica with priority 0", func(s *scene, m *detector.Info) {
			m.Replicas = append(m.Replicas, online(fourth))
			s.see(fourth, func(o *detector.Observation) { o.Info.Priority = 0 })
		}, []raftfsm.Addr{second, third, fourth}},
		{"no promotable replica is left", func(s *scene, m *detector.Info) {
			m.Replicas = m.Replicas[1:]
			s.see(third, func(o *detector.Observation) { o.Info.Priority = 0 })
		}, []raftfsm.Addr{}},
		{"a lost replica is dropped before a new one is added", func(_ *scene, m *detector.Info) {
			m.Replicas = append(m.Replicas[1:], online(fourth))
		}, []raftfsm.Addr{third}},
		{"most nodes do not reach the master", func(s *scene, m *detector.Info) {
			m.Replicas = m.Replicas[1:]
			s.apply(&raftlogv1.Command{
				Op: &raftlogv1.Command_Set{
					Set: &raftlogv1.Set{Name: "m", Options: []*raftlogv1.OptionValue{{Name: "quorum", Value: "3"}}},
				},
			})
			s.down(addr(1), "b", "c")
		}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newScene(t, 3)
			s.fence(second, third)
			info := masterInfo()
			info.LimitsWrites = true
			info.Replicas = []detector.ReplicaLine{online(second), online(third)}
			c.change(s, info)
			s.see(addr(1), func(o *detector.Observation) { o.Info = info })
			v := s.view()
			v.Memory.Fence.Applied = observed.AppliedLimits{
				RunID: info.RunID, ToWrite: 2, MaxLag: 4, At: v.Now,
			}
			v.Memory.Fence.LagSince = v.Now.Add(-time.Second) // applies to the replicas that lag
			v.Memory.Fence.HasOwnLimits = map[raftfsm.Addr]bool{second: true, third: true, fourth: true}
			step, wanted := failover.Next(v).(steps.LimitWrites)
			if wanted != (c.want != nil) {
				t.Fatalf("got %#v; want a fence with %v", failover.Next(v), c.want)
			}
			if wanted && (!slices.Equal(step.Fence.Replicas, c.want) || int(step.Limits.ToWrite) != len(c.want) ||
				step.Limits.MaxLag != 4) {
				t.Errorf("got %v with %+v; want %v", step.Fence.Replicas, step.Limits, c.want)
			}
		})
	}
}

func online(a raftfsm.Addr) detector.ReplicaLine {
	return detector.ReplicaLine{Addr: a, State: "online", Offset: 1000}
}

// fence turns the option on, and makes the master's writes depend on the replicas.
func (s *scene) fence(replicas ...raftfsm.Addr) {
	s.t.Helper()
	s.apply(&raftlogv1.Command{
		Header: &raftlogv1.Header{Level: raftfsm.Level},
		Op: &raftlogv1.Command_Set{
			Set: &raftlogv1.Set{Name: "m", Options: []*raftlogv1.OptionValue{{Name: "fence", Value: "on"}}},
		},
	})
	c := &raftlogv1.Fence{Master: "m", Generation: s.master().Generation, On: true}
	for _, a := range replicas {
		c.Replicas = append(c.Replicas, a.Proto())
	}
	for _, in := range s.master().Instances {
		c.Found = append(c.Found, &raftlogv1.WriteLimits{Instance: in.Addr.Proto(), MaxLag: 10})
	}
	s.apply(&raftlogv1.Command{Header: &raftlogv1.Header{Level: raftfsm.Level}, Op: &raftlogv1.Command_Fence{Fence: c}})
}
