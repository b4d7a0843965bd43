package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// secureLab is a cluster and its Redis servers, which accept only TLS. The nodes require a client
// certificate and a password.
type secureLab struct {
	*testLab
	certs     string
	sentinels []string
	endpoints []string
	secret    string
	nodes     [3]*launcher.Process
	configure func(i int, cluster string) // writes the configuration of a node
	plain     bool                        // if true, sentinelctl connects without TLS
}

// file returns a path in the certificate directory.
func (f *secureLab) file(name ...string) string {
	return filepath.Join(append([]string{f.certs}, name...)...)
}

// passwordFile returns the path of a new file that contains the password.
func (f *secureLab) passwordFile(password string) string {
	f.t.Helper()
	path := filepath.Join(f.t.TempDir(), "password")
	f.must(os.WriteFile(path, []byte(password+"\n"), 0o600))
	return path
}

// ctl runs sentinelctl with the client certificate and the given credentials. An empty user means
// the default user.
func (f *secureLab) ctl(user, password string, args ...string) (string, error) {
	f.t.Helper()
	global := []string{"--endpoints", strings.Join(f.endpoints, ","), "--password-file", f.passwordFile(password)}
	if !f.plain {
		global = append(global, "--cacert", f.file("ca.crt"), "--cert", f.file("client", "client.crt"), "--key",
			f.file("client", "client.key"))
	}
	if user != "" {
		global = append(global, "--user", user)
	}
	ctx, cancel := context.WithTimeout(f.t.Context(), waitLimit)
	defer cancel()
	out, err := exec.CommandContext(ctx, paths.ctl, append(global, args...)...).CombinedOutput()
	return string(out), err
}

func (f *secureLab) port() int {
	f.t.Helper()
	p, err := f.stage.Port()
	f.must(err)
	return p
}

// newSecureLab starts three nodes with the given value of tls-cluster.
func newSecureLab(t *testing.T, cluster string) *secureLab {
	t.Helper()
	f := &secureLab{testLab: newEmptyLab(t), certs: t.TempDir()}
	if out, err := exec.CommandContext(t.Context(), paths.ctl, "tls", "init", "--dir", f.certs,
		"node.example").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	f.secret = f.file("secret")
	f.must(os.WriteFile(f.secret, []byte("a secret of enough letters\n"), 0o600))
	var grpc, resp, raft []int
	for range 3 {
		grpc, resp, raft = append(grpc, f.port()), append(resp, f.port()), append(raft, f.port())
	}
	for i := range 3 {
		f.endpoints = append(f.endpoints, fmt.Sprint("127.0.0.1:", grpc[i]))
		f.sentinels = append(f.sentinels, fmt.Sprint("127.0.0.1:", resp[i]))
	}
	dirs := [3]string{t.TempDir(), t.TempDir(), t.TempDir()}
	f.configure = func(i int, cluster string) {
		lines := append(
			f.tlsDirectives(resp[i]),
			fmt.Sprint("node-id n", i+1),
			fmt.Sprint("grpc-port ", grpc[i]),
			fmt.Sprint("raft-port ", raft[i]),
			"http-port 0",
			"dir "+dirs[i],
			"cluster-peers "+strings.Join(f.endpoints, " "),
			"bootstrap-expect 3",
			"cluster-secret-file "+f.secret,
			"tls-cluster "+cluster,
			"requirepass door",
			"user app on >hush &* +ping +subscribe +psubscribe +sentinel|get-master-addr-by-name +sentinel|sentinels +sentinel|replicas",
		)
		f.must(os.WriteFile(filepath.Join(dirs[i], "node.conf"), []byte(strings.Join(lines, "\n")+"\n"), 0o600))
	}
	for i := range f.nodes {
		f.configure(i, cluster)
		var err error
		f.nodes[i], err = f.stage.Program(launcher.ProgramOptions{
			Name: fmt.Sprint("n", i+1), Path: paths.node, Args: []string{filepath.Join(dirs[i], "node.conf")},
		})
		f.must(err)
		f.must(f.nodes[i].Launch())
	}
	return f
}

// waitHealthy waits until the cluster is healthy.
func (f *secureLab) waitHealthy(what string) {
	f.t.Helper()
	f.eventually(what, waitLimit, func(context.Context) error {
		out, err := f.ctl("", "door", "status", "--wait", "healthy")
		if err != nil {
			err = fmt.Errorf("%w: %s", err, out)
		}
		return err
	})
}

// waitStatus waits until the output of sentinelctl status contains all the words, and returns it.
func (f *secureLab) waitStatus(words ...string) (out string) {
	f.t.Helper()
	f.eventually(fmt.Sprintf("status prints %q", words), waitLimit, func(context.Context) error {
		out, _ = f.ctl("", "door", "status") // It fails if it finds a problem.
		for _, w := range words {
			if !strings.Contains(out, w) {
				return fmt.Errorf("it prints:\n%s", out)
			}
		}
		return nil
	})
	f.t.Logf("$ sentinelctl status\n%s", out)
	return out
}

