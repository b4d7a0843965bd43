package clients

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/youmark/pkcs8"

	"github.com/raftsentinel/raftsentinel/internal/certs"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// caller describes a client that looks up a master.
type caller struct {
	user, password string
	// tls selects plaintext, TLS with a client certificate, or TLS without one.
	tls tlsMode
	// usesSecondPort is true if the client connects to the file's port 26380 instead of 26379.
	usesSecondPort bool
}

type tlsMode int

const (
	noTLS tlsMode = iota
	tlsWithCert
	tlsWithoutCert
)

// samples maps typical redis-sentinel configuration files to the clients that each must accept. The
// test replaces only the ports 26379 and 26380, the path /etc/redis and the master's address
// 10.0.0.5 6379.
var samples = map[string][]caller{
	"requirepass.conf": {
		{password: "correct-horse-battery"}, {user: "default", password: "correct-horse-battery"},
	},
	"quoted.conf":      {{password: `tin & "copper" #9`}},
	"named-users.conf": {{user: "shop", password: "shop-word"}, {user: "peer", password: "peer-word"}},
	"rewritten.conf":   {{password: "written by hand"}},
	"aclfile.conf": {
		{password: "by the list"}, {user: "billing", password: "one"}, {user: "billing", password: "another"},
	},
	"aclfile-and-requirepass.conf": {{password: "by the list"}},
	"two-passwords.conf":           {{password: "spring"}, {password: "summer"}},
	"categories.conf":              {{}, {user: "keeper", password: "all-keys"}},
	"capitals.conf":                {{password: "Tabs And Capitals"}},
	"crlf.conf":                    {{password: "from windows"}, {user: "guest", password: "welcome"}},
	"tls.conf":                     {{tls: tlsWithCert}},
	"tls-and-password.conf":        {{password: "through the wire", tls: tlsWithoutCert}},
	"tls-beside.conf": {
		{password: "either-way"},
		{password: "either-way", tls: tlsWithCert, usesSecondPort: true},
		{password: "either-way", tls: tlsWithoutCert, usesSecondPort: true},
	},
	"tls-replication.conf": {{user: "app", password: "front", tls: tlsWithCert}},
	"tls-1.2.conf":         {{tls: tlsWithCert}},
	"tls-user.conf":        {{tls: tlsWithCert}, {user: "front", password: "by hand", tls: tlsWithoutCert}},
	"tls-stock.conf":       {{tls: tlsWithCert}},
	"tls-key-pass.conf":    {{password: "behind-the-door", tls: tlsWithoutCert}},
	"chart.conf":           {{password: "chart-secret"}},
	"compose.conf":         {{}, {user: "admin", password: "compose"}},
}

