package daemon

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Clients get the IP address that the leader resolved for a master's host name, once the new
// cluster has automatically raised its feature level.
func TestANameIsAnnouncedAsItsAddress(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		name := raftfsm.Addr{Host: "redis.example", Port: 6379}
		w.redis.Add(name.String())
		o := w.options(w.config(1, 1, "sentinel monitor m redis.example 6379 1"))
		var silent atomic.Bool // the name server
		o.LookupHost = func(ctx context.Context, host string) ([]string, error) {
			if silent.Load() {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			if host != name.Host {
				t.Errorf("got a look-up of %q, want %q", host, name.Host)
			}
			return []string{"10.9.0.1"}, nil
		}
		d, err := New(o)
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(context.Background())
		r := &runner{d, w, stop, make(chan error, 1)}
		go func() { r.done <- d.Run(ctx) }()
		w.waitUntil("the address is committed", func() bool { return d.State().Announced(name).Host == "10.9.0.1" })
		if m := r.master(); m.Address != name || d.State().FeatureLevel() != raftfsm.Level {
			t.Errorf("known as %s at level %d; want %v, %v", m.Address, d.State().FeatureLevel(), name, raftfsm.Level)
		}
		conn, err := d.dialInstance(t.Context(), "tcp", name.String())
		if err != nil {
			t.Fatal(err)
		}
		_ = conn.Close()
		silent.Store(true)
		// Nothing listens at this address, but the error shows that it was dialed.
		if _, err := d.dialInstance(t.Context(), "tcp", name.String()); err == nil ||
			!strings.Contains(err.Error(), "10.9.0.1:6379") {
			t.Errorf("a proxy's connection to %s while the name server is silent: got %v, want one to 10.9.0.1:6379",
				name, err)
		}
		r.stopAndCheck()
	})
}