// tlsDirectives returns TLS configuration lines that both Redis and sentineld accept.
func (f *secureLab) tlsDirectives(port int) []string {
	return []string{
		"port 0", fmt.Sprint("tls-port ", port), "tls-cert-file " + f.file("node.example", "node.crt"),
		"tls-key-file " + f.file("node.example", "node.key"),
		"tls-ca-cert-file " + f.file("ca.crt"), "tls-replication yes",
	}
}

// adminCtl runs sentinelctl as the default user and returns its output. It fails the test if the
// command fails.
func (f *secureLab) adminCtl(args ...string) string {
	f.t.Helper()
	out, err := f.ctl("", "door", args...)
	if err != nil {
		f.t.Fatalf("%q: %v: %s", args, err, out)
	}
	return strings.TrimSpace(out)
}

// master returns the master's address as HOST:PORT.
func (f *secureLab) master() string {
	f.t.Helper()
	return strings.ReplaceAll(f.adminCtl("get-master-addr", "m"), " ", ":")
}

// waitFailoverReady waits until a failover of the master would succeed.
func (f *secureLab) waitFailoverReady() {
	f.t.Helper()
	f.eventually("a failover would succeed", waitLimit, func(context.Context) error {
		// Use explain, because ckquorum does not report a master whose replicas are not known yet.
		out, err := f.ctl("", "door", "explain", "m")
		if err != nil {
			err = fmt.Errorf("%w: %s", err, out)
		}
		return err
	})
}

// clientTLS returns the TLS configuration of an application, with its certificate and the CA.
func (f *secureLab) clientTLS() *tls.Config {
	f.t.Helper()
	text, err := os.ReadFile(f.file("ca.crt"))
	f.must(err)
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(text)
	own, err := tls.LoadX509KeyPair(f.file("client", "client.crt"), f.file("client", "client.key"))
	f.must(err)
	return &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{own}, MinVersion: tls.VersionTLS12}
}

// connect returns a TLS client for one server.
func (f *secureLab) connect(r *launcher.Redis, password string) *redis.Client {
	f.t.Helper()
	c := redis.NewClient(&redis.Options{Addr: r.Addr(), Password: password, TLSConfig: f.clientTLS(), MaxRetries: -1})
	f.t.Cleanup(func() { _ = c.Close() })
	return c
}

// startServers starts a master with two replicas.
func (f *secureLab) startServers(config ...string) []*launcher.Redis {
	f.t.Helper()
	var all []*launcher.Redis
	for i := range 3 {
		o := launcher.RedisOptions{Port: f.port()}
		o.Config = append(f.tlsDirectives(o.Port), config...)
		if i > 0 {
			o.ReplicaOf = all[0].Addr()
		}
		r, err := f.stage.Redis(o)
		f.must(err)
		f.must(r.Launch())
		all = append(all, r)
	}
	for _, r := range all {
		f.eventually(r.Name()+" answers", waitLimit, func(ctx context.Context) error {
			if err := f.connect(r, "").Ping(ctx).Err(); err != nil && !strings.HasPrefix(err.Error(), "NOAUTH") {
				return err
			}
			return nil
		})
	}
	return all
}

// TestClientFollowsFailoverWithTLSAndACLUsers runs a cluster with users and with TLS on every port and
// link, and checks that a client follows a failover.
func TestClientFollowsFailoverWithTLSAndACLUsers(t *testing.T) {
	f := newSecureLab(t, "yes")
	f.waitHealthy("the cluster is formed")
	servers := f.startServers()
	if out, err := f.ctl("app", "hush", "monitor", "m", "127.0.0.1", fmt.Sprint(servers[0].Port()), "2"); err == nil ||
		!strings.Contains(out, "sentinel monitor") {
		t.Errorf("monitor as a user without that ACL permission: %v, %s; want a refusal", err, out)
	}
	if out, err := f.ctl("", "wrong", "masters"); err == nil || !strings.Contains(out, "wrong password") {
		t.Errorf("a wrong password: %v, %s; want an error with \"wrong password\"", err, out)
	}
	f.adminCtl("monitor", "m", "127.0.0.1", fmt.Sprint(servers[0].Port()), "2")
	f.adminCtl("set", "m", "down-after-milliseconds=1000")

	app := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName: "m", SentinelAddrs: f.sentinels, SentinelUsername: "app", SentinelPassword: "hush",
		TLSConfig: f.clientTLS(),
	})
	defer func() { _ = app.Close() }()
	write := func(key string) {
		t.Helper()
		f.eventually("writes "+key, waitLimit, func(ctx context.Context) error {
			err := app.Set(ctx, key, "x", 0).Err()
			if err != nil {
				out, _ := f.ctl("", "door", "explain", "m")
				err = fmt.Errorf("%w; %s", err, out)
			}
			return err
		})
	}
	write("before")
	// Redis sends nothing for up to a second after a full resync.
	f.eventually("both replicas have the key", waitLimit, func(ctx context.Context) error {
		n, err := app.Wait(ctx, 2, time.Second).Result()
		if err == nil && n < 2 {
			err = fmt.Errorf("%d have", n)
		}
		return err
	})
	f.waitFailoverReady()
	f.must(servers[0].Kill())
	write("after")
	if n, err := app.Exists(t.Context(), "before", "after").Result(); err != nil || n != 2 {
		t.Errorf("%d of 2 keys are there, %v; want both and no error", n, err)
	}

	// A cluster user can authenticate at every node, and its removal takes effect on every node.
	f.adminCtl("user", "set", "ada", "on", ">late", "+@all")
	everywhere := func(what string, in bool) {
		t.Helper()
		f.eventually(what, waitLimit, func(ctx context.Context) error {
			for _, at := range f.sentinels {
				c := redis.NewClient(&redis.Options{
					Addr: at, Username: "ada", Password: "late", TLSConfig: f.clientTLS(), MaxRetries: -1,
					DialTimeout: time.Second,
				})
				err := c.Ping(ctx).Err()
				_ = c.Close()
				if (err == nil) != in {
					return fmt.Errorf("%s: %w", at, err)
				}
			}
			return nil
		})
	}
	everywhere("the user ada authenticates at every node", true)
	if out, err := f.ctl("ada", "late", "user", "remove", "ada"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	everywhere("every node rejects the user ada", false)
}

