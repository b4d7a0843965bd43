package daemon

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/raftsentinel/raftsentinel/cmd/sentineld/logging"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/internal/acl"
	"github.com/raftsentinel/raftsentinel/internal/certs"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// liveFields are the fields of a configuration that a reload changes.
var liveFields = []string{
	"AnnounceIP", "AnnouncePort", "Port", "LogLevel", "LogFile", "ScriptsDir", "Webhooks", "WebhookSecretFile",
	"WebhookTemplates",
	"ClusterSecretFile", "SecondarySecretFile",
	"Users", "ACLFile", "TLS.Port", "TLS.Cert", "TLS.Key", "TLS.KeyPass", "TLS.ClientCert",
	"TLS.ClientKey", "TLS.ClientKeyPass",
	"TLS.CAFile", "TLS.CADir", "TLS.AuthClients", "TLS.ClientUser", "TLS.Versions", "TLS.Ciphers",
	"TLS.Groups", "CkquorumNodesOnly",
	"TLS.VerifyHostnames", "TLS.Proxy", "Proxy",
}

// Each configuration field is either applied by a reload, or reported as requiring a restart.
func TestEveryFieldIsReloadedOrNeedsARestart(t *testing.T) {
	users, err := acl.Parse("user ada on")
	if err != nil {
		t.Fatal(err)
	}
	values := map[string]any{
		"Users": users, "Proxy": config.ProxyConfig{Wait: 7}, "TLS.AuthClients": config.AuthOptional,
		"TLS.Versions": []string{"1.3"},
		"TLS.Ciphers":  []string{"TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"},
	}
	for _, f := range reflect.VisibleFields(reflect.TypeFor[config.Config]()) {
		if !f.IsExported() || slices.Contains([]string{"Seeds", "Settings", "HostRenamed"}, f.Name) {
			continue
		}
		if f.Name != "TLS" {
			checkField(t, f.Name, f.Index, values[f.Name])
			continue
		}
		for _, in := range reflect.VisibleFields(f.Type) {
			checkField(t, "TLS."+in.Name, append(slices.Clone(f.Index), in.Index...), values["TLS."+in.Name])
		}
	}
}

// checkField sets one field to value, or to any non-zero value if value is nil, and checks the
// effect of a reload against liveFields.
func checkField(t *testing.T, name string, index []int, value any) {
	t.Helper()
	var a, b config.Config
	switch v := reflect.ValueOf(&b).Elem().FieldByIndex(index); {
	case value != nil:
		v.Set(reflect.ValueOf(value))
	case v.Kind() == reflect.String:
		v.SetString("x")
	case v.Kind() == reflect.Int:
		v.SetInt(7)
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	default:
		t.Fatalf("%s is a %s", name, v.Kind())
	}
	waits, live := len(restartOnlyChanges(&a, &b)) == 1, slices.Contains(liveFields, name)
	if pending := len(reloadableChanges(&a, &b)) == 1; pending != live {
		t.Errorf("%s: waits for a reload: got %t, want %t", name, pending, live)
	}
	after := mergeReloadable(&a, &b)
	changes := reflect.DeepEqual(reflect.ValueOf(after).FieldByIndex(index).Interface(),
		reflect.ValueOf(b).FieldByIndex(index).Interface())
	if waits == live || changes != live {
		t.Errorf("%s: got needs a restart %t, changed by a reload %t; want %t, %t", name, waits, changes, !live, live)
	}
}

// logBuffer is a log that a test can read while it is written.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (r *logBuffer) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.text.Write(p)
}

// take returns what was written since the last take.
func (r *logBuffer) take() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.text.String()
	r.text.Reset()
	return s
}

// fakeConfigFile stands for a node's configuration file. The node may read it at any time, to
// examine itself.
type fakeConfigFile struct {
	mu       sync.Mutex
	config   *config.Config
	warnings []config.Warning
	err      error
	// after is called once, after the file has been read and before the reader continues.
	after func()
}

func (f *fakeConfigFile) set(c *config.Config, err error, warnings ...config.Warning) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.config, f.warnings, f.err = c, warnings, err
}

func (f *fakeConfigFile) read() (*config.Config, []config.Warning, error) {
	f.mu.Lock()
	c, warnings, err, after := f.config, f.warnings, f.err, f.after
	f.after = nil
	f.mu.Unlock()
	if after != nil {
		after()
	}
	return c, warnings, err
}

// reloaded is a node that reloads configurations supplied by the test.
type reloaded struct {
	*runner
	t    *testing.T
	log  *logBuffer
	file fakeConfigFile
}

