package resp

import (
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/api/access"
	"github.com/raftsentinel/raftsentinel/internal/acl"
)

const ofFile = `-ERR user "bob" is defined in this node's configuration file or ACL file; change it there and reload the file (ACL LOAD or SIGHUP)`

// TestClientCertificateAuthenticatesAUser checks that the first enabled user in a certificate is
// authenticated until a RESET.
func TestClientCertificateAuthenticatesAUser(t *testing.T) {
	users, err := acl.Parse(
		"user default on >sesame &* +@all\nuser app on resetpass &* +ping +acl|whoami\nuser old off nopass &* +@all",
	)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		names []string
		who   string
	}{
		{[]string{"app"}, "app"},
		{[]string{"nobody", "old", "app"}, "app"},
		{[]string{"old"}, "-NOAUTH Authentication required."},
		{[]string{""}, "-NOAUTH Authentication required."},
		{nil, "-NOAUTH Authentication required."},
	} {
		r := newHarness(t, nil, func(o *Options) {
			o.Access.SetFileUsers(users)
			o.CertificateUsers = func(net.Conn) []string { return c.names }
		})
		r.client(t).converse(step{"ACL WHOAMI", c.who}, step{"RESET", "+RESET"},
			step{"ACL WHOAMI", "-NOAUTH Authentication required."})
	}
}

// TestACLUsersBehaveAsInRedisSentinel checks that the replies match those of Redis 7.0's Sentinel
// with the same users.
func TestACLUsersBehaveAsInRedisSentinel(t *testing.T) {
	const file = "user default on >door +ping +sentinel\nuser bob on nopass &x* +@connection +sentinel|masters +subscribe\nuser ada on >hush &* +@all"
	users, err := acl.Parse(file)
	if err != nil {
		t.Fatal(err)
	}
	var gate *access.Gate
	read, hasFile := errors.New("line 1: cannot be read"), true
	r := newHarness(t, nil, func(o *Options) {
		gate, o.ReadUsers, o.HasUsersFile = o.Access, func() error { return read }, func() bool { return hasFile }
		gate.SetFileUsers(users)
	})
	c := r.client(t)
	c.converse(
		step{"PING", "-NOAUTH Authentication required."},
		step{"FOO", "-ERR unknown command 'FOO', with args beginning with: "},
		step{"SENTINEL MASTERS", "-NOAUTH Authentication required."},
		step{
			"HELLO 3",
			"-NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> " +
				"option can be used to authenticate the client and select the RESP protocol version at the same time",
		},
		step{"AUTH wrong", "-WRONGPASS invalid username-password pair or user is disabled."},
		step{"AUTH door", "+OK"},
		step{"PING", "+PONG"},
		step{"INFO", "-NOPERM this user has no permissions to run the 'info' command"},
		step{"AUTH bob x", "+OK"},
		step{"SENTINEL MASTERS", "[]"},
		step{"SENTINEL MASTER m", "-NOPERM this user has no permissions to run the 'sentinel|master' command"},
		step{"PUBLISH x 1", "-NOPERM this user has no permissions to run the 'publish' command"},
		step{"SUBSCRIBE y", "-NOPERM this user has no permissions to access one of the channels used as arguments"},
		step{"ACL WHOAMI", "-NOPERM this user has no permissions to run the 'acl|whoami' command"},
		step{"AUTH ada hush", "+OK"},
		step{"ACL WHOAMI", "ada"},
		step{"ACL USERS", "[ada bob default]"},
		step{
			"ACL GETUSER bob",
			"[flags [on nopass] passwords [] commands -@all +@connection +sentinel|masters +subscribe keys  channels &x* selectors []]",
		},
		step{"ACL GETUSER nobody", "nil"},
		step{
			"ACL DRYRUN bob SENTINEL SET m quorum 1", "This user has no permissions to run the 'sentinel|set' command",
		},
		step{"ACL DRYRUN bob SENTINEL MASTERS", "+OK"},
		step{"ACL DELUSER nobody", ":0"},
		step{"ACL DELUSER default", "-ERR The 'default' user cannot be removed"},
		step{"ACL DELUSER bob", ofFile},
		step{"ACL SETUSER bob on", ofFile},
		step{
			"ACL SETUSER carl +nothing",
			"-ERR Error in ACL SETUSER modifier '+nothing': Unknown command or category name in ACL",
		},
		step{"ACL SETUSER carl on >secret +ping", "+OK"},
		step{"ACL DELUSER carl default", "-ERR The 'default' user cannot be removed"},
		step{"ACL DELUSER carl bob", ofFile},
		step{"ACL DELUSER carl nobody", ":1"},
		step{"ACL LOAD", "-ERR line 1: cannot be read; the users were not changed"},
		step{"ACL SAVE", "+OK"},
		step{"CLIENT KILL USER nobody", "-ERR No such user 'nobody'"},
		step{"ACL LOG 1", "[[count :1 reason command context toplevel object acl|whoami username bob …]]"},
		step{"RESET", "+RESET"},
		step{"PING", "-NOAUTH Authentication required."},
		step{"HELLO 2 AUTH ada hush", "…"},
		step{"PING", "+PONG"},
	)
	hasFile = false
	c.converse(step{"ACL LOAD", "-" + string(errNoACLFile)}, step{"ACL SAVE", "-" + string(errNoACLFile)})
	// Permission changes apply to open connections, and a removed user is logged out.
	fewer, err := acl.Parse("user default on nopass +@all\nuser ada on >hush -@all")
	if err != nil {
		t.Fatal(err)
	}
	gate.SetFileUsers(fewer)
	c.converse(step{"PING", "-NOPERM this user has no permissions to run the 'ping' command"})
}

