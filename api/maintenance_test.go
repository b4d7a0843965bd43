package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/change"
	"github.com/raftsentinel/raftsentinel/api/drain"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// acceptingPolicy is a failover policy that accepts every replica that is neither down nor in
// maintenance mode, and completes switchovers immediately.
type acceptingPolicy struct {
	n    *testNode
	down map[string]bool
	// orders counts the started orders. refuse has the errors to return for the next orders.
	orders atomic.Int32
	refuse chan error
	// rollBack ends every switchover without a switch.
	rollBack bool
	// explained is called with the number of each explanation, after it is made and before it is
	// returned.
	explained func(n int32)
	explains  atomic.Int32
}

func (p *acceptingPolicy) Explain(_ context.Context, st *raftfsm.State, m *raftfsm.Master) (Explanation, error) {
	x := p.ExplainCached(st, m)
	if n := p.explains.Add(1); p.explained != nil {
		p.explained(n)
	}
	return x, nil
}

func (p *acceptingPolicy) ExplainCached(_ *raftfsm.State, m *raftfsm.Master) Explanation {
	var x Explanation
	for _, in := range m.Replicas() {
		c := raftfsm.Candidate{Addr: in.Addr}
		switch {
		case in.Maintenance != nil:
			c.Rejection, c.Detail = candidates.RejectMaintenance, "is in maintenance"
		case p.down[in.Addr.Host]:
			c.Rejection, c.Detail = candidates.RejectDown, "it is down"
		case m.Sync != nil && !m.Sync.HasMember(in.Addr):
			c.Rejection, c.Detail = candidates.RejectNotInSync, "it is not a member"
		case x.Choice.Best.IsZero():
			x.Choice.Best = in.Addr
		default:
			c.Rejection, c.Detail = candidates.RejectOutranked, "is second"
		}
		x.Choice.Candidates = append(x.Choice.Candidates, c)
	}
	return x
}

func (*acceptingPolicy) WithoutZone(context.Context, *raftfsm.State, *raftfsm.Master, string) ZoneLoss {
	return ZoneLoss{}
}

func (p *acceptingPolicy) Ready(st *raftfsm.State, m *raftfsm.Master) Readiness {
	return readiness(p.n, st, m, p.ExplainCached(st, m))
}

func (p *acceptingPolicy) DryRun(_ context.Context, o Order) (*raftfsm.Failover, error) {
	m, _ := p.n.State().Master(o.Master)
	return &raftfsm.Failover{OperationID: o.OperationID, Kind: o.Kind, From: m.Address, To: o.To}, nil
}

func (p *acceptingPolicy) Begin(_ context.Context, o Order) (raftfsm.Result, error) {
	p.orders.Add(1)
	select {
	case err := <-p.refuse:
		return raftfsm.Result{}, err
	default:
	}
	m, _ := p.n.State().Master(o.Master)
	res, err := p.n.Commit(
		&raftlogv1.Command{Op: &raftlogv1.Command_BeginFailover{BeginFailover: &raftlogv1.BeginFailover{
			Master: m.Name, Generation: m.Generation, OperationId: o.OperationID, Kind: o.Kind,
			MaxWaitMs: o.MaxWait.Milliseconds(),
			From:      m.Address.Proto(), Candidate: o.To.Proto(), OldOffset: -1, Reason: "ordered",
		}}},
	)
	if err != nil || res.Err() != nil {
		return res, err
	}
	end := &raftlogv1.EndFailover{Master: m.Name, Epoch: res.Epoch, Outcome: raftfsm.OutcomeCompleted}
	if p.rollBack {
		end.Outcome, end.Reason = raftfsm.OutcomeAborted, "the candidate stood still"
	} else if _,
		err := p.n.Commit(&raftlogv1.Command{Op: &raftlogv1.Command_SwitchMaster{SwitchMaster: &raftlogv1.SwitchMaster{
		Master: m.Name, Epoch: res.Epoch, From: m.Address.Proto(), To: o.To.Proto(),
	}}}); err != nil {
		return res, err
	}
	_, err = p.n.Commit(&raftlogv1.Command{Op: &raftlogv1.Command_EndFailover{EndFailover: end}})
	return res, err
}

