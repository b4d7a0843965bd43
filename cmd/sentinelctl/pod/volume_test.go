package pod

import (
	"context"
	"crypto/tls"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// fillKeys is a script that creates ARGV[1] keys.
const fillKeys = "for i = 1, tonumber(ARGV[1]) do redis.call('SET', 'k' .. i, 1) end return 1"

// unchangedCluster accepts the request to add a replica, but does not add it.
type unchangedCluster struct{ API }

func (unchangedCluster) MonitorMaster(
	context.Context, *sentinelv1.MonitorMasterRequest, ...grpc.CallOption,
) (*sentinelv1.MonitorMasterResponse, error) {
	return &sentinelv1.MonitorMasterResponse{}, nil
}

func TestPodJoinsOnlyAGroupOfItsRelease(t *testing.T) {
	self := masterAt("a-redis-2.a-redis.team.svc").GetAddress()
	for host, want := range map[string]bool{
		"a-redis-0.a-redis.team.svc": true, "b-redis-0.b-redis.team.svc": false, "a-redis-0.a-redis.other.svc": false,
		"ba-redis-0.ba-redis.team.svc": false, "10.0.0.1": false,
	} {
		if err := (&Hooks{Group: Group{ExternalNodes: true}}).checkOwnGroup(
			masterAt(host),
			self,
		); (err == nil) != want {
			t.Errorf("%s: got %v; want to join: %t", host, err, want)
		}
		if err := new(Hooks).checkOwnGroup(masterAt(host), self); err != nil {
			t.Errorf("%s with the release's own nodes, as in a migration: %v", host, err)
		}
	}
}

func TestProbeKeepsAVolumeWithMoreData(t *testing.T) {
	servers, err := launcher.New(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = servers.Close() })
	start := func() (*redis.Client, *sentinelv1.Address) {
		r, err := servers.Redis(launcher.RedisOptions{})
		if err == nil {
			err = r.Start(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		c := redis.NewClient(&redis.Options{Addr: r.Addr()})
		t.Cleanup(func() { _ = c.Close() })
		return c, &sentinelv1.Address{Host: "127.0.0.1", Port: uint32(r.Port())}
	}
	master, masterAddr := start()
	pod, _ := start()
	h := &Hooks{API: unchangedCluster{}, TLSConfig: func(string) (*tls.Config, error) { return nil, nil }}
	group, self := &sentinelv1.Master{
		Address: masterAddr,
		Options: &sentinelv1.MasterOptions{},
	}, masterAt(
		"pod",
	).GetAddress()

	for _, c := range []struct {
		name                       string
		keys, masterKeys, largeKey int
		resync                     bool
	}{
		{name: "new pod", masterKeys: 5, resync: true},
		{name: "empty master", keys: 1},
		{name: "99 more keys", keys: 104, masterKeys: 5, resync: true},
		{name: "100 more keys", keys: 105, masterKeys: 5},
		{name: "under 10% more keys", keys: 10999, masterKeys: 10000, resync: true},
		{name: "one far larger key", keys: 5, masterKeys: 5, largeKey: 30 << 20},
	} {
		pod.ReplicaOf(t.Context(), "NO", "ONE")
		for server, keys := range map[*redis.Client]int{master: c.masterKeys, pod: c.keys} {
			server.FlushAll(t.Context())
			if err := server.Eval(t.Context(), fillKeys, nil, keys).Err(); err != nil {
				t.Fatal(err)
			}
		}
		if c.largeKey > 0 {
			pod.SetRange(t.Context(), "k1", int64(c.largeKey), "x")
		}
		info, err := readInfo(t.Context(), pod)
		if err != nil {
			t.Fatal(err)
		}
		err = h.join(t.Context(), group, self, pod, info)
		if (err == nil) != c.resync || err != nil && !strings.Contains(err.Error(), "run REPLICAOF 127.0.0.1") {
			t.Errorf("%s: got %v, want resync %t", c.name, err, c.resync)
		}
	}
	if h.join(t.Context(), group, self, pod, &detector.Info{Loading: true}) == nil {
		t.Error("a pod that is still loading may be resynced")
	}
}
