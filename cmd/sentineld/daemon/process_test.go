package daemon

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/api/diagnosis"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/internal/conf"
	"github.com/raftsentinel/raftsentinel/internal/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// TestProcessConfig: the present content of the file is compared with the configuration in effect.
func TestProcessConfig(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		live := w.config(1, 1, "cluster-name prod")
		var next *conf.Config
		var warnings []conf.Warning
		var fault error
		o := w.options(live)
		o.ConfigFile = "/etc/sentineld.conf"
		o.Reload = func() (*conf.Config, []conf.Warning, error) { return next, warnings, fault }
		d, err := New(o)
		if err != nil {
			t.Fatal(err)
		}
		next = live
		got := process{d}.Config()
		if got.File != o.ConfigFile || got.ClusterName != "prod" || got.RaftTiming != "default" || got.BootstrapExpect != 1 ||
			len(got.Peers) != 1 || len(got.Faults)+len(got.Warnings)+len(got.ReloadPending)+len(got.RestartPending) != 0 {
			t.Errorf("got %+v; want file %v, cluster name prod, raft timing default, bootstrap expect 1, number of peers 1, number of restart pending 0", got, o.ConfigFile)
		}
		next, warnings = w.config(1, 1, "cluster-name test", "loglevel debug"), []conf.Warning{{Text: "odd"}, {Text: "does not apply to sentineld", PassedOver: true}}
		got = process{d}.Config()
		if fmt.Sprint(got.ReloadPending, got.RestartPending, got.Warnings) != "[loglevel] [cluster-name] [configuration: odd]" || got.ClusterName != "prod" {
			t.Errorf("got %+v; want cluster name prod", got)
		}
		next, fault = nil, conf.Faults{{Text: "one"}, {Text: "two"}}
		if got = (process{d}).Config(); len(got.Faults) != 2 || len(got.ReloadPending) != 0 {
			t.Errorf("got %+v; want number of faults 2, number of reload pending 0", got)
		}
		fault = errors.New("no working directory")
		if got = (process{d}).Config(); fmt.Sprint(got.Faults) != "[no working directory]" {
			t.Errorf("got %+v; want faults [no working directory]", got)
		}
		if disk := (process{d}).Files().Disk; disk.Dir != live.Dir || disk.Unknown != "" || disk.Free <= 0 || disk.Size < disk.Free {
			t.Errorf("got %+v; want dir %v, unknown empty, free more than 0, size at least %v", disk, live.Dir, disk.Free)
		}
		if disk := diskOf(filepath.Join(live.Dir, "none")); disk.Unknown == "" {
			t.Errorf("got %+v; want unknown not empty", disk)
		}
		if err := errors.Join(d.node.Close(), d.output.Close(), d.sentinel.now.listener.Close(), d.grpcListener.Close(), d.httpListener.Close()); err != nil {
			t.Error(err)
		}
	})
}

// TestCheckUp: what a visit for the doctor finds in each case, and that it changes nothing.
func TestCheckUp(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		i := inspector{&redisconn.Dialer{DialContext: w.redis.From("10.9.9.9")}}
		redis := w.redis.Add("10.0.0.1:6379")
		a := redis.Addr()
		check := func(o raftfsm.Options) doctor.Instance {
			ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
			defer cancel()
			return i.CheckUp(ctx, &raftfsm.Master{Options: o}, a, diagnosis.Visit{})
		}
		var o raftfsm.Options
		got := check(o)
		if got.Silent+got.Rejected+got.RightsUnknown+got.SettingsUnknown != "" || len(got.Denied)+len(got.Missing) != 0 ||
			got.Role != raftfsm.RoleMaster || got.Version == "" || got.Priority != -1 || got.Settings["replica-priority"] != "100" {
			t.Errorf("well: got %+v; want settings unknown empty, number of missing 0, role %v, version not empty, priority -1", got, raftfsm.RoleMaster)
		}
		redis.Deny("config|rewrite", "client|kill")
		if got = check(o); fmt.Sprint(got.Denied) != "[client kill config rewrite]" || got.RightsUnknown != "" {
			t.Errorf("denied: got %+v; want denied [client kill config rewrite], rights unknown empty", got)
		}
		redis.Deny("info")
		if got = check(o); fmt.Sprint(got.Denied) != "[info]" || got.Rejected != "" || got.Settings != nil {
			t.Errorf("without INFO: got %+v; want denied [info], rejected empty, no settings", got)
		}
		redis.Deny("config|get")
		if got = check(o); !strings.Contains(got.SettingsUnknown, "NOPERM") || len(got.Denied) != 0 {
			t.Errorf("without CONFIG GET: got %+v; want %q in it, number of denied 0", got, "NOPERM")
		}
		redis.Deny()
		redis.SetLoading(true)
		if got = check(o); !strings.Contains(got.RightsUnknown, "LOADING") || got.Silent != "" {
			t.Errorf("loading: got %+v; want %q in it, silent empty", got, "LOADING")
		}
		redis.SetLoading(false)
		redis.SetAuth("", "geheim")
		if got = check(o); got.Rejected == "" || got.Silent != "" {
			t.Errorf("without a password: got %+v; want rejected not empty, silent empty", got)
		}
		o.AuthPass = raftfsm.NewSecret("geheim")
		if got = check(o); got.Rejected != "" || strings.Contains(fmt.Sprintf("%+v", got), "geheim") || got.Settings == nil {
			t.Errorf("with the password: got %+v; want rejected empty, no %q in it, settings", got, "geheim")
		}
		if !redis.State().Follows.IsZero() {
			t.Error("it is a replica now")
		}
		for _, c := range w.redis.Log() {
			changes := c.Args[0] == "REPLICAOF" || c.Args[0] == "SLAVEOF" || c.Args[0] == "CONFIG" && c.Args[1] != "GET"
			if changes && c.Err == "" {
				t.Errorf("%v was carried out, want nothing changed", c.Args)
			}
		}
		redis.Crash()
		if got = check(o); got.Silent == "" || strings.HasPrefix(got.Silent, "instance") {
			t.Errorf("down: got %+v; want silent not empty", got)
		}
	})
}

