package e2e

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// redisPod is a Redis that is started like a pod of the chart, but without Kubernetes or nodes.
type redisPod struct {
	*testLab
	process            *launcher.Process
	env                []string
	port, data, secret string
}

func newRedisPod(t *testing.T, config ...string) *redisPod {
	t.Helper()
	p := &redisPod{data: t.TempDir(), secret: t.TempDir()}
	run := t.TempDir()
	p.testLab = newEmptyLab(t)
	port, err := p.stage.Port()
	p.must(err)
	server, err := launcher.FindRedis(run)
	p.must(err)
	p.port = fmt.Sprint(port)
	p.env = []string{
		"POD_HOST=127.0.0.1", "PASSWORD=one", "SENTINELD_POD_SECRET_DIR=" + p.secret, "SENTINELD_POD_RUN_DIR=" + run,
		"SENTINELD_POD_PERSISTENCE=true",
		"PATH=" + filepath.Dir(server) + ":" + os.Getenv("PATH"),
		"REDIS_CONF=bind 127.0.0.1\nrequirepass one\nappendonly yes\nlua-time-limit 600000\nport " + p.port +
			"\nappendfsync always\ndir " + p.data + "\n" + strings.Join(config, "\n"),
	}
	p.setSecret("one", "")
	p.process, err = p.stage.Program(launcher.ProgramOptions{
		Name: "pod", Path: "/usr/bin/env",
		Args: slices.Concat(p.env, []string{paths.ctl, "pod", "start", filepath.Join(run, "redis.conf")}),
	})
	p.must(err)
	p.start()
	return p
}

// start starts Redis, and makes it a master when it has loaded its data.
func (p *redisPod) start() {
	p.must(p.process.Launch())
	c := p.login("one")
	p.eventually("Redis serves", waitLimit, func(ctx context.Context) error {
		return c.Do(ctx, "REPLICAOF", "NO", "ONE").Err()
	})
}

func (p *redisPod) login(password string) *redis.Client {
	return p.client("127.0.0.1:"+p.port, password)
}

func (p *redisPod) setSecret(password, secondary string) {
	p.must(os.WriteFile(filepath.Join(p.secret, "password"), []byte(password), 0o600))
	p.must(os.WriteFile(filepath.Join(p.secret, "secondary-password"), []byte(secondary), 0o600))
}

// hook runs "sentinelctl pod" with the arguments, in shell syntax, and checks its exit code.
func (p *redisPod) hook(want int, args string) {
	p.t.Helper()
	code, stdout, stderr := execute(p.t, "env", append(p.env, "sh", "-c", paths.ctl+" pod "+args)...)
	if code != want {
		p.t.Fatalf("pod %s: exit %d, want %d: %s%s", args, code, want, stdout, stderr)
	}
}

func TestPodAppliesTheSecret(t *testing.T) {
	p := newRedisPod(t)
	p.must(p.login("one").ConfigSet(t.Context(), "maxmemory", "1").Err())
	for _, step := range []struct{ password, secondary, valid string }{
		{"one", "two", "one two"}, {"two", "one", "one two"}, {"two", "", "two"}, {"three", "", "two three"},
	} {
		p.setSecret(step.password, step.secondary)
		p.hook(0, "sync "+p.port)
		for _, password := range []string{"one", "two", "three"} {
			config, err := p.login(password).ConfigGet(t.Context(), "masterauth").Result()
			if valid := strings.Contains(step.valid, password); valid != (config["masterauth"] == step.password) {
				t.Errorf("%+v: with the password %s, got %v, %v", step, password, config, err)
			}
		}
	}
	p.hook(5, "check-password PASSWORD")
	p.setSecret("", "")
	p.hook(1, "sync "+p.port)
	p.must(p.login("three").Ping(t.Context()).Err())
}

// TestPodPassesItsZoneToValkey checks that Valkey gets the pod's zone, and that Redis starts without it.
func TestPodPassesItsZoneToValkey(t *testing.T) {
	tier.Extended(t)
	p := newRedisPod(t)
	for _, zone := range []string{"", "east", "not-overwritten"} {
		p.env = append(p.env, "SENTINELD_POD_ZONE="+zone)
		p.hook(0, "ready m "+p.port)
	}
	info, err := p.login("one").InfoMap(t.Context(), "server").Result()
	p.must(err)
	if server := info["Server"]; server["valkey_version"] != "" && server["availability_zone"] != "east" {
		t.Errorf("Valkey reports the zone %q; want east", server["availability_zone"])
	}
}

