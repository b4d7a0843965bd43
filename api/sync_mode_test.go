package api

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api/preflight"
	"github.com/raftsentinel/raftsentinel/detector"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func redisAt(host string) raftfsm.Addr { return raftfsm.Addr{Host: host, Port: 6379} }

// syncRefusalCase is a situation in which set and monitor must give the same result.
type syncRefusalCase struct {
	name, mode string
	// priorities has the replica-priority of each replica.
	priorities []int
	// firstHost, if set, is the host that the first replica announces.
	firstHost string
	proxy     *sentinelv1.StandaloneProxy
	oldWatch  bool
	// want is part of the refusal, or "" if the request is accepted.
	want string
}

// start returns a harness whose instances and proxies are as c describes, and the replicas.
func (c syncRefusalCase) start(t *testing.T) (r *harness, replicas []string) {
	master := &detector.Info{Role: raftfsm.RoleMaster}
	inspector, fleet := fakeInspector{"10.0.0.1:6379": {Info: master}}, fakeFleet{}
	replicas = []string{cmp.Or(c.firstHost, "10.0.0.2"), "10.0.0.3"}[:len(c.priorities)]
	for i, host := range replicas {
		at, info := redisAt(host), &detector.Info{Role: raftfsm.RoleReplica, Priority: c.priorities[i]}
		master.Replicas = append(master.Replicas, detector.ReplicaLine{Addr: at})
		inspector[at.String()], fleet[at.String()] = preflight.Inspection{Info: info}, Observation{Info: info}
	}
	r = newHarness(t, func(o *Options) { o.Inspector, o.Fleet = inspector, fleet })
	if c.proxy != nil {
		reportProxy(t, r.server.admin.standalone, 1, c.proxy)
	}
	if c.oldWatch {
		t.Cleanup(r.server.admin.standalone.trackWatch(callFrom(t, 2, "grpc-go/1.70.0"),
			&sentinelv1.WatchMastersRequest{Names: []string{"m"}}))
	}
	return r, replicas
}

// check checks the result of a request, which force turns from a refusal into a warning.
func (c syncRefusalCase) check(t *testing.T, request string, force bool, warnings []string, err error) {
	t.Helper()
	got, wantCode := strings.Join(warnings, "\n"), codes.OK
	if c.want != "" && !force {
		got, wantCode = status.Convert(err).Message(), codes.FailedPrecondition
	}
	if status.Code(err) != wantCode || !strings.Contains(got, c.want) || c.want == "" && got != "" {
		t.Errorf("%s, force %v: got %v, %q; want %v with %q", request, force, err, warnings, wantCode, c.want)
	}
}

func TestSyncModeRequiresSuitableReplicasAndProxies(t *testing.T) {
	for _, c := range []syncRefusalCase{
		{name: "on without a replica", mode: "on"},
		{name: "strict with two replicas", mode: "strict", priorities: []int{100, 100}},
		{name: "strict with one replica", mode: "strict", priorities: []int{100}, want: "master m has 1"},
		{name: "strict with priority 0", mode: "strict", priorities: []int{100, 0}, want: "master m has 1"},
		{
			name: "strict with a wildcard address", mode: "strict", priorities: []int{100, 100}, firstHost: "0.0.0.0",
			want: "master m has 1",
		},
		{name: "credentials", mode: "on", proxy: &sentinelv1.StandaloneProxy{Master: "m", HasCredentials: true}},
		{name: "no credentials", mode: "on", proxy: &sentinelv1.StandaloneProxy{Master: "m"}, want: "has no Redis"},
		{name: "proxy of another master", mode: "on", proxy: &sentinelv1.StandaloneProxy{Master: "other"}},
		{name: "old proxy", mode: "on", oldWatch: true, want: "10.0.0.9:2 watches master m"},
		{name: "old proxy with off", mode: "off", oldWatch: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, replicas := c.start(t)
			options := &sentinelv1.MasterOptions{Quorum: new(int32(2)), SyncReplication: &c.mode}
			for _, force := range []bool{false, true} {
				out, err := r.admin.MonitorMaster(t.Context(), &sentinelv1.MonitorMasterRequest{
					Name: "m", Address: addr("10.0.0.1", 6379), Options: options, Force: force, ValidateOnly: true,
				})
				c.check(t, "monitor", force, out.GetWarnings(), err)
			}
			r.monitor(t, "m", "10.0.0.1")
			for _, host := range replicas {
				r.replica(t, host)
			}
			for _, force := range []bool{false, true} {
				out, err := r.admin.UpdateMaster(t.Context(), &sentinelv1.UpdateMasterRequest{
					Name: "m", Options: options, Force: force, ValidateOnly: true,
				})
				c.check(t, "set", force, out.GetWarnings(), err)
			}
		})
	}
}

func TestEnablingSyncModeWithoutAReplicaReportsPending(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := drainHarness(t, map[string][]string{"m": {"10.0.0.1"}})
		_, err := r.admin.UpdateMaster(t.Context(), &sentinelv1.UpdateMasterRequest{
			Name: "m", Options: &sentinelv1.MasterOptions{SyncReplication: new("on")},
		})
		wantError(t, err, codes.DeadlineExceeded, sentinelv1.ErrorReason_ERROR_REASON_SYNC_PENDING)
		if r.node.Master(t, "m").Sync == nil {
			t.Error("the option is not set")
		}
	})
}