// drainHarness monitors groups whose instances are given as hosts, the master first.
func drainHarness(t *testing.T, groups map[string][]string, alter ...func(*Options)) (*harness, *acceptingPolicy) {
	t.Helper()
	policy := &acceptingPolicy{down: map[string]bool{}, refuse: make(chan error, 10)}
	r := newHarness(t, func(o *Options) {
		policy.n = o.Node.(*testNode)
		o.Failovers = policy
		for _, f := range alter {
			f(o)
		}
	})
	for name, hosts := range groups {
		_, err := r.admin.MonitorMaster(t.Context(), &sentinelv1.MonitorMasterRequest{
			Name: name, Address: addr(hosts[0], portOf(name)),
			Options: &sentinelv1.MasterOptions{Quorum: new(int32(2))},
		})
		if err != nil {
			t.Fatal(err)
		}
		m, _ := r.node.State().Master(name)
		for _, h := range hosts[1:] {
			r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_StateFacts{StateFacts: &raftlogv1.StateFacts{
				Master: name, Generation: m.Generation, Instances: []*raftlogv1.InstanceFacts{{
					Address: &raftlogv1.Address{Host: h, Port: portOf(name)}, Role: raftfsm.RoleReplica,
					RunId: name + h,
				}},
			}}})
		}
	}
	return r, policy
}

// portOf returns the port of the instances of a master, which is 6379 for m.
func portOf(name string) uint32 { return 6379 + uint32(name[0]) - 'm' }

func (r *harness) maintained(name, host string) *raftfsm.Pause {
	m, _ := r.node.State().Master(name)
	in, _ := m.Instance(raftfsm.Addr{Host: host, Port: uint16(portOf(name))})
	return in.Maintenance
}

func TestStartMaintenanceValidatesAndRecordsRequest(t *testing.T) {
	r, policy := drainHarness(t, map[string][]string{"m": {"10.0.0.1", "10.0.0.2", "10.0.0.3"}})
	start := func(host string, alter func(*sentinelv1.StartMaintenanceRequest)) (*sentinelv1.StartMaintenanceResponse,
		error,
	) {
		q := &sentinelv1.StartMaintenanceRequest{Instance: addr(host, 6379), Reason: "new memory"}
		if alter != nil {
			alter(q)
		}
		return r.admin.StartMaintenance(t.Context(), q)
	}
	for _, c := range []struct {
		host   string
		alter  func(*sentinelv1.StartMaintenanceRequest)
		code   codes.Code
		reason sentinelv1.ErrorReason
	}{
		{"10.0.0.9", nil, codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_INSTANCE_NOT_FOUND},
		{"10.0.0.1", nil, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_NO_GOOD_REPLICA},
		{"10.0.0.1", func(q *sentinelv1.StartMaintenanceRequest) {
			q.Force = true
		}, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_NO_GOOD_REPLICA},
		{"10.0.0.2", func(q *sentinelv1.StartMaintenanceRequest) {
			q.DurationMs = -1
		}, codes.InvalidArgument, sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT},
		{"10.0.0.2", func(q *sentinelv1.StartMaintenanceRequest) {
			q.Reason = "a\nb"
		}, codes.InvalidArgument, sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT},
		{"", nil, codes.InvalidArgument, sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT},
	} {
		_, err := start(c.host, c.alter)
		wantError(t, err, c.code, c.reason)
	}
	dry, err := start("10.0.0.2", func(q *sentinelv1.StartMaintenanceRequest) { q.ValidateOnly = true })
	if err != nil || !dry.GetChanged() || r.maintained("m", "10.0.0.2") != nil {
		t.Fatalf("validate only: got %v, %v; want a preview of the change, and no maintenance", dry, err)
	}
	first, err := start("10.0.0.2", func(q *sentinelv1.StartMaintenanceRequest) { q.DurationMs = 60000 })
	if err != nil || !first.GetChanged() {
		t.Fatalf("got %v, %v; want a change", first, err)
	}
	p := r.maintained("m", "10.0.0.2")
	if p == nil || p.Actor == "" || p.Reason != "new memory" ||
		time.Until(time.UnixMilli(p.UntilMs)).Round(time.Minute) != time.Minute {
		t.Errorf("got %+v; want one with actor not empty, reason new memory", p)
	}
	result := first.GetMaster().GetInstances()[1].GetMaintenance()
	if result.GetReason() != "new memory" || result.GetActor() != p.Actor || result.GetUntil() == nil ||
		result.GetSince() == nil {
		t.Errorf("got maintenance %v, want reason, actor, begin and end", result)
	}
	if more, err := start("10.0.0.2", nil); err != nil || !more.GetChanged() ||
		r.maintained("m", "10.0.0.2").UntilMs != 0 {
		t.Errorf("without an end: got %v, %v; want a change to a maintenance that does not expire", more, err)
	}
	proposed := r.node.proposed()
	if again, err := start("10.0.0.2", nil); err != nil || again.GetChanged() || again.GetMaster() == nil ||
		r.node.proposed() != proposed {
		t.Errorf("again: got %v, %v; want the master, without a change or a proposal", again, err)
	}
	_, err = start("10.0.0.3", nil)
	wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_LAST_REPLICA)
	policy.down["10.0.0.3"] = true
	if _, err := start("10.0.0.3", nil); err != nil {
		t.Errorf("got error %v for a replica that could not be promoted, want none", err)
	}
	policy.down["10.0.0.3"] = false
	end := &sentinelv1.EndMaintenanceRequest{Instance: addr("10.0.0.3", 6379)}
	if done, err := r.admin.EndMaintenance(t.Context(), end); err != nil || !done.GetChanged() ||
		r.maintained("m", "10.0.0.3") != nil {
		t.Errorf("got %v, %v; want the maintenance of 10.0.0.3 to end", done, err)
	}
	if done, err := r.admin.EndMaintenance(t.Context(), end); err != nil || done.GetChanged() {
		t.Errorf("again: got %v, %v; want no change", done, err)
	}
	_, err = r.admin.EndMaintenance(t.Context(), &sentinelv1.EndMaintenanceRequest{Instance: addr("10.0.0.9", 6379)})
	wantError(t, err, codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_INSTANCE_NOT_FOUND)
	if _, err := start("10.0.0.3", func(q *sentinelv1.StartMaintenanceRequest) { q.Force = true }); err != nil {
		t.Errorf("forced: got %v; want no error", err)
	}
}

