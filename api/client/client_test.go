package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// TestCallSkipsFailingNodes checks that a call reaches the working node however the earlier nodes
// fail, and that this node is tried first afterwards.
func TestCallSkipsFailingNodes(t *testing.T) {
	for name, first := range map[string]*node{
		"refused":       nil,
		"frozen":        {frozen: true},
		"no leader":     {fail: unavailableError(t, "no leader")},
		"older version": {fail: status.Error(codes.Unimplemented, "unknown method")},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				good := &node{master: masterAt("10.0.0.1", 6379, 7, 70)}
				w := fakeNodes{"b:26479": good}
				if first != nil {
					w["a:26479"] = first
				}
				c := w.dial(t, "a", "b")
				for range 2 {
					ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
					m, err := c.Master(ctx, "m")
					cancel()
					want := Master{Name: "m", Addr: "10.0.0.1:6379", Cluster: "c", Epoch: 7, Revision: 70}
					if err != nil || m != want {
						t.Fatalf("got %+v, %v; want %+v", m, err, want)
					}
				}
				if first != nil && len(first.asked) > 1 {
					t.Errorf("the failing node was called %d times; want at most once", len(first.asked))
				}
			})
		})
	}
}

// TestRejectedCallIsNotRetriedOnAnotherNode checks that a rejected request is not retried on
// another node.
func TestRejectedCallIsNotRetriedOnAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		second := &node{}
		c := fakeNodes{
			"a:26479": {fail: status.Error(codes.NotFound, "no master")}, "b:26479": second,
		}.dial(t, "a", "b")
		if _, err := c.Master(t.Context(), "m"); status.Code(err) != codes.NotFound || len(second.asked) != 0 {
			t.Errorf("got %v, second asked %d times; want %d", err, len(second.asked), 0)
		}
	})
}

func TestErrorWhenNoNodeCanServeTheCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakeNodes{"b:26479": {frozen: true}}.dial(t, "a:1", "b")
		_, err := c.Master(t.Context(), "m")
		var none *NoNodeError
		if !errors.As(err, &none) || status.Code(err) != codes.Unavailable || none.Sent {
			t.Fatalf("got %v; want an error with code %v, of a call that was not sent", err, codes.Unavailable)
		}
		if want := "no node reachable: a:1: connection refused; b:26479: no response within 1s"; err.Error() != want {
			t.Errorf("%q, want %q", err, want)
		}
		c = fakeNodes{"b:26479": {fail: unavailableError(t, "no leader with a majority")}}.dial(t, "a:1", "b")
		if _, err := c.Master(t.Context(), "m"); errors.As(err, &none) ||
			!strings.Contains(err.Error(), "no leader with") {
			t.Errorf("got %v; want the node's own error, containing %q", err, "no leader with")
		}
		c = fakeNodes{"b:26479": {fail: status.Error(codes.Unimplemented, "unknown method")}}.dial(t, "a:1", "b")
		if _, err := c.Master(t.Context(), "m"); status.Code(err) != codes.Unimplemented {
			t.Errorf("the only reachable node is too old: got %v; want %v", err, codes.Unimplemented)
		}
	})
}

func TestOnlyNodeGetsMoreTimeToConnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := fakeNodes{"a:1": {frozen: true}}.dial(t, "a:1").Master(t.Context(), "m")
		if want := "no node reachable: a:1: no response within 2s"; err == nil || err.Error() != want {
			t.Errorf("got %v; want %q", err, want)
		}
	})
}

// TestTimeoutErrorListsEveryNode checks that the error lists every node, including those that were
// not tried before the timeout.
func TestTimeoutErrorListsEveryNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakeNodes{"a:1": {frozen: true}, "b:1": {frozen: true}, "c:1": {frozen: true}}.dial(t, "a:1", "b:1", "c:1")
		ctx, cancel := context.WithTimeout(t.Context(), 3*connectTimeout/2)
		defer cancel()
		_, err := c.Master(ctx, "m")
		want := "no node reachable: a:1: no response within 1s; b:1: no response before the timeout; c:1: not tried before the timeout"
		if err == nil || err.Error() != want {
			t.Errorf("%v, want %q", err, want)
		}
	})
}