// TestCheckUpSparesTheInstance: a second visit finds the same, and sends nothing that was refused. Neither lists the clients.
func TestCheckUpSparesTheInstance(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		i := inspector{&redisconn.Dialer{DialContext: w.redis.From("10.9.9.9")}}
		redis := w.redis.Add("10.0.0.1:6379")
		redis.Deny("config|rewrite", "config|get", "pubsub|numsub")
		v := diagnosis.Visit{Refused: redisconn.Refused{}}
		seen := 0
		for _, first := range []bool{true, false} {
			got, refusals := i.CheckUp(t.Context(), &raftfsm.Master{}, redis.Addr(), v), 0
			for _, c := range w.redis.Log()[seen:] {
				seen++
				refusals += strings.Count(c.Err, "NOPERM")
				if fmt.Sprint(c.Args) == "[CLIENT LIST]" || c.Args[0] == "SLOWLOG" {
					t.Errorf("%v was carried out", c.Args)
				}
			}
			if fmt.Sprint(got.Denied) != "[config rewrite]" || got.SettingsUnknown == "" || (refusals > 0) != first {
				t.Errorf("first visit %t: got %+v and %d refusals", first, got, refusals)
			}
		}
	})
}

// TestCheckUpOfAnExpiredCertificate: it is reported as the reason why TLS fails.
func TestCheckUpOfAnExpiredCertificate(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), DNSNames: []string{"redis.example"}, NotBefore: time.Now().Add(-48 * time.Hour), NotAfter: time.Now().Add(-time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan struct{})
	i := inspector{&redisconn.Dialer{DialContext: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go func() {
			defer close(served)
			s := tls.Server(server, &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}})
			_ = s.Handshake()
			_ = s.Close()
		}()
		return client, nil
	}}}
	got := i.CheckUp(t.Context(), &raftfsm.Master{Options: raftfsm.Options{TLS: "yes"}}, raftfsm.Addr{Host: "redis.example", Port: 6379}, diagnosis.Visit{})
	<-served
	if !got.Expired || !strings.Contains(got.Silent, "its certificate is only valid from ") {
		t.Errorf("got %+v; want expired true, and until when it was valid", got)
	}
}

// TestLogTail: the end of the log is kept, in whole lines and within bounds.
func TestLogTail(t *testing.T) {
	var all bytes.Buffer
	l, err := openLog(&all, "")
	if err != nil {
		t.Fatal(err)
	}
	tail := func() string {
		var out bytes.Buffer
		if err := l.writeTail(&out); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}
	if tail() != "" {
		t.Error("got text before anything was written, want none")
	}
	for i := range 20000 {
		if _, err := fmt.Fprintf(l, "line %d of many, so that the bound is passed more than once\n", i); err != nil {
			t.Fatal(err)
		}
		if i == 2 && tail() != all.String() {
			t.Errorf("got tail %q, want all lines", tail())
		}
	}
	got := tail()
	if !strings.HasSuffix(all.String(), got) || !strings.HasPrefix(got, "line ") || len(got) < tailSize-100 || len(got) > 2*tailSize {
		t.Errorf("got %d bytes, from %q; want %q at the end, %q at the beginning, at least %v, at most %v", len(got), got[:min(50, len(got))], got, "line ", tailSize-100, 2*tailSize)
	}
	if _, err := l.Write(bytes.Repeat([]byte("x"), 3*tailSize)); err != nil || len(l.tail) > 2*tailSize {
		t.Errorf("got %d bytes are kept, %v; want no error, at most %v", len(l.tail), err, 2*tailSize)
	}
}