// TestConcurrentMaintenancesKeepTheLastReplica puts two replicas into maintenance mode
// concurrently, so that both checks see two replicas. The second request must be checked again. The
// same applies to two concurrent host drains.
func TestConcurrentMaintenancesKeepTheLastReplica(t *testing.T) {
	group := map[string][]string{"m": {"10.0.0.1", "10.0.0.2", "10.0.0.3"}}
	other := &raftlogv1.Command{
		Op: &raftlogv1.Command_Maintain{
			Maintain: &raftlogv1.Maintain{
				Instance: &raftlogv1.Address{Host: "10.0.0.3", Port: 6379}, Reason: "another's",
			},
		},
	}
	t.Run("maintenance requests", func(t *testing.T) {
		r, p := drainHarness(t, group)
		p.explained = func(n int32) {
			if n == 1 {
				r.node.MustCommit(t, other)
			}
		}
		q := &sentinelv1.StartMaintenanceRequest{Instance: addr("10.0.0.2", 6379), Reason: "new memory"}
		_, err := r.admin.StartMaintenance(t.Context(), q)
		wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_LAST_REPLICA)
		q.Force = true
		if _, err := r.admin.StartMaintenance(t.Context(), q); err != nil {
			t.Errorf("forced: got %v; want no error", err)
		}
	})
	t.Run("host drains", func(t *testing.T) {
		r, p := drainHarness(t, group)
		p.explained = func(n int32) {
			if n == 2 { // The drain itself requests the first explanation.
				r.node.MustCommit(t, other)
			}
		}
		got, err := r.drained(t, &sentinelv1.DrainHostRequest{Host: "10.0.0.2"})
		if err != nil || !slices.Equal(got, []string{"m 10.0.0.2: 10.0.0.2:6379..."}) {
			t.Errorf("got %q, %v; want one of the two replicas refused", got, err)
		}
	})
	t.Run("unrelated change is retried", func(t *testing.T) {
		r, p := drainHarness(t, group)
		p.explained = func(n int32) {
			if n < change.MaxAttempts {
				r.node.MustCommit(t, &raftlogv1.Command{
					Op: &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{Name: "m", Reason: fmt.Sprint(n)}},
				})
			}
		}
		q := &sentinelv1.StartMaintenanceRequest{Instance: addr("10.0.0.2", 6379), Reason: "new memory"}
		if resp, err := r.admin.StartMaintenance(t.Context(), q); err != nil || !resp.GetChanged() {
			t.Errorf("got %v, %v; want a change", resp, err)
		}
	})
}

