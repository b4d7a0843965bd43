package resp

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/internal/acl"
)

// setPassword gives the default user a password, or none if it is empty.
func (r *harness) setPassword(t *testing.T, password string) {
	t.Helper()
	users, err := acl.Parse("user default on &* +@all " + choose(password == "", "nopass", ">"+password))
	if err != nil {
		t.Fatal(err)
	}
	r.server.o.Access.SetFileUsers(users)
}

func (r *harness) logins() doctor.LoginFacts {
	synctest.Wait()
	return r.server.o.Access.Logins.Facts(r.server.o.Access.Users())
}

func TestConnectionsAreRecordedAsRefusedOrAccepted(t *testing.T) {
	auth, lookup := step{"AUTH door", "+OK"}, step{"SENTINEL GET-MASTER-ADDR-BY-NAME m", "…"}
	masters := step{"SENTINEL MASTERS", "[…"}
	for name, c := range map[string]struct {
		password          string
		steps             []step
		refused, accepted int
	}{
		"wrong password":        {"door", []step{{"AUTH window", "-WRONGPASS…"}}, 1, 0},
		"no password":           {"door", []step{lookup}, 1, 0},
		"no password in HELLO":  {"door", []step{{"HELLO 3", "-NOAUTH…"}}, 1, 0},
		"needless password":     {"", []step{{"AUTH door", "-ERR AUTH…"}}, 1, 0},
		"ignores that error":    {"", []step{{"AUTH door", "-ERR AUTH…"}, lookup}, 0, 1},
		"logs in after NOAUTH":  {"door", []step{{"HELLO 3", "-NOAUTH…"}, auth, {"PING", "+PONG"}}, 0, 0},
		"port check":            {"door", nil, 0, 0},
		"application":           {"door", []step{auth, lookup}, 0, 1},
		"looks up with MASTERS": {"door", []step{auth, masters}, 0, 1},
		"exporter":              {"door", []step{auth, {"INFO", "…"}, masters}, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newHarness(t, nil)
			r.setPassword(t, c.password)
			client := r.client(t)
			client.converse(c.steps...)
			_ = client.conn.Close()
			if f := r.logins(); len(f.Refused) != c.refused || len(f.Accepted) != c.accepted {
				t.Errorf("%s: got %+v, want %d refused and %d accepted", name, f, c.refused, c.accepted)
			}
		})
	}
}

func TestDeniedLookupIsARefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t, nil)
		users, err := acl.Parse("user default on nopass &* +ping")
		if err != nil {
			t.Fatal(err)
		}
		r.server.o.Access.SetFileUsers(users)
		r.client(t).converse(step{"INFO", "-NOPERM…"}, step{"SENTINEL GET-MASTER-ADDR-BY-NAME m", "-NOPERM…"})
		if f := r.logins(); len(f.Refused) != 1 || f.Refused[0].Count != 1 || len(f.Accepted) != 0 {
			t.Errorf("got %+v, want only the lookup to count as refused", f)
		}
	})
}

func TestOpenConnectionCountsOnlyWhileItsPasswordIsValid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t, nil)
		r.setPassword(t, "door")
		r.client(t).converse(step{"AUTH door", "+OK"}, step{"SUBSCRIBE +switch-master", "[subscribe…"})
		time.Sleep(time.Hour)
		stranger := r.client(t)
		for range 30 {
			stranger.converse(step{"PING", "-NOAUTH…"})
			time.Sleep(time.Second)
		}
		for _, c := range []struct {
			password string
			want     doctor.Logins
		}{{"door", doctor.LoginsAccepted}, {"window", doctor.LoginsRevoked}, {"door", doctor.LoginsAccepted}} {
			r.setPassword(t, c.password)
			if got := r.logins().Summary(); got != c.want {
				t.Errorf("with the password %s: got %v, want %v", c.password, got, c.want)
			}
		}
	})
}

func TestRejectionAtTheConnectionLimitIsARefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t, nil, withMaxClients(0))
		r.client(t).read()
		if r.logins().Refusal() == "" {
			t.Error("got no refusal after a rejected connection")
		}
		time.Sleep(time.Minute)
		if got := r.logins().Refusal(); got != "" {
			t.Errorf("a minute later: got %q, want no refusal", got)
		}
	})
}
