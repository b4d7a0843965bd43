package e2e

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// distantServer is a Redis server that the nodes and the other servers reach only through a slow link at the address
// at. The client of the test bypasses that link.
type distantServer struct {
	*launcher.Redis
	at     string
	client *redis.Client
}

// startDistantServers starts a master and two replicas with TLS and a password, and waits until they replicate.
func (f *secureLab) startDistantServers(password string, roundTrip time.Duration) (all []distantServer) {
	f.t.Helper()
	for i := range 3 {
		o := launcher.RedisOptions{Port: f.port()}
		at := newSlowLink(f.t, fmt.Sprint("127.0.0.1:", o.Port), roundTrip)
		_, announced, err := net.SplitHostPort(at)
		f.must(err)
		o.Config = append(f.tlsDirectives(o.Port), "replica-announce-port "+announced, "requirepass "+password,
			"masterauth "+password)
		if i > 0 {
			o.ReplicaOf = all[0].at
		}
		r, err := f.stage.Redis(o)
		f.must(err)
		f.must(r.Launch())
		all = append(all, distantServer{r, at, f.connect(r, password)})
		f.eventually(r.Name()+" responds", waitLimit, func(ctx context.Context) error {
			return all[i].client.Ping(ctx).Err()
		})
	}
	return all
}

// writeEverywhere writes a key to the master, and waits until so many replicas have it.
func (f *secureLab) writeEverywhere(master distantServer, key string, replicas int64) {
	f.t.Helper()
	f.eventually("the replicas have "+key, waitLimit, func(ctx context.Context) error {
		if err := master.client.Set(ctx, key, "x", 0).Err(); err != nil {
			return err
		}
		n, err := master.client.Wait(ctx, int(replicas), time.Second).Result()
		if err == nil && n < replicas {
			err = fmt.Errorf("%d have it", n)
		}
		return err
	})
}

// TestLongestRoundTripToRedis runs a switchover and a failover over the slowest supported links, with TLS.
func TestLongestRoundTripToRedis(t *testing.T) {
	tier.LongOnly(t)
	const password = "secret"
	f := newSecureLab(t, "yes")
	f.waitHealthy("the cluster is formed")
	servers := f.startDistantServers(password, detector.MaxRoundTrip)
	f.writeEverywhere(servers[0], "first", 2)
	host, port, err := net.SplitHostPort(servers[0].at)
	f.must(err)
	f.adminCtl("--timeout", "20s", "monitor", "m", host, port, "2")
	f.adminCtl("--timeout", "20s", "set", "m", "auth-pass="+password,
		fmt.Sprint("down-after-milliseconds=", 10*detector.MaxRoundTrip.Milliseconds()))
	checkServed := func() {
		t.Helper()
		f.waitFailoverReady()
		if out := f.waitStatus("Clients are served"); strings.Contains(out, "stalled") {
			t.Errorf("status reports stalls:\n%s", out)
		}
	}
	checkServed()
	out, _ := f.ctl("", "door", "--timeout", "20s", "doctor", "--max-wait", "20s", "-o", "json")
	for _, code := range []string{"instance_distant", "instance_silent", "instance_unvisited", "master_stalls"} {
		if !strings.Contains(out, `"findings"`) || strings.Contains(out, `"`+code+`"`) {
			t.Errorf("doctor prints %s; want findings without %s", out, code)
		}
	}

	t.Log(f.adminCtl("--timeout", "20s", "switchover", "m", "--to", servers[1].at, "--verbose"))
	f.writeEverywhere(servers[1], "second", 2)
	checkServed()

	began := time.Now()
	f.must(servers[1].Kill())
	var promoted distantServer
	f.eventually("a new master", waitLimit, func(context.Context) error {
		master := f.master()
		for _, promoted = range []distantServer{servers[0], servers[2]} {
			if promoted.at == master {
				return nil
			}
		}
		return fmt.Errorf("the master is %s", master)
	})
	t.Logf("a new master after %v", time.Since(began))
	f.must(servers[1].Launch())
	f.writeEverywhere(promoted, "third", 2)
	if n, err := promoted.client.Exists(t.Context(), "first", "second").Result(); err != nil || n != 2 {
		t.Errorf("the new master has %d of 2 keys, %v; want both", n, err)
	}
	checkServed()
}
