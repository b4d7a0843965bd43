package failover_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/procedure"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// The replication IDs of the tests: the group's, and an unrelated one.
const (
	replID    = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
	foreignID = "ffffffffffffffffffffffffffffffffffffffff"
)

var start = time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC)

func addr(n int) raftfsm.Addr { return raftfsm.Addr{Host: fmt.Sprintf("10.0.0.%d", n), Port: 6379} }

// scene is one group under test, with the real state machine and observations that the test
// controls.
type scene struct {
	t   testing.TB
	st  *raftfsm.State
	now time.Time
	obs map[raftfsm.Addr]detector.Observation
	v   observed.View
}

// newScene returns a healthy group with the master 10.0.0.1, replicas from 10.0.0.2, a down-after
// of 1 s and a quorum of 2 of 3.
func newScene(t testing.TB, replicas int, kv ...string) *scene {
	s := newNodes(t, 3)
	s.monitor(addr(1), kv...)
	s.fact(addr(1), raftfsm.RoleMaster, replID, "")
	s.see(addr(1), func(o *detector.Observation) { o.Info = masterInfo() })
	for n := 2; n < replicas+2; n++ {
		s.fact(addr(n), raftfsm.RoleReplica, replID, replID)
		s.see(addr(n), func(o *detector.Observation) { o.Info = replicaInfo() })
	}
	s.v = observed.View{
		Self: "a", Renewed: map[string]bool{"a": true, "b": true, "c": true}, Reachable: []string{"a", "b", "c"},
	}
	return s
}

var nodeIDs = []string{"a", "b", "c", "d", "e"}

// newNodes returns a scene with nodes that monitor nothing yet.
func newNodes(t testing.TB, count int) *scene {
	s := &scene{t: t, st: raftfsm.New(), now: start, obs: map[raftfsm.Addr]detector.Observation{}}
	var servers []raftfsm.Server
	for _, id := range nodeIDs[:count] {
		servers = append(servers, raftfsm.Server{ID: id, Voter: true})
	}
	s.st = raftfsm.ApplyServers(s.st, 1, servers)
	s.apply(&raftlogv1.Command{
		Op: &raftlogv1.Command_FoundCluster{FoundCluster: &raftlogv1.FoundCluster{ClusterId: "c", ClusterName: "t"}},
	})
	for _, id := range nodeIDs[:count] {
		s.apply(&raftlogv1.Command{
			Op: &raftlogv1.Command_RegisterNode{
				RegisterNode: &raftlogv1.RegisterNode{RaftId: id, NodeId: id, MaxLevel: raftfsm.Level},
			},
		})
	}
	s.apply(&raftlogv1.Command{
		Op: &raftlogv1.Command_SetFeatureLevel{SetFeatureLevel: &raftlogv1.SetFeatureLevel{Level: raftfsm.Level}},
	})
	return s
}

// monitor starts to monitor the group, with a down-after of 1 s and a quorum of 2.
func (s *scene) monitor(master raftfsm.Addr, kv ...string) {
	s.t.Helper()
	options := []*raftlogv1.OptionValue{{Name: "quorum", Value: "2"}, {Name: "down-after-milliseconds", Value: "1000"}}
	unverified := false
	var replicas []*raftlogv1.Address
	for i := 0; i < len(kv); i += 2 {
		switch kv[i] {
		case "unverified":
			unverified = true
			continue
		case "known-replica":
			a, _ := raftfsm.ParseAddr(kv[i+1])
			replicas = append(replicas, a.Proto())
			continue
		}
		options = append(options, &raftlogv1.OptionValue{Name: kv[i], Value: kv[i+1]})
	}
	s.apply(&raftlogv1.Command{Op: &raftlogv1.Command_Monitor{Monitor: &raftlogv1.Monitor{
		Name: "m", Address: master.Proto(), Options: options, Unverified: unverified, Replicas: replicas,
	}}})
}

func masterInfo() *detector.Info {
	return &detector.Info{
		RunID: "run-1", Role: raftfsm.RoleMaster, ReplID: replID, SecondOffset: -1, Offset: 1000, Uptime: time.Hour,
	}
}

func replicaInfo() *detector.Info {
	return &detector.Info{
		Role: raftfsm.RoleReplica, ReplID: replID, SecondOffset: -1, Offset: 1000, Priority: 100,
		MasterHost: "10.0.0.1", MasterPort: 6379,
		MasterLinkUp: true,
	}
}

func (s *scene) apply(c *raftlogv1.Command) raftfsm.Result {
	s.t.Helper()
	if c.Header == nil {
		c.Header = &raftlogv1.Header{Level: raftfsm.LevelOf(c), Proposer: "a", ProposedAtMs: s.now.UnixMilli()}
	}
	next, res := raftfsm.Apply(s.st, s.st.Index()+1, c)
	if res.Code != raftfsm.OK {
		s.t.Fatalf("%v: got %s; want it accepted", c, res.Detail)
	}
	s.st = next
	return res
}

func (s *scene) master() *raftfsm.Master {
	m, _ := s.st.Master("m")
	return m
}

func (s *scene) fact(a raftfsm.Addr, role raftfsm.Role, id, synced string) {
	s.factOf(&raftlogv1.InstanceFacts{
		Address: a.Proto(), RunId: "run-" + a.Host[7:], Role: role, ReplId: id, SecondOffset: -1, SyncedReplId: synced,
	})
}

func (s *scene) factOf(f *raftlogv1.InstanceFacts) {
	s.t.Helper()
	s.apply(&raftlogv1.Command{Op: &raftlogv1.Command_StateFacts{StateFacts: &raftlogv1.StateFacts{
		Master: "m", Generation: s.master().Generation, Instances: []*raftlogv1.InstanceFacts{f},
	}}})
}