// drained drains a host and returns a line for each instance, in order.
func (r *harness) drained(t *testing.T, q *sentinelv1.DrainHostRequest) ([]string, error) {
	t.Helper()
	stream, err := r.admin.DrainHost(t.Context(), q)
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for {
		result, err := stream.Recv()
		if err != nil {
			slices.Sort(out)
			if errors.Is(err, io.EOF) {
				err = nil
			}
			return out, err
		}
		line := fmt.Sprintf("%s %s", result.GetMaster(), result.GetInstance().GetHost())
		if f := result.GetSwitchover(); f != nil {
			line += " to " + f.GetTo().GetHost()
		}
		if result.GetInMaintenance() {
			line += " in maintenance"
		}
		if result.GetRefusal() != "" {
			line += ": " + strings.Fields(result.GetRefusal())[0] + "..."
		}
		if result.GetChanged() {
			line += " changed"
		}
		out = append(out, line)
	}
}

var drainGroups = map[string][]string{
	"away":  {"10.0.0.5", "10.0.0.6"},
	"here":  {"10.0.0.1", "10.0.0.2", "10.0.0.3"},
	"last":  {"10.0.0.2", "10.0.0.1"},
	"pair":  {"10.0.0.1", "10.0.0.2"},
	"there": {"10.0.0.2", "10.0.0.1", "10.0.0.3"},
}