// syncHarness monitors m at 10.0.0.1 with the replicas 10.0.0.2 and 10.0.0.3 in synchronous mode. Only
// the members of its in-sync set are promotable.
func syncHarness(t *testing.T, mode string, members ...string) (*harness, *acceptingPolicy) {
	t.Helper()
	r, policy := drainHarness(t, map[string][]string{"m": {"10.0.0.1", "10.0.0.2", "10.0.0.3"}})
	r.reached(t, "run1")
	r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_Set{Set: &raftlogv1.Set{
		Name: "m", Options: []*raftlogv1.OptionValue{{Name: raftfsm.SyncOption, Value: mode}},
	}}})
	r.setMembers(t, members...)
	return r, policy
}

// setMembers makes the replicas on the given hosts the members of the in-sync set of m.
func (r *harness) setMembers(t *testing.T, hosts ...string) {
	t.Helper()
	for _, joining := range []bool{true, false} {
		m := r.node.Master(t, "m")
		set := &raftlogv1.SyncSet{
			Master: "m", Generation: m.Generation, Version: m.Sync.Version, MasterRunId: m.InstanceRef(m.Address).RunID,
		}
		for _, host := range hosts {
			in, _ := m.Instance(redisAt(host))
			set.Replicas = append(set.Replicas, raftfsm.SyncReplica{
				Addr: in.Addr, Listed: in.Addr, RunID: in.RunID, Joining: joining && !m.Sync.HasMember(in.Addr),
			}.Proto())
		}
		r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_SyncSet{SyncSet: set}})
	}
}

func TestStrictModeRefusesToForgetTheLastInSyncReplica(t *testing.T) {
	forget := func(ctx context.Context, r *harness, host string) error {
		_, err := r.admin.ForgetReplica(ctx, &sentinelv1.ForgetReplicaRequest{Address: addr(host, 6379)})
		return err
	}
	for name, allow := range map[string]func(*testing.T, *harness){
		"another member has joined": func(t *testing.T, r *harness) {
			r.replica(t, "10.0.0.4")
			r.setMembers(t, "10.0.0.3", "10.0.0.4")
		},
		"the master has restarted": func(t *testing.T, r *harness) { r.reached(t, "run2") },
		"a probe has seen a restart": func(_ *testing.T, r *harness) {
			r.server.admin.reader.fleet = fakeFleet{"10.0.0.1:6379": {Info: &detector.Info{RunID: "run2"}}}
		},
		"the master is down": func(t *testing.T, r *harness) {
			r.report(t, "a-1", raftfsm.CauseTimeout)
			r.report(t, "b-1", raftfsm.CauseTimeout)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, _ := syncHarness(t, "strict", "10.0.0.2", "10.0.0.3")
			if err := forget(t.Context(), r, "10.0.0.2"); err != nil {
				t.Fatal(err)
			}
			wantError(t, forget(t.Context(), r, "10.0.0.3"), codes.FailedPrecondition,
				sentinelv1.ErrorReason_ERROR_REASON_LAST_REPLICA)
			allow(t, r)
			if err := forget(t.Context(), r, "10.0.0.3"); err != nil {
				t.Error(err)
			}
		})
	}
	r, _ := syncHarness(t, "on", "10.0.0.2")
	if err := forget(t.Context(), r, "10.0.0.2"); err != nil {
		t.Errorf("with on: %v", err)
	}
}

func TestDrainWaitsForReplicasToJoinTheInSyncSet(t *testing.T) {
	const master, second, third = "10.0.0.1", "10.0.0.2", "10.0.0.3"
	const moved = "m 10.0.0.1 to 10.0.0.2"
	one, both := []string{second}, []string{second, third}
	for _, tt := range []struct {
		name, mode, host string
		// joined replaces members after the drain has checked the group twice.
		members, joined []string
		want            string
	}{
		{"a replica joins", "strict", second, one, both, "m 10.0.0.2 in maintenance changed"},
		{"no replica joins", "strict", second, one, nil, "m 10.0.0.2: 10.0.0.2:6379..."},
		{"a switchover needs two", "strict", master, one, both, moved + " in maintenance changed"},
		{"no member after the switchover", "strict", master, one, nil, moved + ": no... changed"},
		{"no member", "strict", second, nil, nil, "m 10.0.0.2: no..."},
		{"no member with on", "on", second, nil, nil, "m 10.0.0.2 in maintenance changed"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, policy := syncHarness(t, tt.mode, tt.members...)
				policy.explained = func(n int32) {
					if n == 2 && tt.joined != nil {
						r.setMembers(t, tt.joined...)
					}
				}
				got, err := r.drained(t, &sentinelv1.DrainHostRequest{Host: tt.host})
				if err != nil || !slices.Equal(got, []string{tt.want}) {
					t.Errorf("got %q, %v; want %q", got, err, tt.want)
				}
			})
		})
	}
}