// TestClusterStaysHealthyWhileEnablingAndDisablingTLS moves a running cluster to TLS and back, node by
// node, through the mode "optional". The cluster must be healthy after every step.
func TestClusterStaysHealthyWhileEnablingAndDisablingTLS(t *testing.T) {
	tier.Extended(t)
	f := newSecureLab(t, "no")
	f.plain = true
	f.waitHealthy("the cluster is formed")
	for _, step := range []struct {
		mode string
		// plain selects the transport of sentinelctl that every node accepts during this step.
		plain bool
	}{{"optional", true}, {"yes", false}, {"optional", false}, {"no", true}} {
		f.plain = step.plain
		for i, n := range f.nodes {
			f.configure(i, step.mode)
			f.must(n.Stop())
			f.must(n.Launch())
			f.waitHealthy(fmt.Sprintf("tls-cluster %s on node %d", step.mode, i+1))
		}
	}
}

// TestFailoverWorksDuringCredentialRotation rotates the certificates, the cluster secret and the Redis
// password while the cluster runs. The master dies during each rotation and must be replaced.
func TestFailoverWorksDuringCredentialRotation(t *testing.T) {
	tier.Extended(t)
	f := newSecureLab(t, "yes")
	f.waitHealthy("the cluster is formed")
	servers := f.startServers("requirepass one", "masterauth one")
	f.adminCtl("monitor", "m", "127.0.0.1", fmt.Sprint(servers[0].Port()), "2", "--set", "auth-pass=one")
	f.adminCtl("set", "m", "down-after-milliseconds=1000", "failover-cooldown=0")
	die := func(what string) *launcher.Redis {
		t.Helper()
		f.waitFailoverReady()
		at := f.master()
		i := slices.IndexFunc(servers, func(r *launcher.Redis) bool { return r.Addr() == at })
		if i < 0 {
			t.Fatalf("%s is not a server of this test", at)
		}
		f.must(servers[i].Kill())
		f.eventually("a new master while "+what+" is changed", waitLimit, func(context.Context) error {
			if f.master() == at {
				return errors.New("there is no new master yet")
			}
			return nil
		})
		return servers[i]
	}

	f.must(os.RemoveAll(f.file("node.example")))
	if out, err := exec.CommandContext(t.Context(), paths.ctl, "tls", "init", "--dir", f.certs,
		"node.example").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	dead := die("the certificate")
	f.must(dead.Launch())

	f.must(os.WriteFile(f.secret, []byte("another secret of enough letters\n"), 0o600))
	f.must(f.nodes[0].Signal(syscall.SIGHUP))
	dead = die("the cluster's secret")
	f.must(dead.Launch())
	for _, n := range f.nodes[1:] {
		f.must(n.Signal(syscall.SIGHUP))
	}
	f.waitHealthy("every node knows the new secret")

	if out := f.adminCtl("set", "m", "auth-pass=two"); !strings.Contains(out, "not accepted yet") {
		t.Errorf("set auth-pass printed %s; want a note that the password is not accepted yet", out)
	}
	f.waitFailoverReady()
	at := f.master()
	for _, r := range servers {
		if r.Addr() != at {
			c := f.connect(r, "one")
			f.must(c.ConfigSet(t.Context(), "masterauth", "two").Err())
			f.must(c.ConfigSet(t.Context(), "requirepass", "two").Err())
		}
	}
	die("the password")
}
