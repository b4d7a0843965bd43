package goredis

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api/client"
)

// noRetry disables retries, so that a command returns every error.
var noRetry = redis.Options{MaxRetries: -1}

// busy opens n connections to the master and leaves them idle.
func (r *harness) busy(c *Client, n int) {
	r.t.Helper()
	r.a.Hang()
	var wg sync.WaitGroup
	for range n {
		wg.Go(func() {
			if err := c.Ping(r.t.Context()).Err(); err != nil {
				r.t.Error(err)
			}
		})
	}
	synctest.Wait()
	r.a.Resume()
	wg.Wait()
	if got := len(r.a.Clients()); got != n {
		r.t.Fatalf("%d connections, want %d", got, n)
	}
}

// TestConnectionsMoveToTheNewMaster checks that all connections move to the new master immediately,
// without an error for any command.
func TestConnectionsMoveToTheNewMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t)
		r.cluster.report(addrA)
		c := r.follow(noRetry)
		r.busy(c, 8)
		r.cluster.report(addrB)
		synctest.Wait()
		if left := len(r.a.Clients()); left != 0 {
			t.Errorf("%d connections to the former master are left; want %d", left, 0)
		}
		for range 10 {
			r.wantPing(c, addrB)
		}
		if asked := r.cluster.timesAsked(); asked != 0 {
			t.Errorf("the cluster was asked %d times; want %d", asked, 0)
		}
		r.cluster.report(addrA)
		synctest.Wait()
		r.wantPing(c, addrA)
	})
}

// TestBlockedCommandIsInterruptedByASwitch checks that a command that is blocked on the old master
// fails at the switch, and is retried on the new master.
func TestBlockedCommandIsInterruptedByASwitch(t *testing.T) {
	for name, retries := range map[string]int{"retried": 3, "not retried": -1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newHarness(t)
				r.cluster.report(addrA)
				c := r.follow(redis.Options{MaxRetries: retries, ReadTimeout: time.Hour})
				r.wantPing(c, addrA)
				r.a.Hang()
				time.AfterFunc(time.Minute, func() { r.cluster.report(addrB) })
				begun := time.Now()
				at, err := r.ping(c)
				if took := time.Since(begun) - time.Minute; took < 0 || took > 100*time.Millisecond {
					t.Errorf("returned %v after the switch; want between 0 and %v", took, 100*time.Millisecond)
				}
				if retries > 0 && (at != addrB || err != nil) {
					t.Errorf("the command went to %s: %v; want %s and no error", at, err, addrB)
				}
				if want := "the master of m changed from " + addrA + " to " + addrB; retries < 0 &&
					(err == nil || !strings.Contains(err.Error(), want)) {
					t.Errorf("got error %v, want %q", err, want)
				}
				r.wantPing(c, addrB)
			})
		})
	}
}

// TestSwitchDuringDialDiscardsTheConnection checks that a connection that completes after a switch
// is never used, and that a hanging dial is canceled.
func TestSwitchDuringDialDiscardsTheConnection(t *testing.T) {
	for name, cancelable := range map[string]bool{"canceled": true, "completes after the switch": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newHarness(t)
				r.cluster.report(addrA)
				opt := noRetry
				opt.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
					if addr == addrA {
						select {
						case <-time.After(2 * time.Second):
						case <-ctx.Done():
							if cancelable {
								return nil, ctx.Err()
							}
							time.Sleep(time.Second)
						}
					}
					return r.net.DialContext(context.WithoutCancel(ctx), network, addr)
				}
				c := r.follow(opt)
				time.AfterFunc(time.Second, func() { r.cluster.report(addrB) })
				begun := time.Now()
				r.wantPing(c, addrB)
				if took := time.Since(begun); cancelable && took != time.Second {
					t.Errorf("took %v; want 1s", took)
				}
				synctest.Wait()
				if left := len(r.a.Clients()); left != 0 {
					t.Errorf("%d connections to the former master are left; want %d", left, 0)
				}
			})
		})
	}
}

// TestSwitchDuringHandshakeCostsOneBackoff checks that a connection that is dropped or closed
// during the handshake costs one short go-redis backoff, not all of them.
func TestSwitchDuringHandshakeCostsOneBackoff(t *testing.T) {
	for name, end := range map[string]func(*harness){
		"dropped": func(r *harness) { r.cluster.report(addrB) },
		"closed":  func(r *harness) { r.a.Crash(); r.cluster.report(addrB) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newHarness(t)
				r.cluster.report(addrA)
				c := r.follow(redis.Options{})
				r.a.Hang()
				time.AfterFunc(time.Second, func() { end(r) })
				begun := time.Now()
				r.wantPing(c, addrB)
				if took := time.Since(begun) - time.Second; took > 3*minRetryBackoff {
					t.Errorf("took %v; want at most %v", took, 3*minRetryBackoff)
				}
			})
		})
	}
}