func (w *harness) reloadable(lines ...string) *reloaded {
	c := w.config(1, 1, lines...)
	r := &reloaded{t: w.t, log: &logBuffer{}, file: fakeConfigFile{config: c}}
	r.runner = w.run(c, func(o *Options) {
		o.Stderr = r.log
		o.Reload = r.file.read
	})
	w.waitUntil("the node has registered", func() bool {
		_, ok := r.State().Node(r.node.RaftID())
		return ok
	})
	r.log.take()
	return r
}

// with reloads a configuration and returns what was logged.
func (r *reloaded) with(lines ...string) string {
	r.file.set(r.w.config(1, 1, lines...), nil)
	r.Reload(context.Background())
	return r.log.take()
}

// announced is the address of the node's Sentinel port as the cluster knows it.
func (r *reloaded) announced() raftfsm.Addr {
	n, _ := r.State().Node(r.node.RaftID())
	return n.RESP
}

// A reload can open the Sentinel port once it is free, move it and close it, and the cluster learns
// of each change. A failed reload changes nothing.
func TestReloadOpensMovesAndClosesTheSentinelPort(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		old, err := w.net.Listen(t.Context(), "tcp", "127.0.1.1:26379") // a Sentinel that still runs
		if err != nil {
			t.Fatal(err)
		}
		r := w.reloadable("port 0")
		if a, _ := r.Addr(); a != nil || !r.announced().IsZero() {
			t.Errorf("got port %v, announced %v; want neither", a, r.announced())
		}
		if log := r.with("port 26379", "loglevel debug"); !strings.Contains(log, "test.conf:6: port 26379 is in use") ||
			!strings.Contains(log, "nothing was changed") {
			t.Errorf("in use: got %s; want the log to contain %q and %q",
				log, "test.conf:6: port 26379 is in use", "nothing was changed")
		}
		if a, _ := r.Addr(); a != nil || r.live.Load().LogLevel != "notice" ||
			r.logLevel.Level() != logging.Level("notice") {
			t.Errorf("got port %v, log level %s; want no port and the level notice (%v)", a, r.logLevel.Level(),
				logging.Level("notice"))
		}
		if err := old.Close(); err != nil {
			t.Fatal(err)
		}
		if log := r.with("port 26379", "loglevel debug"); strings.Contains(log, "level=ERROR") ||
			strings.Contains(log, "restart") {
			t.Errorf("free: got %s; want no error and no request to restart in the log", log)
		}
		r.mustCommand("PING")
		if r.logLevel.Level() != logging.Level("debug") {
			t.Errorf("log level %s; want %v", r.logLevel.Level(), logging.Level("debug"))
		}
		at := func(host string, port uint16) func() bool {
			return func() bool { return r.announced() == raftfsm.Addr{Host: host, Port: port} }
		}
		w.waitUntil("the port is announced", at("127.0.1.1", 26379))

		client, err := r.connect(context.Background())
		if err != nil {
			t.Fatal(err)
		}
		log := r.with("port 26400", "grpc-port 26479", "raft-port 26579", "announce-port 7",
			"announce-ip redis.example")
		if !strings.Contains(log, "announce-ip now applies to the sentinel protocol") ||
			!strings.Contains(log, `directives=http-port`) {
			t.Errorf("moved: got %s; want the log to contain %q and %q",
				log, "announce-ip now applies to the sentinel protocol", `directives=http-port`)
		}
		r.mustCommand("PING")
		w.waitUntil("the new announce-ip is announced", at("redis.example", 7))
		if _, err := client.Do(context.Background(), "PING"); err == nil {
			t.Error("a client of the old port is still served")
		}
		if open := w.net.Listening("127.0.1.1"); slices.Contains(open, 26379) || !slices.Contains(open, 26400) {
			t.Errorf("got open ports %v, want only those of the new configuration", open)
		}
		r.with("port 0")
		w.waitUntil("no port is announced", func() bool { return r.announced().IsZero() })
		if a, _ := r.Addr(); a != nil || slices.Contains(w.net.Listening("127.0.1.1"), 26400) {
			t.Errorf("the node listens on %v; want no Sentinel port", a)
		}
		r.stopAndCheck()
	})
}

// The server of a port that was moved or closed is garbage collected.
func TestReloadReleasesTheOldSentinelServer(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		r := w.reloadable("port 26379")
		for _, port := range []string{"26400", "0"} {
			r.mustCommand("PING")
			former := weak.Make(r.sentinel.current.server)
			r.with("port " + port)
			time.Sleep(time.Minute) // the time limits of its last calls
			runtime.GC()
			if former.Value() != nil {
				t.Errorf("port %s: the old server was not garbage collected", port)
			}
		}
		r.stopAndCheck()
	})
}