// TestErrorForPortThatDoesNotSpeakGRPC checks the error for a port that does not speak gRPC.
func TestErrorForPortThatDoesNotSpeakGRPC(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			wg.Go(func() { // Respond like a Redis server.
				defer func() { _ = conn.Close() }()
				_, _ = conn.Read(make([]byte, 1024))
				_, _ = conn.Write([]byte("-ERR unknown command 'PRI', with args beginning with: '*' 'HTTP/2.0' \r\n"))
			})
		}
	})
	c, err := Dial([]string{l.Addr().String()})
	if err != nil {
		t.Fatal(err)
	}
	_, err = c.Master(t.Context(), "m")
	if err == nil || !strings.Contains(err.Error(), l.Addr().String()+": does not speak gRPC") {
		t.Error(err)
	}
	_ = c.Close()
	_ = l.Close()
	wg.Wait()
}

// TestPlaintextCallReportsThatTLSIsRequired checks that the error says that TLS is required, even
// if the server just closes the connection.
func TestPlaintextCallReportsThatTLSIsRequired(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		node := httptest.NewUnstartedServer(nil)
		node.Config.ErrorLog = log.New(io.Discard, "", 0)
		node.TLS = &tls.Config{MinVersion: tls.VersionTLS12, MaxVersion: version, ClientAuth: tls.RequireAnyClientCert}
		node.StartTLS()
		t.Cleanup(node.Close)
		c, err := Dial([]string{node.Listener.Addr().String()})
		if err != nil {
			t.Fatal(err)
		}
		if _, err = c.Master(t.Context(), "m"); err == nil || !strings.Contains(err.Error(), "this node requires TLS") {
			t.Errorf("%s: got %v; want that the node requires TLS", tls.VersionName(version), err)
		}
		_ = c.Close()
	}
	for reason, broke := range map[string]bool{
		`connection error: desc = "transport: write tcp 127.0.0.1:1->127.0.0.1:2: write: connection reset by peer"`: true,
		`connection error: desc = "transport: Error while dialing: dial tcp: refused"`:                              false,
	} {
		if isProtocolMismatch(reason) != broke {
			t.Errorf("%s: got %v, want %v", reason, !broke, broke)
		}
	}
}

// TestPlainReasonShortensConnectionErrors checks that a connection error is shortened to its essential part.
func TestPlainReasonShortensConnectionErrors(t *testing.T) {
	for in, want := range map[string]string{
		`connection error: desc = "error reading server preface: remote error: tls: certificate required"`: "rejected the TLS handshake: certificate required",
		`connection error: desc = "error reading server preface: EOF"`:                                     "the node may have reached its connection limit)",
		`connection error: desc = "transport: write tcp 127.0.0.1:1->127.0.0.1:2: write: broken pipe"`:     "the node may have reached its connection limit)",
		`connection error: desc = "transport: Error while dialing: dial tcp: refused"`:                     "dial tcp: refused",
		`connection error: desc = "transport: authentication handshake failed: tls: failed to verify"`:     "tls: failed to verify",
		`credentials: cannot check peer: missing selected ALPN property`:                                   "use a node's grpc-port, not a Sentinel, Raft or Redis port (if the port is correct, the node may have reached its connection limit)",
	} {
		if got := plainReason(in); !strings.HasSuffix(got, want) {
			t.Errorf("%s: got %q, want %q", in, got, want)
		}
	}
}

// TestFrozenNodesAreSkippedQuickly checks that frozen nodes are skipped as soon as another node
// responds.
func TestFrozenNodesAreSkippedQuickly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := fakeNodes{
			"a:26479": {frozen: true}, "b:26479": {frozen: true}, "c:26479": {master: masterAt("h", 1, 0, 1)},
		}
		c := w.dial(t, "a", "b", "c")
		begun := time.Now()
		_, err := c.Master(t.Context(), "m")
		if took := time.Since(begun); err != nil || took > 2*slowConnectThreshold {
			t.Errorf("got %v after %v; want no error", err, took)
		}
	})
}

func TestCallAfterATimeoutUsesAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		late := &node{fail: status.Error(codes.DeadlineExceeded, "no majority in time")}
		good := &node{master: masterAt("h", 1, 0, 1)}
		c := sentinelv1.NewSentinelServiceClient(fakeNodes{"a:26479": late, "b:26479": good}.dial(t, "a", "b"))
		q := &sentinelv1.GetMasterRequest{Name: "m"}
		if _, err := c.GetMaster(t.Context(), q); status.Code(err) != codes.DeadlineExceeded {
			t.Errorf("first: %v; want %v", err, codes.DeadlineExceeded)
		}
		if _, err := c.GetMaster(t.Context(), q); err != nil {
			t.Errorf("second: got %v; want no error", err)
		}
	})
}

func masterUpdate(m *sentinelv1.Master, revision uint64) *sentinelv1.WatchMastersResponse {
	return &sentinelv1.WatchMastersResponse{
		ClusterId: "c", Revision: revision, Update: &sentinelv1.WatchMastersResponse_Master{Master: m},
	}
}

func syncedUpdate(revision uint64) *sentinelv1.WatchMastersResponse {
	return &sentinelv1.WatchMastersResponse{
		ClusterId: "c", Revision: revision,
		Update: &sentinelv1.WatchMastersResponse_Synced{Synced: &sentinelv1.WatchSynced{}},
	}
}

// TestWatchResumesOnAnotherNode checks that the second node is asked to continue where the first
// one stopped, and that older values from it are dropped.
func TestWatchResumesOnAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := &node{
			fail: status.Error(codes.Unavailable, "leaving"),
			script: []*sentinelv1.WatchMastersResponse{
				masterUpdate(masterAt("a", 1, 1, 10), 10), syncedUpdate(12), masterUpdate(masterAt("b", 2, 2, 13), 13),
			},
		}
		second := &node{script: []*sentinelv1.WatchMastersResponse{
			masterUpdate(masterAt("a", 1, 1, 10), 12), syncedUpdate(13), masterUpdate(masterAt("c", 3, 3, 20), 20),
			{
				ClusterId: "c", Revision: 21,
				Update: &sentinelv1.WatchMastersResponse_Removed{Removed: &sentinelv1.MasterRemoved{Name: "m"}},
			},
		}}
		c := fakeNodes{"a:26479": first, "b:26479": second}.dial(t, "a", "b")
		var got []string
		for u, err := range c.Watch(t.Context(), "m") {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, fmt.Sprintf("%s %t %t", u.Master.Addr, u.Synced, u.Removed))
			if u.Removed {
				break
			}
		}
		want := []string{
			"a:1 false false", " true false", "b:2 false false", " true false", "c:3 false false", " false true",
		}
		if !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
		q, ok := second.asked[0].(*sentinelv1.WatchMastersRequest)
		if !ok || q.GetAfterClusterId() != "c" || q.GetAfterRevision() != 13 ||
			!slices.Equal(q.GetNames(), []string{"m"}) {
			t.Errorf("got requests %v; want to resume after revision 13 of cluster c, for m", second.asked)
		}
	})
}

// TestWatchLeavesAnUnresponsiveNode checks that a watch leaves a node that sends no progress
// messages.
func TestWatchLeavesAnUnresponsiveNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent := &node{script: []*sentinelv1.WatchMastersResponse{syncedUpdate(1)}}
		second := &node{script: []*sentinelv1.WatchMastersResponse{masterUpdate(masterAt("a", 1, 1, 10), 10)}}
		c := fakeNodes{"a:26479": silent, "b:26479": second}.dial(t, "a", "b")
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		begun := time.Now()
		for u, err := range c.Watch(ctx) {
			if err != nil {
				t.Fatal(err)
			}
			if u.Master.Addr == "a:1" {
				break
			}
		}
		if took := time.Since(begun); took < streamIdleTimeout || took > streamIdleTimeout+time.Second {
			t.Errorf("took %v; want at least %v and at most %v", took, streamIdleTimeout, streamIdleTimeout+time.Second)
		}
	})
}

func TestWatchStopsOnPermissionErrorOrDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakeNodes{"a:26479": {fail: status.Error(codes.PermissionDenied, "protected mode")}}.dial(t, "a")
		for _, err := range c.Watch(t.Context()) {
			if status.Code(err) != codes.PermissionDenied {
				t.Errorf("permission denied: got %v; want %v", err, codes.PermissionDenied)
			}
		}
		c = fakeNodes{}.dial(t, "a")
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		var last error
		for _, err := range c.Watch(ctx) {
			last = err
		}
		if !errors.Is(last, context.DeadlineExceeded) {
			t.Errorf("after the deadline: got %v; want %v", last, context.DeadlineExceeded)
		}
	})
}

// TestWatchEventsResumesAfterTheLastEvent checks that a watch of events resumes after the last
// event, or at the last revision if there was no event.
func TestWatchEventsResumesAfterTheLastEvent(t *testing.T) {
	batch := &sentinelv1.WatchEventsResponse{ClusterId: "c", Revision: 9, Update: &sentinelv1.WatchEventsResponse_Batch{
		Batch: &sentinelv1.EventBatch{
			Events: []*sentinelv1.Event{{Cursor: &sentinelv1.EventCursor{ClusterId: "c", Index: 9, Ordinal: 2}}},
		},
	}}
	synced := &sentinelv1.WatchEventsResponse{
		ClusterId: "c", Revision: 5, Update: &sentinelv1.WatchEventsResponse_Synced{Synced: &sentinelv1.WatchSynced{}},
	}
	for name, c := range map[string]struct {
		script []*sentinelv1.WatchEventsResponse
		index  uint64
	}{
		"an event": {[]*sentinelv1.WatchEventsResponse{synced, batch}, 9},
		"none":     {[]*sentinelv1.WatchEventsResponse{synced}, 5},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				first := &node{events: c.script, fail: status.Error(codes.Unavailable, "leaving")}
				second := &node{events: []*sentinelv1.WatchEventsResponse{batch}}
				cl := fakeNodes{"a:26479": first, "b:26479": second}.dial(t, "a", "b")
				for r, err := range cl.WatchEvents(t.Context(), nil, "m") {
					if err != nil {
						t.Fatal(err)
					}
					if len(second.asked) > 0 && r.GetBatch() != nil {
						break
					}
				}
				q, ok := second.asked[0].(*sentinelv1.WatchEventsRequest)
				if !ok || q.GetAfter().GetIndex() != c.index || q.GetAfter().GetClusterId() != "c" ||
					q.GetMaster() != "m" {
					t.Errorf("got %v; want to resume after index %d of cluster c, for m", second.asked, c.index)
				}
			})
		})
	}
}

func TestEndpointAddsDefaultPortAndRejectsInvalidAddresses(t *testing.T) {
	for in, want := range map[string]string{
		"h": "h:26479", "h:1": "h:1", "::1": "[::1]:26479", "[::1]": "[::1]:26479", "[::1]:9": "[::1]:9",
		"10.0.0.1": "10.0.0.1:26479",
		"":         "", "h:": "", "h:0": "", "h:70000": "", "a b": "", ":1": "", "[::1]:x": "",
	} {
		got, err := Endpoint(in)
		if got != want || (err == nil) != (want != "") {
			t.Errorf("%q: %q, %v; want %q", in, got, err, want)
		}
	}
	if _, err := Dial(nil); err == nil {
		t.Error("Dial accepted an empty list of endpoints")
	}
	if _, err := Dial([]string{"a", "b:0"}); err == nil {
		t.Error("Dial accepted an invalid endpoint")
	}
}