// TestDropDuringHandshakeIsNotRetryable checks that no operation on a connection that was dropped
// or closed during the handshake returns an error that go-redis would retry.
func TestDropDuringHandshakeIsNotRetryable(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	socket, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	c := &conn{Conn: socket, tracker: newMasterTracker(nil, "m", nil, time.Second)}
	c.drop(errors.New("moved"))
	_, read := c.Read(make([]byte, 1))
	_, wrote := c.Write([]byte("*1\r\n$5\r\nHELLO\r\n"))
	for what, err := range map[string]error{
		"read": read, "write": wrote, "deadline": c.SetDeadline(time.Now()),
		"read deadline": c.SetReadDeadline(time.Now()),
	} {
		var marked interface{ Timeout() bool }
		if err == nil || errors.As(err, &marked) || errors.Is(err, io.EOF) {
			t.Errorf("%s: got %v; want an error that is neither a net.Error nor EOF", what, err)
		}
	}
	// The application's first command directly follows the handshake. go-redis retries it if its
	// error is marked as retryable.
	if err = c.SetWriteDeadline(time.Now()); err == nil {
		_, err = c.Write([]byte("*1\r\n$4\r\nPING\r\n"))
	}
	if marked := new(net.OpError); !errors.As(err, &marked) || marked.Timeout() {
		t.Errorf("the first command: got %v; want a network error", err)
	}
}

// TestCommandWaitsUntilTheMasterIsKnown checks that a command waits for the first master, limited
// by DialTimeout and its context.
func TestCommandWaitsUntilTheMasterIsKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t)
		c := r.follow(redis.Options{DialTimeout: 3 * time.Second})
		begun := time.Now()
		_, err := r.ping(c)
		if took := time.Since(begun); took != 3*time.Second {
			t.Errorf("took %v; want %v", took, 3*time.Second)
		}
		if err == nil || !strings.Contains(err.Error(), "the master of m is not known") ||
			status.Code(err) != codes.NotFound {
			t.Errorf("got error %v; want it to contain %q", err, "the master of m is not known")
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		begun = time.Now()
		if err := c.Ping(ctx).Err(); !errors.Is(err, context.DeadlineExceeded) || time.Since(begun) != time.Second {
			t.Errorf("got %v after %v; want %v", err, time.Since(begun), time.Second)
		}
		begun = time.Now()
		time.AfterFunc(2*time.Second, func() { r.cluster.report(addrA) })
		r.wantPing(c, addrA)
		if took := time.Since(begun); took > 2*time.Second+redialInterval {
			t.Errorf("took %v; want at most %v", took, 2*time.Second+redialInterval)
		}
	})
}

// TestCommandErrorReportsFailedClusterAuthentication checks that a command's error says why no
// master is known, even if its context expires before DialTimeout.
func TestCommandErrorReportsFailedClusterAuthentication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t)
		r.cluster.change(func() { r.cluster.refuse = status.Error(codes.Unauthenticated, "authentication required") })
		c := r.follow(redis.Options{})
		for name, send := range map[string]func(context.Context) error{
			"command": func(ctx context.Context) error { return c.Ping(ctx).Err() },
			"pipeline": func(ctx context.Context) error {
				_, err := c.Pipelined(ctx, func(p redis.Pipeliner) error { return p.Ping(ctx).Err() })
				return err
			},
		} {
			ctx, cancel := context.WithTimeout(t.Context(), recheckDelay/4)
			err := send(ctx)
			cancel()
			const want = "authentication required: to authenticate to the nodes, pass client.WithLogin"
			if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v; want %v, and %q", name, err, context.DeadlineExceeded, want)
			}
		}
	})
}