// An invalid configuration is refused, each error is logged, and the node keeps running unchanged.
func TestReloadRejectsAnInvalidConfiguration(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		dir := t.TempDir()
		r := w.reloadable("port 26379")
		r.file.set(nil, config.Faults{{Text: "one"}, {Text: "two"}}, config.Warning{Text: "odd"})
		r.Reload(context.Background())
		if log := r.log.take(); strings.Count(log, "level=ERROR") != 2 || !strings.Contains(log, "one") ||
			!strings.Contains(log, "two") ||
			!strings.Contains(log, "odd") {
			t.Errorf(
				"faults: got %s; want two errors in the log, which mention %q, %q and %q",
				log,
				"one",
				"two",
				"odd",
			)
		}
		r.file.set(nil, errors.New("no directory"))
		r.Reload(context.Background())
		if log := r.log.take(); !strings.Contains(log, "no directory") {
			t.Errorf("not read: got %s; want it to contain %q", log, "no directory")
		}
		open := len(w.net.Listening("127.0.1.1"))
		for what, lines := range map[string][]string{
			"logfile: open": {"port 26400", "logfile " + filepath.Join(dir, "none", "log")},
		} {
			if log := r.with(lines...); !strings.Contains(log, what) || !strings.Contains(log, "nothing was changed") {
				t.Errorf("%s: got %s; want it to contain %q", what, log, "nothing was changed")
			}
			if a, _ := r.Addr(); a.String() != "127.0.1.1:26379" || len(w.net.Listening("127.0.1.1")) != open {
				t.Errorf("%s: got address %v, open ports %v; want 127.0.1.1:26379 and %v open ports", what, a,
					w.net.Listening("127.0.1.1"), open)
			}
		}
		r.mustCommand("PING")
		r.stopAndCheck()
	})
}

// A reload that fails for another reason does not change the certificate either.
func TestRefusedReloadKeepsTheCertificate(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		authority, _, err := certs.OpenAuthority(w.dir, "test")
		if err != nil {
			t.Fatal(err)
		}
		with := func(name string) string {
			file := filepath.Join(w.dir, name)
			if err := authority.Issue(file+".crt", file+".key", name, name); err != nil {
				t.Fatal(err)
			}
			return fmt.Sprintf("tls-cert-file %s.crt\ntls-key-file %[1]s.key\ntls-ca-cert-file %s", file,
				filepath.Join(w.dir, "ca.crt"))
		}
		secret := filepath.Join(w.dir, "secret")
		if err := os.WriteFile(secret, []byte("sixteen-characters"), 0o600); err != nil {
			t.Fatal(err)
		}
		r := w.reloadable(with("former"))
		next := with("next")
		log := r.with(next, "webhook http://10.0.0.1/", "webhook-secret-file "+secret,
			"webhook-template "+filepath.Join(w.dir, "none"))
		if name := r.certs.Client("").Certificates[0].Leaf.Subject.CommonName; name != "former" ||
			!strings.Contains(log, "nothing was changed") {
			t.Errorf("refused: got the certificate of %s, and the log %s; want that of former", name, log)
		}
		r.with(next)
		if name := r.certs.Client("").Certificates[0].Leaf.Subject.CommonName; name != "next" {
			t.Errorf("reloaded: got the certificate of %s, want that of next", name)
		}
		if log := r.with(next, "port 0", "tls-port 26379"); !strings.Contains(log,
			"this node already listens on port 26379") {
			t.Errorf("TLS on the current port: got %s; want an error that this node already uses the port", log)
		}
		r.stopAndCheck()
	})
}

// A user is removed from the file and ACL LOAD completes while an earlier read is still running.
// The earlier read does not bring the user back.
func TestSlowReloadDoesNotRestoreARemovedUser(t *testing.T) {
	for name, slow := range map[string]func(*reloaded) bool{
		"SIGHUP":   func(r *reloaded) bool { return r.Reload(context.Background()) },
		"ACL LOAD": func(r *reloaded) bool { return r.reloadUsers() == nil },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *harness) {
				r := w.reloadable("user ada on >hush +@all")
				synctest.Wait()
				r.file.mu.Lock()
				r.file.after = func() {
					r.file.set(w.config(1, 1), nil)
					if err := r.reloadUsers(); err != nil {
						t.Error(err)
					}
				}
				r.file.mu.Unlock()
				if done, back := slow(r), r.access.Users().Defines("ada"); !done || back {
					t.Errorf("done: %v, ada may log in: %v; want it done, and ada to stay deleted", done, back)
				}
				r.stopAndCheck()
			})
		})
	}
}

