package api

import (
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/internal/acl"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// callFrom returns the context of a call from a port of 10.0.0.9, with a user agent.
func callFrom(t *testing.T, port int, agent string) context.Context {
	ctx := peer.NewContext(t.Context(), &peer.Peer{Addr: &net.TCPAddr{IP: net.IPv4(10, 0, 0, 9), Port: port}})
	return metadata.NewIncomingContext(ctx, metadata.Pairs("user-agent", agent))
}

// reportProxy sends the report of a standalone proxy from a port.
func reportProxy(t *testing.T, all *standaloneProxies, port int, p *sentinelv1.StandaloneProxy) {
	t.Helper()
	request := &sentinelv1.ReportProxyRequest{Proxies: []*sentinelv1.StandaloneProxy{p}}
	all.record(callFrom(t, port, ""), request, raftfsm.New(), acl.NoSecrets)
}

func TestNewMastersAreProtectedAndExposuresAreReported(t *testing.T) {
	r := newHarness(t)
	r.monitor(t, "m", "10.0.0.1")
	stream, err := r.app.WatchMasters(t.Context(), &sentinelv1.WatchMastersRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if first, err := stream.Recv(); !first.GetProtectedMode() {
		t.Errorf("got %v, %v; want protected mode", first, err)
	}
	_, err = r.app.ReportProxy(t.Context(), &sentinelv1.ReportProxyRequest{
		Proxies:  []*sentinelv1.StandaloneProxy{{Master: "m"}},
		Exposing: []*sentinelv1.StandaloneProxy{{Master: "m", Exposes: "r:1"}, {Master: "other", Exposes: "r:2"}},
	})
	got := r.server.FaultyProxies([]*raftfsm.Master{r.node.Master(t, "m")})
	if err != nil || len(got) != 1 || got[0].GetExposes() != "r:1" {
		t.Errorf("got %v, %v; want the proxy that exposes r:1", got, err)
	}
}

func TestProxyReportsAreSanitized(t *testing.T) {
	all := newStandaloneProxies()
	reportProxy(t, all, 1, &sentinelv1.StandaloneProxy{
		Name: "a\nb", Master: "m", Address: "elsewhere", Unidentified: true, HasCredentials: true,
		SyncError: strings.Repeat("x", 2*maxReportedText),
	})
	want := &sentinelv1.StandaloneProxy{
		Name: "a b", Master: "m", Address: "10.0.0.9:1", HasCredentials: true,
		SyncError: strings.Repeat("x", maxReportedText),
	}
	if got := all.list(); len(got) != 1 || !proto.Equal(got[0], want) {
		t.Errorf("got %v; want %v", got, want)
	}
}

func TestProxyReportsAreLimitedAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newStandaloneProxies()
		for port := range maxProxyReports + 1 {
			reportProxy(t, all, port+1, &sentinelv1.StandaloneProxy{Name: "first"})
		}
		time.Sleep(proxyReportLifetime)
		reportProxy(t, all, 1, &sentinelv1.StandaloneProxy{Name: "renewed"})
		if got := len(all.list()); got != maxProxyReports {
			t.Errorf("got %d proxies; want %d", got, maxProxyReports)
		}
		time.Sleep(time.Millisecond)
		if got := all.list(); len(got) != 1 || got[0].GetName() != "renewed" {
			t.Errorf("got %d proxies; want only the one that has reported again", len(got))
		}
	})
}

func TestWatchesOfOldSDKsAreListed(t *testing.T) {
	all := newStandaloneProxies()
	defer all.trackWatch(callFrom(t, 1, "sentineld/0.14.0 grpc-go/1.70.0"),
		&sentinelv1.WatchMastersRequest{Names: []string{"m"}})()
	done := all.trackWatch(callFrom(t, 2, "grpc-go/1.70.0"), &sentinelv1.WatchMastersRequest{Names: []string{"m"}})
	want := &sentinelv1.StandaloneProxy{Address: "10.0.0.9:2", Master: "m", Unidentified: true}
	if got := all.list(); len(got) != 1 || !proto.Equal(got[0], want) {
		t.Errorf("got %v; want %v", got, want)
	}
	done()
	if got := all.list(); len(got) != 0 {
		t.Errorf("got %v after the watch has closed; want none", got)
	}
}
