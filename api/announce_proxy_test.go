package api

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func TestAnnounceProxyNeedsAProxy(t *testing.T) {
	r := newHarness(t, func(o *Options) { o.Proxies = fileProxies{} })
	admin := r.server.admin
	monitor := func(name, host, announce string) string {
		t.Helper()
		out, err := admin.MonitorMaster(t.Context(), &sentinelv1.MonitorMasterRequest{
			Name: name, Address: &sentinelv1.Address{Host: host, Port: 6379},
			Options: &sentinelv1.MasterOptions{Quorum: new(int32(1)), AnnounceProxy: &announce},
		})
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(out.GetWarnings(), "\n")
	}
	if got := monitor("new", "10.0.0.3", "yes"); !strings.Contains(got, "sentinelctl proxy add new 6400") {
		t.Errorf("a new master without a proxy: got the warnings %q", got)
	}
	monitor("m", "10.0.0.1", "no") // The configuration file has a proxy for m.
	monitor("bare", "10.0.0.2", "no")
	for _, tt := range []struct {
		name, value string
		force       bool
		want        codes.Code
	}{
		{name: "m", value: "yes"},
		{name: "bare", value: "lb.example:6379"},
		{name: "bare", value: "yes", want: codes.FailedPrecondition},
		{name: "bare", value: "yes", force: true},
	} {
		_, err := admin.UpdateMaster(t.Context(), &sentinelv1.UpdateMasterRequest{
			Name: tt.name, Options: &sentinelv1.MasterOptions{AnnounceProxy: &tt.value}, Force: tt.force,
		})
		if status.Code(err) != tt.want {
			t.Errorf("%+v: got %v", tt, err)
		}
	}

	add := &sentinelv1.AddProxyRequest{Proxy: &sentinelv1.Proxy{Name: "bare", Port: 6400}}
	if _, err := admin.AddProxy(t.Context(), add); err != nil {
		t.Fatal(err)
	}
	out, err := admin.RemoveProxy(t.Context(), &sentinelv1.RemoveProxyRequest{Port: 6400})
	if err != nil || !strings.Contains(strings.Join(out.GetWarnings(), "\n"), "set bare announce-proxy=no") {
		t.Errorf("removing the last proxy: got %v, %v; want a warning", out, err)
	}
}