// A reload also changes the log file and the permitted scripts, and logs the changes that it does
// not apply.
func TestReloadChangesLogFileAndScriptsDir(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		dir := t.TempDir()
		file := filepath.Join(dir, "log")
		r := w.reloadable()
		log := r.with("logfile "+file, "scripts-dir "+dir, "log-format json", "protected-mode no", seedLine)
		if log != "" {
			t.Errorf("stderr %q; want no output", log)
		}
		text, err := os.ReadFile(file)
		if err != nil || !strings.Contains(string(text), `directives="log-format, protected-mode"`) ||
			!strings.Contains(string(text), "sentinelctl apply") {
			t.Errorf("got %s, %v; want the log to contain %q and %q",
				text, err, `directives="log-format, protected-mode"`, "sentinelctl apply")
		}
		// The log file is rotated even if the configuration is refused.
		if err := os.Rename(file, file+".1"); err != nil {
			t.Fatal(err)
		}
		r.file.set(nil, errors.New("no directory"))
		r.Reload(context.Background())
		if text, err = os.ReadFile(file); err != nil || !strings.Contains(string(text), "no directory") {
			t.Errorf("rotated: got %s, %v; want the log to contain %q", text, err, "no directory")
		}
		if err := r.checkScript(filepath.Join(dir, "..", "x")); err == nil ||
			!strings.Contains(err.Error(), "is not inside scripts-dir "+dir) {
			t.Errorf("a script outside: got %v; want an error that contains %q", err, "is not inside scripts-dir "+dir)
		}
		if log := r.with(); !strings.Contains(log, "configuration reloaded") {
			t.Errorf("back on stderr: got %q; want it to contain %q", log, "configuration reloaded")
		}
		r.stopAndCheck()
	})
}

// Reloads change the secret on one node after another. No connection breaks, and new connections
// use the new secret. An invalid file changes nothing.
func TestReloadRotatesTheClusterSecret(t *testing.T) {
	tier.Extended(t)
	simulate(t, func(t *testing.T, w *harness) {
		const former, next = "former-former-former", "next-next-next-next"
		write := func(name, secret string) string {
			path := filepath.Join(w.dir, name)
			if err := os.WriteFile(path, []byte(secret), 0o600); err != nil {
				t.Fatal(err)
			}
			return "cluster-secret-file " + path
		}
		var nodes []*runner
		logs := make([]logBuffer, 3)
		for i := range 3 {
			c := w.config(i+1, 3, write(fmt.Sprint("secret", i), former))
			nodes = append(nodes, w.run(c, func(o *Options) {
				o.Stderr = &logs[i]
				o.Reload = func() (*config.Config, []config.Warning, error) { return c, nil, nil }
			}))
		}
		w.waitUntil("a cluster", func() bool { return nodes[0].State().Voters() == 3 })
		term := nodes[0].Status().Term
		for i, n := range nodes {
			write(fmt.Sprint("secret", i), "short")
			if n.Reload(t.Context()) || !strings.Contains(logs[i].take(), "at least 16 characters") {
				t.Error("a secret that is too short was accepted")
			}
			write(fmt.Sprint("secret", i), next)
			if !n.Reload(t.Context()) || !strings.Contains(logs[i].take(), "cluster secret changed") {
				t.Error("the new secret was not accepted, or the change was not logged")
			}
			if !n.Reload(t.Context()) || strings.Contains(logs[i].take(), "cluster secret changed") {
				t.Error("the same secret was logged as a new one")
			}
			time.Sleep(time.Minute)
		}
		for _, n := range nodes {
			if s := n.Status(); s.Term != term || s.LeaderID == "" {
				t.Errorf("got status %+v, want the same leader and term", s)
			}
		}
		nodes[2].stopAndCheck()
		late := w.run(w.config(3, 3, write("secret2", former)))
		time.Sleep(10 * time.Second)
		if s := late.Status(); s.LeaderID != "" {
			t.Errorf("a node with the old secret joined: got %+v; want no leader", s)
		}
		late.stopAndCheck()
		back := w.run(w.config(3, 3, write("secret2", next)))
		w.waitUntil("the node rejoins with the new secret", func() bool { return back.Status().LeaderID != "" })
		for i := range logs {
			if log := logs[i].take(); strings.Contains(log, former) || strings.Contains(log, next) {
				t.Errorf("the log of node %d contains a secret", i+1)
			}
		}
		for _, n := range []*runner{nodes[0], nodes[1], back} {
			n.stop()
		}
		for _, n := range []*runner{nodes[0], nodes[1], back} {
			n.stopAndCheck()
		}
	})
}