// TestNodeAcceptsTypicalSentinelConfigFiles starts a node with each file, and looks up the master with
// go-redis and redis-cli.
func TestNodeAcceptsTypicalSentinelConfigFiles(t *testing.T) {
	t.Parallel()
	s := newLab(t)
	files, err := filepath.Glob(filepath.Join("testdata", "samples", "*.conf"))
	if err != nil || len(files) != len(samples) {
		t.Fatalf("%d files, want %d, %v", len(files), len(samples), err)
	}
	pki := newPKI(t)
	list, err := os.ReadFile(filepath.Join("testdata", "samples", "users.acl"))
	if err == nil {
		err = os.WriteFile(pki.file("users.acl"), list, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	// Both servers accept plaintext and TLS. The second requires the password that the files set
	// with auth-pass.
	open := pki.redis(t, s)
	guarded := pki.redis(t, s, `requirepass "vault key"`, `user watcher on ">vault key" ~* &* +@all`)
	for _, file := range files {
		name := filepath.Base(file)
		t.Run(name, func(t *testing.T) {
			if *useRedisSentinel && name == "tls-stock.conf" {
				t.Skip("OpenSSL finds a CA in tls-ca-cert-dir only by the hash of its name")
			}
			if *useRedisSentinel && name == "tls-user.conf" {
				t.Skip("this setting needs Redis 8.6 or Valkey 9.0")
			}
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			master := open
			if strings.Contains(strings.ToLower(string(text)), "auth-pass") {
				master = guarded
			}
			port := portOf(master.plain)
			if strings.Contains(string(text), "tls-replication yes") {
				port = portOf(master.tls)
			}
			first, second := freePort(t, s), freePort(t, s)
			conf := filepath.Join(t.TempDir(), name)
			written := strings.NewReplacer("26379", first, "26380", second, "/etc/redis", pki.dir, "10.0.0.5 6379",
				"127.0.0.1 "+port).Replace(string(text))
			if err := os.WriteFile(conf, []byte(written), 0o600); err != nil {
				t.Fatal(err)
			}
			node := startSample(t, s, name, conf)
			for _, c := range samples[name] {
				at := net.JoinHostPort("127.0.0.1", first)
				if c.usesSecondPort {
					at = net.JoinHostPort("127.0.0.1", second)
				}
				pki.checkLookup(t, node, at, c, port)
			}
			if err := node.Stop(); err != nil {
				t.Error(err)
			}
		})
	}
}

// startSample starts a node, or redis-sentinel, with a configuration file. Flags add the missing
// settings, and override those that would reach outside the test.
func startSample(t *testing.T, s *lab.Lab, name, conf string) *launcher.Process {
	t.Helper()
	path, args := sentineld(t),
		[]string{conf, "--grpc-port", freePort(t, s), "--raft-port", freePort(t, s), "--http-port", "0"}
	if *useRedisSentinel {
		redisServer, err := launcher.FindRedis(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		path, args = redisServer, []string{conf, "--sentinel", "--daemonize", "no"}
	}
	p, err := s.Program(launcher.ProgramOptions{
		Name: strings.TrimSuffix(name, ".conf"), Path: path,
		Args: append(args, "--bind", "127.0.0.1", "--dir", t.TempDir()),
	})
	if err == nil {
		err = p.Launch()
	}
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func freePort(t *testing.T, s *lab.Lab) string {
	t.Helper()
	p, err := s.Port()
	if err != nil {
		t.Fatal(err)
	}
	return strconv.Itoa(p)
}

// pki is a directory with a CA, a certificate for 127.0.0.1, an encrypted copy of its key, and a
// client certificate.
type pki struct{ dir string }

func newPKI(t *testing.T) pki {
	t.Helper()
	p := pki{t.TempDir()}
	a, _, err := certs.OpenAuthority(p.dir, "samples")
	if err == nil {
		err = errors.Join(a.Issue(p.file("node.crt"), p.file("node.key"), "node", "127.0.0.1"),
			a.Issue(p.file("client.crt"), p.file("client.key"), "client"), os.Mkdir(p.file("authorities"), 0o700))
	}
	if err == nil {
		err = errors.Join(os.WriteFile(p.file("authorities", "ca.crt"), a.PEM, 0o600),
			p.encryptKey("node.key", "locked.key", "open sesame"))
	}
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// encryptKey writes an encrypted copy of a private key.
func (p pki) encryptKey(from, to, password string) error {
	text, err := os.ReadFile(p.file(from))
	if err != nil {
		return err
	}
	block, _ := pem.Decode(text)
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return err
	}
	der, err := pkcs8.MarshalPrivateKey(key, []byte(password), nil)
	if err != nil {
		return err
	}
	return os.WriteFile(p.file(to), pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: der}), 0o600)
}

func (p pki) file(name ...string) string { return filepath.Join(append([]string{p.dir}, name...)...) }

// config returns a client's TLS configuration, or nil for [noTLS].
func (p pki) config(t *testing.T, how tlsMode) *tls.Config {
	t.Helper()
	if how == noTLS {
		return nil
	}
	text, err := os.ReadFile(p.file("ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	c := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}
	c.RootCAs.AppendCertsFromPEM(text)
	if how == tlsWithCert {
		own, err := tls.LoadX509KeyPair(p.file("client.crt"), p.file("client.key"))
		if err != nil {
			t.Fatal(err)
		}
		c.Certificates = []tls.Certificate{own}
	}
	return c
}

// server has the plaintext and TLS addresses of a Redis server.
type server struct{ plain, tls string }

func (p pki) redis(t *testing.T, s *lab.Lab, config ...string) server {
	t.Helper()
	port := freePort(t, s)
	config = append(config, "tls-port "+port, "tls-cert-file "+p.file("node.crt"),
		"tls-key-file "+p.file("node.key"), "tls-ca-cert-file "+p.file("ca.crt"))
	r, err := s.Redis(launcher.RedisOptions{Config: config})
	if err == nil {
		err = r.Start(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	return server{r.Addr(), net.JoinHostPort("127.0.0.1", port)}
}

// checkLookup checks that go-redis and redis-cli get the master's local port from a node. If the
// default user has a password, it also checks that a client without it is rejected.
func (p pki) checkLookup(t *testing.T, node *launcher.Process, at string, c caller, port string) {
	t.Helper()
	goRedis := func(user, password string) ([]string, error) {
		client := redis.NewSentinelClient(&redis.Options{
			Addr: at, Username: user, Password: password, TLSConfig: p.config(t, c.tls), MaxRetries: -1,
		})
		defer func() { _ = client.Close() }()
		ctx, cancel := context.WithTimeout(t.Context(), lab.Limit)
		defer cancel()
		return client.GetMasterAddrByName(ctx, lab.MasterName).Result()
	}
	want := []string{"127.0.0.1", port}
	lab.Poll.For(t, fmt.Sprintf("%+v looks up the master", c), func(context.Context) error {
		if err := checkRunning(node); err != nil {
			t.Fatal(err)
		}
		got, err := goRedis(c.user, c.password)
		if err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("the reply is %q", got)
		}
		return err
	})
	if c.password != "" && c.user == "" {
		if got, err := goRedis("", ""); err == nil || !strings.HasPrefix(err.Error(), "NOAUTH") {
			t.Errorf("without a password: %q, %v", got, err)
		}
	}

	var args []string
	if c.tls != noTLS {
		args = append(args, "--tls", "--cacert", p.file("ca.crt"))
	}
	if c.tls == tlsWithCert {
		args = append(args, "--cert", p.file("client.crt"), "--key", p.file("client.key"))
	}
	if c.user != "" {
		args = append(args, "--user", c.user)
	}
	if c.password != "" {
		args = append(args, "--pass", c.password)
	}
	args = append(args, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", lab.MasterName)
	if got := redisCLI(t, at, args...); got != fmt.Sprintf("1) %q\n2) %q", want[0], want[1]) {
		t.Errorf("redis-cli as %+v: %s", c, got)
	}
}
