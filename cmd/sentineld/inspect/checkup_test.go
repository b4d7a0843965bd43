package inspect

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/big"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/api/diagnosis"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

// simulate runs a test in virtual time, with fake Redis instances on an in-memory network.
func simulate(t *testing.T, test func(t *testing.T, network *fakeredis.Net)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		network := fakeredis.NewNet()
		defer network.Close()
		test(t, network)
	})
}

// This tests the result of a check for each state of an instance, and that a check changes nothing.
func TestCheckUpReportsInstanceStateAndChangesNothing(t *testing.T) {
	simulate(t, func(t *testing.T, network *fakeredis.Net) {
		i := Inspector{&redisconn.Dialer{DialContext: network.From("10.9.9.9")}}
		redis := network.Add("10.0.0.1:6379")
		a := redis.Addr()
		check := func(o raftfsm.Options) doctor.Instance {
			ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
			defer cancel()
			return i.CheckUp(ctx, &raftfsm.Master{Options: o}, a, diagnosis.CheckOptions{})
		}
		o := raftfsm.DefaultOptions()
		got := check(o)
		if got.ConnectError+got.AuthError+got.RightsUnknown+got.SettingsUnknown != "" ||
			len(got.Denied)+len(got.Missing) != 0 ||
			got.Role != raftfsm.RoleMaster || got.Version == "" || got.Priority != -1 ||
			got.Settings["replica-priority"] != "100" {
			t.Errorf(
				"healthy: got %+v; want no errors, no denied or missing commands, role %v, a version, priority -1",
				got,
				raftfsm.RoleMaster,
			)
		}
		redis.Deny("config|rewrite", "client|kill")
		if got = check(o); fmt.Sprint(got.Denied) != "[client kill config rewrite]" || got.RightsUnknown != "" {
			t.Errorf("denied: got %+v; want denied [client kill config rewrite], and known permissions", got)
		}
		redis.Deny("psync")
		if got = check(o); !got.PSYNCRejected || len(got.Denied) != 0 {
			t.Errorf("without PSYNC: got %+v; want only PSYNC rejected", got)
		}
		redis.Deny("info")
		if got = check(o); fmt.Sprint(got.Denied) != "[info]" || got.AuthError != "" || got.Settings != nil {
			t.Errorf("without INFO: got %+v; want denied [info], no authentication error, no settings", got)
		}
		redis.Deny("config|get")
		if got = check(o); !strings.Contains(got.SettingsUnknown, "NOPERM") || len(got.Denied) != 0 {
			t.Errorf("without CONFIG GET: got %+v; want it to report %q, and no denied commands", got, "NOPERM")
		}
		redis.Deny()
		redis.SetLoading(true)
		if got = check(o); !strings.Contains(got.RightsUnknown, "LOADING") || got.ConnectError != "" {
			t.Errorf("loading: got %+v; want it to report %q, and no connection error", got, "LOADING")
		}
		redis.SetLoading(false)
		redis.SetAuth("", "geheim")
		if got = check(o); got.AuthError == "" || got.ConnectError != "" {
			t.Errorf("without a password: got %+v; want an authentication error and no connection error", got)
		}
		o.AuthPass = raftfsm.NewSecret("geheim")
		if got = check(o); got.AuthError != "" || strings.Contains(fmt.Sprintf("%+v", got), "geheim") ||
			got.Settings == nil {
			t.Errorf(
				"with the password: got %+v; want the settings, without an authentication error or the password",
				got,
			)
		}
		if !redis.State().Follows.IsZero() {
			t.Error("the check turned the instance into a replica")
		}
		for _, c := range network.Log() {
			changes := c.Args[0] == "REPLICAOF" || c.Args[0] == "SLAVEOF" || c.Args[0] == "CONFIG" && c.Args[1] != "GET"
			if changes && c.Err == "" {
				t.Errorf("%v was executed, want nothing changed", c.Args)
			}
		}
		redis.Crash()
		if got = check(o); got.ConnectError == "" || strings.HasPrefix(got.ConnectError, "instance") {
			t.Errorf("down: got %+v; want a connection error", got)
		}
	})
}

// A second check finds the same, without sending the refused commands again. Neither check lists
// the clients.
func TestCheckUpDoesNotRepeatDeniedCommands(t *testing.T) {
	simulate(t, func(t *testing.T, network *fakeredis.Net) {
		i := Inspector{&redisconn.Dialer{DialContext: network.From("10.9.9.9")}}
		redis := network.Add("10.0.0.1:6379")
		redis.Deny("config|rewrite", "config|get", "pubsub|numsub")
		v := diagnosis.CheckOptions{Refused: redisconn.Refused{}}
		m := &raftfsm.Master{Options: raftfsm.DefaultOptions()}
		seen := 0
		for _, first := range []bool{true, false} {
			got, refusals := i.CheckUp(t.Context(), m, redis.Addr(), v), 0
			for _, c := range network.Log()[seen:] {
				seen++
				refusals += strings.Count(c.Err, "NOPERM")
				if fmt.Sprint(c.Args) == "[CLIENT LIST]" || c.Args[0] == "SLOWLOG" {
					t.Errorf("%v was executed", c.Args)
				}
			}
			if fmt.Sprint(got.Denied) != "[config rewrite]" || got.SettingsUnknown == "" || (refusals > 0) != first {
				t.Errorf("first visit %t: got %+v and %d refusals", first, got, refusals)
			}
		}
	})
}

// An expired certificate is reported as the reason for a TLS failure.
func TestCheckUpReportsAnExpiredCertificate(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), DNSNames: []string{"redis.example"}, NotBefore: time.Now().Add(-48 * time.Hour),
		NotAfter: time.Now().Add(-time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan struct{})
	i := Inspector{&redisconn.Dialer{DialContext: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go func() {
			defer close(served)
			s := tls.Server(server,
				&tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}})
			_ = s.Handshake()
			_ = s.Close()
		}()
		return client, nil
	}}}
	got := i.CheckUp(t.Context(), &raftfsm.Master{Options: raftfsm.Options{TLS: "yes"}},
		raftfsm.Addr{Host: "redis.example", Port: 6379}, diagnosis.CheckOptions{})
	<-served
	if !got.Expired || !strings.Contains(got.ConnectError, "its certificate is only valid from ") {
		t.Errorf("got %+v; want an expired certificate and its validity period", got)
	}
}
