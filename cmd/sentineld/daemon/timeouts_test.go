package daemon

import (
	"io"
	"strings"
	"testing"
	"time"
)

// Every port disconnects a client that does not authenticate in time.
func TestEveryPortDisconnectsUnauthenticatedIdleClients(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		r := w.run(w.config(1, 1, "requirepass door"))
		defer r.stopAndCheck()
		w.waitUntil("the node is the leader", func() bool { return r.Status().Role == "leader" })
		for port, want := range map[string]struct {
			within time.Duration
			reply  string
		}{
			"26379": {time.Minute, "-NOAUTH Authentication required.\r\n"},
			"26479": {3 * time.Second, ""},
			"26579": {3 * time.Second, ""},
			"26679": {5 * time.Second, ""},
		} {
			c, err := w.net.From("127.0.2.1")(t.Context(), "tcp", "127.0.1.1:"+port)
			if err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			reply, err := io.ReadAll(c)
			if took := time.Since(began); err != nil || took != want.within ||
				!strings.Contains(string(reply), want.reply) {
				t.Errorf("%s: %q, %v after %v; want %q after %v", port, reply, err, took, want.reply, want.within)
			}
			_ = c.Close()
		}
	})
}

func TestStalledHandshakesDoNotDelayShutdown(t *testing.T) {
	for name, sent := range map[string]string{"before the first byte": "", "in the HTTP/2 preface": "PRI"} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *harness) {
				r := w.run(w.config(1, 1))
				w.waitUntil("the node is the leader", func() bool { return r.Status().Role == "leader" })
				for _, port := range []string{"26379", "26479", "26579", "26679"} {
					c, err := w.net.From("127.0.2.1")(t.Context(), "tcp", "127.0.1.1:"+port)
					if err != nil {
						t.Fatal(err)
					}
					defer func() { _ = c.Close() }()
					if _, err := io.WriteString(c, sent); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(10 * time.Millisecond) // The servers accept the connections.
				began := time.Now()
				r.stopAndCheck()
				if took := time.Since(began); took > time.Second {
					t.Errorf("the node took %v to stop, want at most 1s", took)
				}
			})
		})
	}
}
