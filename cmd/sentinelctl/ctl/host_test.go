package ctl

import (
	"context"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// drainingNode is a node with instances in maintenance and hosts that can be drained.
type drainingNode struct {
	*cluster
	drained []*sentinelv1.DrainHostResponse
	// lose is the number of instances after which the first drain loses its node.
	lose          int
	drainRequests []*sentinelv1.DrainHostRequest
}

func newDrainingNode() *drainingNode {
	c := sample()
	c.masters[0].Instances[1].Maintenance = &sentinelv1.Pause{
		Actor: "ada", Reason: "new memory", Since: at(0), Until: at(60000),
	}
	return &drainingNode{cluster: c, lose: -1, drained: []*sentinelv1.DrainHostResponse{
		{
			ClusterId: "c1", Revision: 50, Changed: true, Master: "cache", Instance: addr("10.0.0.1", 6379),
			InMaintenance: true,
			Switchover:    &sentinelv1.Failover{Epoch: 4, Switched: true, To: addr("10.0.0.2", 6379)},
		},
		{
			ClusterId: "c1", Revision: 51, Master: "queue", Instance: addr("10.0.0.1", 6380),
			Refusal: "it is the last\nreplica",
		},
	}}
}

func (y *drainingNode) StartMaintenance(
	ctx context.Context,
	q *sentinelv1.StartMaintenanceRequest,
) (*sentinelv1.StartMaintenanceResponse, error) {
	return &sentinelv1.StartMaintenanceResponse{
		ClusterId: "c1", Revision: 43, Changed: y.changed, Master: y.masters[0],
	}, y.note(ctx, q, 0)
}

func (y *drainingNode) EndMaintenance(
	ctx context.Context,
	q *sentinelv1.EndMaintenanceRequest,
) (*sentinelv1.EndMaintenanceResponse, error) {
	return &sentinelv1.EndMaintenanceResponse{ClusterId: "c1", Revision: 43, Changed: y.changed}, y.note(ctx, q, 0)
}

func (y *drainingNode) DrainHost(q *sentinelv1.DrainHostRequest, stream sentinelv1.AdminService_DrainHostServer) error {
	if err := y.note(stream.Context(), q, 0); err != nil {
		return err
	}
	y.drainRequests = append(y.drainRequests, q)
	for i, d := range y.drained {
		if i == y.lose && len(y.drainRequests) == 1 {
			return status.Error(codes.Unavailable, "this node is stopping")
		}
		if err := stream.Send(d); err != nil {
			return err
		}
	}
	return nil
}

func (y *drainingNode) UndrainHost(
	ctx context.Context,
	q *sentinelv1.UndrainHostRequest,
) (*sentinelv1.UndrainHostResponse, error) {
	resp := &sentinelv1.UndrainHostResponse{ClusterId: "c1", Revision: 43, Changed: y.changed}
	if y.changed {
		resp.Instances = []*sentinelv1.Address{addr("10.0.0.2", 6379)}
	}
	return resp, y.note(ctx, q, 0)
}

func TestMaintenanceCommandsSendRequestsAndReportOutcomes(t *testing.T) {
	for _, c := range []struct {
		args  []string
		done  string
		same  string
		asked proto.Message
	}{
		{
			[]string{"maintenance", "start", "10.0.0.2:6379", "--for", "60s", "--reason", "new memory", "--force"},
			"10.0.0.2:6379 is in maintenance mode until 2026-11-22T12:01:00.000Z\n",
			"10.0.0.2:6379 is already in maintenance mode; nothing was changed\n",
			&sentinelv1.StartMaintenanceRequest{
				Instance: addr("10.0.0.2", 6379), DurationMs: 60000, Reason: "new memory", Force: true,
			},
		},
		{
			[]string{"maintenance", "end", "10.0.0.2:6379"},
			"10.0.0.2:6379 is no longer in maintenance mode\n",
			"10.0.0.2:6379 is not in maintenance mode; nothing was changed\n",
			&sentinelv1.EndMaintenanceRequest{Instance: addr("10.0.0.2", 6379)},
		},
		{
			[]string{"host", "undrain", "10.0.0.2", "--wait"},
			"10.0.0.2 is undrained: 10.0.0.2:6379\n",
			"no instance on 10.0.0.2 is in maintenance mode; nothing was changed\n",
			&sentinelv1.UndrainHostRequest{Host: "10.0.0.2"},
		},
		{
			[]string{"host", "undrain", "10.0.0.2", "--reason", "host shutdown"},
			"10.0.0.2 is undrained: 10.0.0.2:6379\n",
			"no instance on 10.0.0.2 is in maintenance mode with that reason; nothing was changed\n",
			&sentinelv1.UndrainHostRequest{Host: "10.0.0.2", Reason: new("host shutdown")},
		},
	} {
		y := newDrainingNode()
		endpoint := serveNode(t, y)
		for _, changed := range []bool{true, false} {
			y.changed = changed
			r := ctl(t.Context(), t, endpoint, nil, c.args...)
			if want := map[bool]string{true: c.done, false: c.same}[changed]; r.status != exit.OK || r.stdout != want {
				t.Errorf("%v: exit %d, %q %q, want %q", c.args, r.status, r.stdout, r.stderr, want)
			}
		}
		if !slices.ContainsFunc(y.asked, func(q proto.Message) bool { return proto.Equal(q, c.asked) }) {
			t.Errorf("%v sent the requests %v; want %v among them", c.args, y.asked, c.asked)
		}
		y.fail = refusal(t, codes.FailedPrecondition, "it is the last replica")
		if r := ctl(t.Context(), t, endpoint, nil, c.args...); r.status != exit.Refused ||
			!strings.Contains(r.stderr, "last replica") {
			t.Errorf("%v: got exit %d, %q; want exit %d and output that contains %q",
				c.args, r.status, r.stderr, exit.Refused, "last replica")
		}
	}
	for _, args := range [][]string{
		{"maintenance"},
		{"maintenance", "start"},
		{"maintenance", "start", "10.0.0.2"},
		{"maintenance", "start", "a:1", "--for", "-1s"},
		{"maintenance", "end", "a:0"},
		{"host"},
		{"host", "drain"},
		{"host", "drain", "a", "--for", "1us"},
		{"host", "undrain", "a", "--max-wait", "0s"},
	} {
		if r := ctl(t.Context(), t, "127.0.0.1:1", nil, args...); r.status != exit.Usage {
			t.Errorf("%v: got exit %d, %q; want %d", args, r.status, r.stderr, exit.Usage)
		}
	}
}

func TestUndrainWaitTimesOutIfAReplicaIsDisconnected(t *testing.T) {
	y := newDrainingNode()
	y.masters[0].Instances[1].Observation.LinkUp = false
	r := ctl(t.Context(), t, serveNode(t, y), nil, "host", "undrain", "10.0.0.2", "--wait", "--max-wait", "1ms")
	if want := "still not replicating from the master after 1ms: 10.0.0.2:6379"; r.status != exit.CheckFailed ||
		!strings.Contains(r.stderr, want) {
		t.Errorf(
			"got exit %d, %q; want exit %d and output that contains %q",
			r.status,
			r.stderr,
			exit.CheckFailed,
			want,
		)
	}
}

func TestHostDrainSucceedsOnlyIfAllInstancesAreDrained(t *testing.T) {
	y := newDrainingNode()
	endpoint := serveNode(t, y)
	r := ctl(t.Context(), t, endpoint, nil, "host", "drain", "10.0.0.1", "--for", "1h", "--reason", "kernel")
	if r.status != exit.Refused || !strings.Contains(r.stderr, "1 of 2 instances on 10.0.0.1 could not be drained") {
		t.Errorf("got exit %d, %q; want exit %d and output that contains %q",
			r.status, r.stderr, exit.Refused, "1 of 2 instances on 10.0.0.1 could not be drained")
	}
	golden(t, "host-drain", r.stdout)
	q := y.drainRequests[0]
	if q.GetRequestId() == "" || q.GetDurationMs() != 3600000 || q.GetReason() != "kernel" ||
		q.GetValidateOnly() {
		t.Errorf("asked %v; want an hour of maintenance with the reason kernel and a request ID", q)
	}
	r = ctl(t.Context(), t, endpoint, nil, "host", "drain", "10.0.0.1", "--dry-run", "-o", "json")
	id := y.drainRequests[1]
	if r.status != exit.Refused || !id.GetValidateOnly() {
		t.Errorf("got exit %d, asked %v; want %d", r.status, id, exit.Refused)
	}
	golden(t, "host-drain.json", strings.ReplaceAll(r.stdout, id.GetRequestId(), "ID"))
	y.drained = y.drained[:1]
	if r = ctl(t.Context(), t, endpoint, nil, "host", "drain", "10.0.0.1"); r.status != exit.OK {
		t.Errorf("got exit %d, %q; want %d", r.status, r.stderr, exit.OK)
	}
	y.fail = refusal(t, codes.NotFound, "no instance there")
	if r = ctl(t.Context(), t, endpoint, nil, "host", "drain", "10.0.0.1"); r.status != exit.Refused || r.stdout != "" {
		t.Errorf("got exit %d, %q; want %d, %q", r.status, r.stdout, exit.Refused, "")
	}
}

// If the node is lost after one instance, the drain continues with the same ID, and each instance
// is printed once.
func TestHostDrainContinuesAfterLosingItsNode(t *testing.T) {
	y := newDrainingNode()
	y.lose = 1
	y.drained[1].Refusal, y.drained[1].InMaintenance = "", true
	r := ctl(t.Context(), t, serveNode(t, y), nil, "host", "drain", "10.0.0.1")
	if r.status != exit.OK || len(y.drainRequests) != 2 || strings.Count(r.stdout, "10.0.0.1:6379") != 1 ||
		strings.Count(r.stdout, "10.0.0.1:6380") != 1 {
		t.Errorf("got %+v after %d drains; want success after 2", r, len(y.drainRequests))
	}
	a, b := y.drainRequests[0], y.drainRequests[1]
	if a.GetRequestId() != b.GetRequestId() {
		t.Errorf("got ids %q and %q, want the same", a.GetRequestId(), b.GetRequestId())
	}
}

func TestMaintenanceIsShown(t *testing.T) {
	endpoint := serveNode(t, newDrainingNode())
	for _, command := range []string{"replicas", "master"} {
		r := ctl(t.Context(), t, endpoint, nil, command, "cache")
		if r.status != exit.OK {
			t.Errorf("got exit %d, %q; want %d", r.status, r.stderr, exit.OK)
		}
		golden(t, "maintenance-"+command, r.stdout)
	}
	for _, args := range [][]string{{"__complete", "maintenance", "end", ""}, {"__complete", "host", "drain", ""}} {
		r := ctl(t.Context(), t, endpoint, nil, args...)
		if want := map[string]string{
			"end": "10.0.0.2:6379\n", "drain": "10.0.0.1\n",
		}[args[2]]; !strings.Contains(r.stdout, want) {
			t.Errorf("%v: got %q; want it to contain %q", args, r.stdout, want)
		}
	}
}