func TestDrainHostMovesMastersAndStartsMaintenance(t *testing.T) {
	want := []string{
		"here 10.0.0.1 to 10.0.0.2 in maintenance changed",
		"last 10.0.0.1: 10.0.0.1:6378...",
		"pair 10.0.0.1 to 10.0.0.2: 10.0.0.1:6382... changed",
		"there 10.0.0.1 in maintenance changed",
	}
	r, policy := drainHarness(t, drainGroups)
	q := &sentinelv1.DrainHostRequest{Host: "10.0.0.1", Reason: "kernel", RequestId: "d1", ValidateOnly: true}
	proposed := r.node.proposed()
	got, err := r.drained(t, q)
	if err != nil || r.node.proposed() != proposed {
		t.Fatalf("a dry run proposed %d, %v; want no proposal", r.node.proposed()-proposed, err)
	}
	if dry := slices.Clone(want); !slices.Equal(got, dry) {
		t.Errorf("dry run:\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(dry, "\n"))
	}
	q.ValidateOnly = false
	policy.refuse <- errNoLeader // The drain waits if the leader is lost while it runs.
	policy.refuse <- errUnknown
	if got, err = r.drained(t, q); err != nil || !slices.Equal(got, want) {
		t.Errorf("%v\n%s\nwant\n%s", err, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	for m := range r.node.State().Masters() {
		if m.Address.Host == "10.0.0.1" {
			t.Errorf("the master of %s is on the drained host, want it elsewhere", m.Name)
		}
	}
	if m, _ := r.node.State().Master("here"); m.History[0].OperationID != "d1-here" ||
		m.History[0].Kind != raftfsm.KindPlanned {
		t.Errorf("got %+v; want a switchover with the operation ID d1-here", m.History[0])
	}
	if p := r.maintained("here", "10.0.0.1"); p == nil || p.Reason != "kernel" {
		t.Errorf("got %+v; want one with reason kernel", p)
	}
	orders := policy.orders.Load()
	got, err = r.drained(t, q)
	if err != nil || policy.orders.Load() != orders ||
		slices.ContainsFunc(got, func(l string) bool { return strings.HasSuffix(l, "changed") }) {
		t.Errorf("again: got %v, %v; want no change, and still %v switchovers", got, err, orders)
	}
	other := &sentinelv1.UndrainHostRequest{Host: "10.0.0.1", Reason: new("host shutdown")}
	if resp, err := r.admin.UndrainHost(t.Context(), other); err != nil || resp.GetChanged() ||
		r.maintained("here", "10.0.0.1") == nil {
		t.Errorf("undrained for another reason: got %v, %v; want no change, and 10.0.0.1 to stay in maintenance",
			resp, err)
	}
	un := &sentinelv1.UndrainHostRequest{Host: "10.0.0.1", Reason: new("kernel")}
	for _, changed := range []bool{true, false} {
		resp, err := r.admin.UndrainHost(t.Context(), un)
		if err != nil || resp.GetChanged() != changed || (len(resp.GetInstances()) == 2) != changed {
			t.Errorf(
				"undrain: got %v, %v; want both instances or none to be undrained (change: %t)",
				resp,
				err,
				changed,
			)
		}
	}
	if r.maintained("here", "10.0.0.1") != nil || r.maintained("there", "10.0.0.1") != nil {
		t.Error("an instance is still in maintenance after the undrain")
	}
}

// A drain may extend an existing maintenance, but never shortens it or changes its reason.
func TestDrainKeepsAnExistingMaintenance(t *testing.T) {
	hour := time.Hour.Milliseconds()
	now := time.Now().UnixMilli()
	for _, c := range []struct {
		name            string
		until, duration int64
		unchanged       bool
	}{
		{"open-ended", 0, hour, true},
		{"later", now + 2*hour, hour, true},
		{"sooner", now + hour/2, hour, false},
		{"timed, drain without a time limit", now + 2*hour, 0, false},
		{"both open-ended", 0, 0, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, _ := drainHarness(t, map[string][]string{"m": {"10.0.0.2", "10.0.0.1", "10.0.0.3"}})
			r.node.MustCommit(
				t,
				&raftlogv1.Command{
					Header: &raftlogv1.Header{Actor: "bob"},
					Op: &raftlogv1.Command_Maintain{Maintain: &raftlogv1.Maintain{
						Instance: &raftlogv1.Address{
							Host: "10.0.0.1",
							Port: 6379,
						},
						Reason:  "new memory",
						UntilMs: c.until,
					}},
				},
			)
			was := *r.maintained("m", "10.0.0.1")
			want := "m 10.0.0.1 in maintenance"
			if !c.unchanged {
				want += " changed"
			}
			got, err := r.drained(t,
				&sentinelv1.DrainHostRequest{Host: "10.0.0.1", Reason: "kernel", DurationMs: c.duration})
			if err != nil || !slices.Equal(got, []string{want}) {
				t.Errorf("%q, %v; want %q", got, err, want)
			}
			undrain := &sentinelv1.UndrainHostRequest{Host: "10.0.0.1", Reason: new("kernel")}
			if _, err := r.admin.UndrainHost(t.Context(), undrain); err != nil {
				t.Fatal(err)
			}
			p := r.maintained("m", "10.0.0.1")
			if p == nil || p.Reason != was.Reason || (*p == was) != c.unchanged {
				t.Fatalf("got maintenance %+v, was %+v; want the same reason, unchanged: %v", p, was, c.unchanged)
			}
			if p.UntilMs != 0 && (c.duration == 0 || p.UntilMs < now+c.duration) {
				t.Errorf("got maintenance %+v; want it to last at least as long as the drain", p)
			}
		})
	}
}

func TestDrainHostTriesOtherReplicasAndReportsRefusals(t *testing.T) {
	for _, c := range []struct {
		name   string
		groups map[string][]string
		do     func(r *harness, p *acceptingPolicy)
		want   []string
	}{
		{
			"rolled back",
			map[string][]string{"m": {"10.0.0.1", "10.0.0.2", "10.0.0.3"}},
			func(_ *harness, p *acceptingPolicy) { p.rollBack = true },
			[]string{"m 10.0.0.1 to 10.0.0.2: the... changed"},
		},
		{
			"refused",
			map[string][]string{"m": {"10.0.0.1", "10.0.0.2", "10.0.0.3"}},
			func(_ *harness, p *acceptingPolicy) {
				p.refuse <- raftfsm.Refusal{Code: raftfsm.InProgress, Detail: "another one"}
			},
			[]string{"m 10.0.0.1: another..."},
		},
		{
			"the best replica is saving",
			map[string][]string{"m": {"10.0.0.1", "10.0.0.2", "10.0.0.3"}},
			func(_ *harness, p *acceptingPolicy) {
				p.refuse <- raftfsm.Refusal{Code: raftfsm.BadCandidate, Detail: "10.0.0.2 saves"}
			},
			[]string{"m 10.0.0.1 to 10.0.0.3 in maintenance changed"},
		},
		{
			"all replicas are saving",
			map[string][]string{"m": {"10.0.0.1", "10.0.0.2", "10.0.0.3"}},
			func(_ *harness, p *acceptingPolicy) {
				p.refuse <- raftfsm.Refusal{Code: raftfsm.BadCandidate, Detail: "best saves"}
				p.refuse <- raftfsm.Refusal{Code: raftfsm.BadCandidate, Detail: "next saves"}
			},
			[]string{"m 10.0.0.1: best..."},
		},
		// The host's name resolves to two instances of m, the best replica among them.
		{
			"host-1.example",
			map[string][]string{"m": {"10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4"}},
			func(r *harness, _ *acceptingPolicy) {
				r.server.admin.hostDrains.LookupHost = func(context.Context, string) ([]string, error) {
					return []string{"10.0.0.1", "::ffff:10.0.0.2"}, nil
				}
			},
			[]string{"m 10.0.0.1 to 10.0.0.3 in maintenance changed", "m 10.0.0.2 in maintenance changed"},
		},
		{"no replica on another host", map[string][]string{"m": {"10.0.0.1"}}, nil, []string{"m 10.0.0.1: no..."}},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, p := drainHarness(t, c.groups)
			host := "10.0.0.1"
			if strings.Contains(c.name, ".") {
				host = c.name
			}
			if c.do != nil {
				c.do(r, p)
			}
			got, err := r.drained(t, &sentinelv1.DrainHostRequest{Host: host})
			if err != nil || !slices.Equal(got, c.want) {
				t.Errorf("%q, %v; want %q", got, err, c.want)
			}
		})
	}
	r, _ := drainHarness(t, drainGroups)
	for _, c := range []struct {
		q      *sentinelv1.DrainHostRequest
		code   codes.Code
		reason sentinelv1.ErrorReason
	}{
		{
			&sentinelv1.DrainHostRequest{Host: "10.9.9.9"}, codes.NotFound,
			sentinelv1.ErrorReason_ERROR_REASON_INSTANCE_NOT_FOUND,
		},
		{
			&sentinelv1.DrainHostRequest{Host: ""}, codes.InvalidArgument,
			sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT,
		},
		{
			&sentinelv1.DrainHostRequest{Host: "10.0.0.1:6379"}, codes.InvalidArgument,
			sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT,
		},
		{
			&sentinelv1.DrainHostRequest{Host: "10.0.0.1", RequestId: strings.Repeat("x", 65)}, codes.InvalidArgument,
			sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT,
		},
		{
			&sentinelv1.DrainHostRequest{Host: "10.0.0.1", MaxWaitMs: 1}, codes.InvalidArgument,
			sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT,
		},
	} {
		_, err := r.drained(t, c.q)
		wantError(t, err, c.code, c.reason)
	}
	_, err := r.admin.UndrainHost(t.Context(), &sentinelv1.UndrainHostRequest{Host: "10.9.9.9"})
	wantError(t, err, codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_INSTANCE_NOT_FOUND)
	if a, b := drain.OperationID("r", strings.Repeat("n", 128)), drain.OperationID("r",
		strings.Repeat("n", 127)+"m"); a == b || len(a) > 128 {
		t.Errorf("got %q and %q; want at most 128 bytes each", a, b)
	}
}