// TestCommandsWaitForTheNewMasterDuringAnOutage checks that commands wait while the master refuses
// connections, and continue as soon as a new master is reported, for any pool size. A failed dial
// would make go-redis wait for a second.
func TestCommandsWaitForTheNewMasterDuringAnOutage(t *testing.T) {
	for name, size := range map[string]int{"one connection": 1, "many": 10} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newHarness(t)
				r.cluster.report(addrA)
				c := r.follow(redis.Options{PoolSize: size})
				r.wantPing(c, addrA)
				r.a.Crash()
				begun := time.Now()
				time.AfterFunc(4*time.Second, func() { r.cluster.report(addrB) })
				var wg sync.WaitGroup
				for range size { // go-redis's queue for a full pool has timers that outlive a bubble
					wg.Go(func() {
						if err := c.Ping(t.Context()).Err(); err != nil {
							t.Error(err)
						}
					})
				}
				wg.Wait()
				if took := time.Since(begun); took != 4*time.Second {
					t.Errorf("took %v; want %v", took, 4*time.Second)
				}
				r.wantPing(c, addrB)
			})
		})
	}
}

// TestClientReconnectsToARestartedMaster checks that the client reconnects to a master that
// restarts at the same address, without any report from the cluster.
func TestClientReconnectsToARestartedMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t)
		r.cluster.report(addrA)
		c := r.follow(redis.Options{})
		r.wantPing(c, addrA)
		r.a.Crash()
		begun := time.Now()
		time.AfterFunc(2*time.Second, func() { r.a.Restart(false) })
		r.wantPing(c, addrA)
		if took := time.Since(begun); took > 2*time.Second+redialInterval {
			t.Errorf("took %v; want at most %v", took, 2*time.Second+redialInterval)
		}
	})
}

// TestUnreachableMasterFailsAfterDialTimeout checks that a command fails after DialTimeout with the
// dial error.
func TestUnreachableMasterFailsAfterDialTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t)
		r.cluster.report(addrA)
		r.a.Crash()
		c := r.follow(noRetry)
		begun := time.Now()
		_, err := r.ping(c)
		if took := time.Since(begun); took != dialTimeout || err == nil ||
			!strings.Contains(err.Error(), "connection refused") {
			t.Errorf(
				"got %v after %v; want an error after %v that contains %q",
				err,
				took,
				dialTimeout,
				"connection refused",
			)
		}
	})
}

// TestClientQueriesTheClusterIfTheWatchStalls checks that the client queries the cluster if the
// master fails and the watch reports nothing.
func TestClientQueriesTheClusterIfTheWatchStalls(t *testing.T) {
	for name, end := range map[string]func(r *harness){
		"refused":         func(r *harness) { r.a.Crash() },
		"packets dropped": func(r *harness) { r.a.Drop() },
		"frozen":          func(r *harness) { r.a.Hang() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newHarness(t)
				r.cluster.report(addrA)
				c := r.follow(redis.Options{ReadTimeout: time.Second})
				r.wantPing(c, addrA)
				end(r)
				r.cluster.change(func() { r.cluster.mute = true })
				r.cluster.report(addrB)
				begun := time.Now()
				for {
					if at, err := r.ping(c); err == nil && at == addrB {
						break
					}
					if time.Since(begun) > 10*time.Second {
						t.Fatal("the client did not find the new master within 10s")
					}
				}
				if took := time.Since(begun); took > 5*time.Second {
					t.Errorf("took %v; want at most %v", took, 5*time.Second)
				}
			})
		})
	}
}

// TestClusterIsPolledOnlyDuringAnOutage checks that the client sends no queries normally, and one
// per second during an outage.
func TestClusterIsPolledOnlyDuringAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t)
		r.cluster.report(addrA)
		c := r.follow(redis.Options{})
		sub := c.Subscribe(t.Context(), "ch")
		defer func() { _ = sub.Close() }()
		for range 20 {
			r.wantPing(c, addrA)
			_, _ = sub.ReceiveTimeout(t.Context(), time.Second)
		}
		if asked := r.cluster.timesAsked(); asked != 0 {
			t.Errorf("got %d queries while the master was healthy; want %d", asked, 0)
		}
		r.a.Crash()
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		_ = c.Ping(ctx).Err()
		if asked := r.cluster.timesAsked(); asked == 0 || asked > 20 {
			t.Errorf("got %d queries in 20 s; want 1 to 20", asked)
		}
	})
}

