package api

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/proxy"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// fileProxies simulates a node that has one proxy in its configuration file, and whose port 5000 is
// in use.
type fileProxies struct{}

func (fileProxies) Status() []proxy.Status {
	return []proxy.Status{{Name: "m", Port: 6000, To: proxy.Master, Open: 3}}
}

func (fileProxies) IsFromFile(p raftfsm.Proxy) bool { return p.Port == 6000 }

func (fileProxies) CheckPort(_ context.Context, p raftfsm.Proxy) error {
	if p.Port == 5000 {
		return errors.New("port 5000 is in use")
	}
	return nil
}

func TestAddRemoveAndListProxies(t *testing.T) {
	r := newHarness(t, func(o *Options) { o.Proxies = fileProxies{} })
	r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_Monitor{Monitor: &raftlogv1.Monitor{
		Name: "m", Address: &raftlogv1.Address{Host: "10.0.0.1", Port: 6379},
		Options: []*raftlogv1.OptionValue{{Name: "quorum", Value: "1"}},
	}}})
	for _, tt := range []struct {
		name, host string
		port       uint32
		validate   bool
		code       codes.Code
		wantText   string
		changed    bool
	}{
		{name: "m", port: 5000, code: codes.FailedPrecondition, wantText: "port 5000 is in use; nothing was changed"},
		{name: "x", port: 5001, code: codes.NotFound, wantText: "x"},
		{name: "m", port: 5001, host: "a b", code: codes.InvalidArgument, wantText: "a b"},
		{name: "m", port: 5001, validate: true, changed: true},
		{name: "m", port: 5001, changed: true},
		{name: "m", port: 5001},
	} {
		out, err := r.server.admin.AddProxy(t.Context(), &sentinelv1.AddProxyRequest{
			Proxy: &sentinelv1.Proxy{Name: tt.name, Host: tt.host, Port: tt.port}, ValidateOnly: tt.validate,
		})
		if status.Code(err) != tt.code || !strings.Contains(status.Convert(err).Message(), tt.wantText) ||
			out.GetChanged() != tt.changed {
			t.Errorf("%+v: got %v, %v", tt, out, err)
		}
	}
	if got, want := r.node.State().Proxies(), []raftfsm.Proxy{
		{Name: "m", Port: 5001, To: "master"},
	}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if _, err := r.server.admin.AddProxy(t.Context(),
		&sentinelv1.AddProxyRequest{Proxy: &sentinelv1.Proxy{Name: "m", Host: "10.0.0.1", Port: 5002}}); err != nil {
		t.Fatal(err)
	}
	for port, want := range map[uint32]string{
		6000: "remove the line proxy m 6000 master from its configuration file", 7000: "", 5001: "",
		5002: "To remove it, specify 10.0.0.1:5002",
	} {
		out, err := r.server.admin.RemoveProxy(t.Context(), &sentinelv1.RemoveProxyRequest{Port: port})
		got := strings.Join(out.GetWarnings(), " ") + status.Convert(err).Message()
		if !strings.Contains(got, want) || want == "" && strings.Contains(got, "remove") ||
			out.GetChanged() != (port == 5001) {
			t.Errorf("port %d: got %v, %v; want %q", port, out, err, want)
		}
	}
	all, err := r.server.admin.ListProxies(t.Context(), &sentinelv1.ListProxiesRequest{})
	if err != nil || len(all.GetProxies()) != 1 || !all.GetProxies()[0].GetFromFile() ||
		all.GetProxies()[0].GetConnections() != 3 {
		t.Errorf("got %v, %v; want the proxy of the file with 3 clients", all, err)
	}
}