func TestPodRestoresAnRDBFile(t *testing.T) {
	tier.Extended(t)
	p := newRedisPod(t)
	set := func(value string) { p.must(p.login("one").Set(t.Context(), "key", value, 0).Err()) }
	restartAndExpect := func(want string) {
		t.Helper()
		p.must(p.process.Kill())
		p.start()
		if got, err := p.login("one").Get(t.Context(), "key").Result(); got != want {
			t.Fatalf("got %q, %v; want %q", got, err, want)
		}
	}
	set("backup")
	p.must(p.login("one").Save(t.Context()).Err())
	rdb, err := os.ReadFile(filepath.Join(p.data, "dump.rdb"))
	p.must(err)
	set("newer")
	file := filepath.Join(t.TempDir(), "backup.rdb")
	for _, invalid := range [][]byte{nil, rdb[:len(rdb)-12], append([]byte("REDIS0999"), rdb[9:]...)} {
		p.must(os.WriteFile(file, invalid, 0o600))
		p.hook(5, "restore <"+file)
	}
	restartAndExpect("newer")

	// This file is valid, but selects database 60, which the server does not have.
	p.must(os.WriteFile(file, append([]byte("REDIS0009\xfe\x3c\xff"), make([]byte, 8)...), 0o600))
	p.hook(0, "restore <"+file)
	restartAndExpect("newer")

	// redis-cli --rdb - leaves the delimiter of diskless replication at the end.
	p.must(os.WriteFile(file, append(rdb, strings.Repeat("5e", 20)...), 0o600))
	p.hook(0, "restore <"+file)
	p.hook(0, "restore --cancel")
	restartAndExpect("newer")
	p.hook(0, "restore <"+file)
	p.must(os.Chtimes(filepath.Join(p.data, "restore.rdb"), time.Time{}, time.Now().Add(-2*time.Hour)))
	restartAndExpect("newer")
	p.hook(0, "restore <"+file)
	restartAndExpect("backup")
	if kept, _ := filepath.Glob(filepath.Join(p.data, "before-restore-*", "*")); len(kept) != 2 {
		t.Errorf("kept %q; want the previous RDB file and AOF", kept)
	}
	set("after the restore")
	restartAndExpect("after the restore")
}

func TestPodStopsAfterSecretIsOverwritten(t *testing.T) {
	tier.Extended(t)
	p := newRedisPod(t)
	nodes, err := p.stage.NewCluster(1, launcher.ClusterOptions{
		Binary: paths.node, Config: []string{"requirepass one", "sentinel monitor m 127.0.0.2 " + p.port + " 1"},
	})
	p.must(err)
	p.must(nodes.Start(t.Context()))
	sentinel := p.client(nodes.Addrs()[0], "one")
	p.eventually("the master is monitored", waitLimit, func(ctx context.Context) error {
		return sentinel.Do(ctx, "SENTINEL", "MASTER", "m").Err()
	})
	p.setSecret("two", "")
	p.hook(0, "stop m "+p.port+" --password-file "+p.secret+"/password --endpoints "+nodes.GRPCAddrs()[0])
}

func TestPodLivenessFailsIfRedisIsFrozenButNotIfBusy(t *testing.T) {
	tier.LongOnly(t)
	p := newRedisPod(t)
	p.hook(0, "alive "+p.port)
	p.must(p.process.Freeze())
	p.hook(5, "alive "+p.port)
	for _, busy := range []string{
		`EVAL "while true do end" 0`,
		"CLIENT PAUSE 600000",
		`EVAL "for i=1,5000 do redis.call('SET',i,i) end" 0` + "\nCONFIG SET rdb-key-save-delay 100000\nSAVE",
	} {
		p.must(p.process.Kill())
		p.start()
		conn, err := net.Dial("tcp", "127.0.0.1:"+p.port)
		p.must(err)
		p.stage.Own(conn)
		fmt.Fprintf(conn, "AUTH one\n%s\n", busy)
		p.hook(0, "alive "+p.port)
		p.hook(1, "sync "+p.port) // Redis really is unresponsive.
	}
	p.must(p.process.Kill())
}

func TestPodIsAliveWhileLoading(t *testing.T) {
	tier.Extended(t)
	p := newRedisPod(t, "key-load-delay 100000")
	// These keys take 100 s to load.
	p.must(p.login("one").Eval(t.Context(), "for i=1,1000 do redis.call('SET',i,i) end return 0", nil).Err())
	p.must(p.process.Kill())
	p.must(p.process.Launch())
	p.eventually("Redis listens", waitLimit, func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", "127.0.0.1:"+p.port)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	p.hook(0, "alive "+p.port)
	if err := p.login("one").Get(t.Context(), "1000").Err(); err == nil {
		t.Error("Redis has already loaded its data")
	}
	p.must(p.process.Kill())
}