// TestClientKeepsItsMasterIfTheWatchFails checks that the client keeps its master whatever happens
// to the watch.
func TestClientKeepsItsMasterIfTheWatchFails(t *testing.T) {
	for name, happens := range map[string]func(c *cluster){
		"the master is removed": func(c *cluster) { c.report("") },
		"the watch is closed": func(c *cluster) {
			c.change(func() { c.refuse = status.Error(codes.PermissionDenied, "not you") })
		},
		"no node works": func(c *cluster) {
			c.change(func() { c.refuse = status.Error(codes.Unavailable, "leaving") })
		},
		"an older value": func(c *cluster) { c.change(func() { c.at, c.master = 1, masterAt(addrB, 1) }) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newHarness(t)
				r.cluster.report(addrB)
				r.cluster.report(addrA)
				c := r.follow(redis.Options{})
				r.wantPing(c, addrA)
				happens(r.cluster)
				time.Sleep(time.Minute)
				r.wantPing(c, addrA)
				r.cluster.change(func() { r.cluster.refuse, r.cluster.at = nil, 10 })
				r.cluster.report(addrB)
				time.Sleep(2 * watchRetryDelay)
				r.wantPing(c, addrB)
			})
		})
	}
}

// TestOutdatedMasterReportIsIgnored checks that an outdated report is ignored, unless it comes from
// a different cluster.
func TestOutdatedMasterReportIsIgnored(t *testing.T) {
	f := newMasterTracker(nil, "m", nil, 0)
	for _, step := range []struct {
		from client.Master
		want string
	}{
		{client.Master{Cluster: "c", Addr: addrA, Revision: 5}, addrA},
		{client.Master{Cluster: "c", Addr: addrB, Revision: 4}, addrA},
		{client.Master{Cluster: "c", Addr: addrB, Revision: 6}, addrB},
		{client.Master{Cluster: "c", Addr: addrA, Revision: 6}, addrB},
		{client.Master{Cluster: "d", Addr: addrA, Revision: 1}, addrA},
	} {
		f.setMaster(step.from)
		if got, _ := f.currentAddr(); got != step.want {
			t.Errorf("after %+v: got %s, want %s", step.from, got, step.want)
		}
	}
}

// TestSubscriberMovesToTheNewMaster checks that a subscriber moves to the new master automatically.
func TestSubscriberMovesToTheNewMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t)
		r.cluster.report(addrA)
		c := r.follow(redis.Options{})
		sub := c.Subscribe(t.Context(), "ch")
		defer func() { _ = sub.Close() }()
		messages := sub.Channel()
		synctest.Wait()
		r.cluster.report(addrB)
		time.Sleep(time.Second)
		if err := c.Do(t.Context(), "PUBLISH", "ch", "hello").Err(); err != nil {
			t.Fatal(err)
		}
		if m := <-messages; m.Payload != "hello" {
			t.Errorf("got %v; want hello", m)
		}
	})
}

// TestCloseUnblocksCommandsAndStopsGoroutines checks that Close unblocks all commands and stops all
// goroutines. Otherwise the synctest bubble would not finish.
func TestCloseUnblocksCommandsAndStopsGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t)
		c := r.follow(redis.Options{MinIdleConns: 2})
		time.AfterFunc(time.Second, func() {
			if err := c.Close(); err != nil {
				t.Error(err)
			}
		})
		begun := time.Now()
		if _, err := r.ping(c); !errors.Is(err, redis.ErrClosed) || time.Since(begun) != time.Second {
			t.Errorf("got %v after %v; want %v", err, time.Since(begun), time.Second)
		}
		if _, err := r.client.Master(t.Context(), "m"); status.Code(err) != codes.NotFound {
			t.Errorf("the cluster client must stay open: got %v; want %v", err, codes.NotFound)
		}
	})
}

func TestNewCopiesAndAdjustsOptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t)
		given := redis.Options{
			Addr: "elsewhere:1", PoolSize: 3, MinIdleConns: 2, DB: 4, Username: "u", Password: "p",
			ReadTimeout: time.Minute, DialTimeout: time.Hour,
			MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeEnabled},
		}
		o := r.follow(given).Options()
		if o.Addr != "m" || o.PoolSize != 3 || o.MinIdleConns != 2 || o.DB != 4 || o.Username != "u" ||
			o.Password != "p" ||
			o.ReadTimeout != time.Minute || o.DialTimeout != time.Hour || o.DialerRetries != 1 ||
			o.MaintNotificationsConfig.Mode != maintnotifications.ModeDisabled {
			t.Errorf(
				"got %+v; want the given options, address m, one dial attempt and no maintenance notifications",
				o,
			)
		}
		if given.Addr != "elsewhere:1" || given.Dialer != nil {
			t.Error("the caller's options were changed")
		}
		c := New(r.client, "m", nil)
		defer func() { _ = c.Close() }()
		if got := c.String(); got != "Redis<m db:0>" {
			t.Errorf("String() = %s; want %s", got, "Redis<m db:0>")
		}
	})
}