// TestConnectionsOfARemovedUserAreClosed checks that a removed user's connections close, even if
// the name is reused immediately. So do those of a user that loses access to a subscribed channel.
// A user that removes itself still gets the reply.
func TestConnectionsOfARemovedUserAreClosed(t *testing.T) {
	r := newHarnessOnTCP(t)
	boss, idle, listens, self, stays := r.client(t), r.client(t), r.client(t), r.client(t), r.client(t)
	boss.converse(step{"ACL SETUSER ada on >hush &* +@all", "+OK"}, step{"ACL SETUSER bob on >hush &* +@all", "+OK"})
	idle.converse(step{"AUTH ada hush", "+OK"})
	self.converse(step{"AUTH ada hush", "+OK"})
	stays.converse(step{"AUTH bob hush", "+OK"})
	listens.converse(step{"AUTH bob hush", "+OK"}, step{"SUBSCRIBE +sdown", "…"})
	ended := func(c *peer) {
		t.Helper()
		if line, err := c.in.ReadString('\n'); err == nil {
			t.Errorf("got %q, want the connection closed", line)
		}
	}
	boss.converse(step{"ACL SETUSER bob resetchannels &+odown", "+OK"})
	ended(listens)
	self.converse(step{"ACL DELUSER ada", ":1"})
	boss.converse(step{"ACL SETUSER ada on >other +@all", "+OK"})
	ended(idle)
	ended(self)
	stays.converse(step{"PING", "+PONG"})
}

// TestACLLogListsFailedLoginsOnOtherPorts checks that ACL LOG also lists failed logins on the other
// ports.
func TestACLLogListsFailedLoginsOnOtherPorts(t *testing.T) {
	var gate *access.Gate
	c := newHarness(t, nil, func(o *Options) { gate = o.Access }).client(t)
	if _, in := gate.Login(t.Context(), "gRPC", "10.0.0.9:777", "mallory", "x"); in {
		t.Fatal("an unknown user was authenticated, want a rejection")
	}
	c.converse(step{
		"ACL LOG",
		"[[count :1 reason auth context toplevel object gRPC username mallory … client-info addr=10.0.0.9:777 …]]",
	})
}

// TestUnauthenticatedClientsHaveTimeAndSizeLimits checks that a client has a minute to authenticate, and may send
// only short commands until then.
func TestUnauthenticatedClientsHaveTimeAndSizeLimits(t *testing.T) {
	users, err := acl.Parse("user default on >door +@all")
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t, nil, func(o *Options) { o.Access.SetFileUsers(users) })
		idle, in := r.client(t), r.client(t)
		in.converse(step{"AUTH door", "+OK"},
			step{"PING 1 2 3 4 5 6 7 8 9 10 11", "-ERR wrong number of arguments for 'ping' command"})
		r.client(t).converse(step{
			"PING 1 2 3 4 5 6 7 8 9 10 11", "-ERR Protocol error: unauthenticated multibulk length",
		})
		r.client(t).converse(step{
			"AUTH " + strings.Repeat("x", maxUnauthenticatedBulk+1), "-ERR Protocol error: unauthenticated bulk length",
		})
		began := time.Now()
		if got, took := idle.read(), time.Since(began); got != "-NOAUTH Authentication required." ||
			took != loginTimeout {
			t.Errorf("a client that never logs in got %q after %v, want NOAUTH after %v", got, took, loginTimeout)
		}
		time.Sleep(loginTimeout)
		in.converse(step{"PING", "+PONG"})
	})
}

// TestChangesAndLoginsWaitUntilClusterUsersAreLoaded checks that changes and logins wait until the
// node has loaded the cluster's users, and are then rejected. Until then, the default user seems to
// need no password.
func TestChangesAndLoginsWaitUntilClusterUsersAreLoaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		users, err := acl.Parse("user default on >door &* +@all\nuser shop on >secret +@all")
		if err != nil {
			t.Fatal(err)
		}
		var gate *access.Gate
		r := newHarness(t, nil, func(o *Options) {
			gate = o.Access
			gate.ExpectClusterUsers()
		})
		c, other := r.client(t), r.client(t)
		c.converse(step{"PING", "+PONG"})
		time.AfterFunc(100*time.Millisecond, func() { gate.SetClusterUsers(users) })
		c.converse(step{"ACL SETUSER evil on nopass +@all", "-NOAUTH Authentication required."},
			step{"PING", "-NOAUTH Authentication required."})
		other.converse(step{"AUTH shop secret", "+OK"}, step{"ACL WHOAMI", "shop"})
		if got := gate.Users().Names(); len(got) != 2 {
			t.Errorf("got users %v, want default and shop", got)
		}
	})
}

func TestClientsAreDisconnectedUntilClusterUsersAreLoaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t, nil, func(o *Options) { o.Access.ExpectClusterUsers() })
		for _, command := range []string{"AUTH shop secret", "HELLO 3 AUTH shop secret", "CLIENT SETNAME shop"} {
			r.client(t).converse(step{command, "EOF"})
		}
		r.client(t).converse(step{"SENTINEL CKQUORUM m", "-LOADING …users…"})
	})
}
