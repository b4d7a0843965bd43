package probe

import (
	"testing"
	"time"
)

// A profile is read only on request. That works without CONFIG GET, and without a new connection.
func TestProfileIsReadOnRequest(t *testing.T) {
	withGroup(t, func(r *harness) {
		time.Sleep(time.Minute)
		if p := r.observe(replica).Profile; p != nil {
			t.Fatalf("got %+v without a request", p)
		}
		read := func(when string) {
			t.Helper()
			began := time.Now()
			r.fleet.RefreshProfile(addrOf(replica))
			time.Sleep(2 * time.Second)
			o := r.observe(replica)
			if p := o.Profile; p == nil || p.Err != "" || p.RunID != o.Info.RunID || p.At.Before(began) {
				t.Fatalf("%s: got %+v; want a new profile of process %s", when, p, o.Info.RunID)
			}
		}
		configGets := func() (n int) {
			for _, c := range r.net.Log() {
				if len(c.Args) > 2 && c.Args[0] == "CONFIG" && c.Args[2] == "databases" {
					n++
				}
			}
			return n
		}
		r.at(replica).Deny("config")
		read("without CONFIG GET")
		read("again")
		if n := configGets(); n != 1 {
			t.Errorf("the denied command was sent %d times; want 1", n)
		}
		r.at(replica).Restart(false)
		time.Sleep(5 * time.Second)
		read("after a restart")
		r.at(replica).SetMaxClients(1)
		read("at maxclients")
	})
}