// see changes the observation of an instance, and marks it as just read.
func (s *scene) see(a raftfsm.Addr, change func(o *detector.Observation)) {
	o, before := s.obs[a], s.obs[a]
	if o.Info != nil {
		i := *o.Info
		o.Info = &i
	}
	o.Addr, o.Connected, o.LastReply, o.InfoAt = a, true, s.now, s.now
	change(&o)
	if o.Info != nil && o.Info.RunID == "" {
		o.Info.RunID = "run-" + a.Host[7:]
	}
	if o.Info != nil {
		before.Outage = o.Outage
		o.Start = before.WithInfo(o.Info, o.InfoAt).Start
	}
	s.obs[a] = o
}

// down makes the nodes vote an instance down, and makes this node observe it as down.
func (s *scene) down(a raftfsm.Addr, nodes ...string) {
	s.t.Helper()
	for _, id := range nodes {
		n, _ := s.st.Node(id)
		s.apply(
			&raftlogv1.Command{
				Op: &raftlogv1.Command_Report{
					Report: &raftlogv1.Report{Node: id, Base: n.ReportBase, Down: []*raftlogv1.Verdict{
						{
							Master:     "m",
							Instance:   a.Proto(),
							Generation: s.master().Generation,
							Cause:      raftfsm.CauseTimeout,
						},
					}},
				},
			},
		)
		if id == "a" {
			s.see(a, func(o *detector.Observation) {
				o.Down, o.Cause, o.InfoAt = true, raftfsm.CauseTimeout, s.now.Add(-time.Second)
			})
		}
	}
}

func (s *scene) up(a raftfsm.Addr, nodes ...string) {
	s.t.Helper()
	for _, id := range nodes {
		n, _ := s.st.Node(id)
		s.apply(
			&raftlogv1.Command{
				Op: &raftlogv1.Command_Report{
					Report: &raftlogv1.Report{Node: id, Base: n.ReportBase, Up: []*raftlogv1.Verdict{{
						Master: "m", Instance: a.Proto(), Generation: s.master().Generation,
					}}},
				},
			},
		)
		if id == "a" {
			s.see(a, func(o *detector.Observation) { o.Down = false })
		}
	}
}

func (s *scene) view() observed.View {
	v := s.v
	v.State, v.Master, v.Now = s.st, s.master(), s.now
	v.Observe = func(a raftfsm.Addr) (*detector.Observation, bool) {
		o, ok := s.obs[a]
		return &o, ok
	}
	v.Memory = failover.Remember(v)
	s.v.Memory = v.Memory
	return v
}

func (s *scene) next() steps.Step { return failover.Next(s.view()) }

// pass advances time, and reads every responding instance again.
func (s *scene) pass(d time.Duration) {
	s.now = s.now.Add(d)
	for a, o := range s.obs {
		if !o.Down {
			o.InfoAt, o.LastReply = s.now, s.now
			s.obs[a] = o
		}
	}
}

// begin commits the failover that Next returns.
func (s *scene) begin() *raftfsm.Failover {
	s.t.Helper()
	b, ok := s.next().(steps.Begin)
	if !ok {
		s.t.Fatalf("got %#v; want Begin", s.next())
	}
	return s.commit(b)
}

// commit commits a failover.
func (s *scene) commit(b steps.Begin) *raftfsm.Failover {
	s.t.Helper()
	s.apply(s.beginning(b))
	return s.master().Failover
}

// beginning returns the command that opens a failover.
func (s *scene) beginning(b steps.Begin) *raftlogv1.Command {
	return &raftlogv1.Command{Op: procedure.BeginCommand("m", fmt.Sprint(s.st.Index()), "", b).GetOp()}
}

// end commits the end of the failover that Next returns.
func (s *scene) end() steps.End {
	s.t.Helper()
	e, ok := s.next().(steps.End)
	if !ok {
		s.t.Fatalf("got %#v; want End", s.next())
	}
	s.apply(&raftlogv1.Command{Op: &raftlogv1.Command_EndFailover{EndFailover: &raftlogv1.EndFailover{
		Master: "m", Epoch: e.Epoch, Outcome: e.Outcome, Reason: e.Reason,
	}}})
	return e
}

// newLeader clears the leader's memory, so that all existing votes predate the new leadership.
func (s *scene) newLeader() {
	s.v.Memory, s.v.LeadershipIndex = observed.Memory{}, s.st.Index()
}

// promoted makes an instance a master that left the group's history at an offset.
func (s *scene) promoted(a raftfsm.Addr, second int64) {
	s.see(a, func(o *detector.Observation) {
		o.Info = &detector.Info{
			RunID: "run-" + a.Host[7:], Role: raftfsm.RoleMaster, ReplID: "b" + replID[1:], ReplID2: replID,
			SecondOffset: second, Offset: second,
		}
	})
}

// switched commits the failover's candidate as the master, and marks its configuration as saved.
func (s *scene) switched() {
	s.t.Helper()
	f := s.master().Failover
	i := s.obs[f.To].Info
	s.apply(&raftlogv1.Command{Op: &raftlogv1.Command_SwitchMaster{SwitchMaster: &raftlogv1.SwitchMaster{
		Master: "m", Epoch: f.Epoch, From: f.From.Proto(), To: f.To.Proto(), Offset: i.Offset,
		Promoted: &raftlogv1.InstanceFacts{
			Address: f.To.Proto(), RunId: i.RunID, Role: i.Role, ReplId: i.ReplID, ReplId2: i.ReplID2,
			SecondOffset: i.SecondOffset, SyncedReplId: replID,
		},
	}}})
	s.v.Memory.Follow.SavedEpoch = f.Epoch
}
