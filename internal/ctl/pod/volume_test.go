package pod

import (
	"crypto/tls"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/harness"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// fillKeys is a script that creates ARGV[1] keys.
const fillKeys = "for i = 1, tonumber(ARGV[1]) do redis.call('SET', 'k' .. i, 1) end return 1"

func TestProbeKeepsAVolumeWithMoreData(t *testing.T) {
	servers, err := harness.New(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = servers.Close() })
	start := func() (*redis.Client, *sentinelv1.Address) {
		r, err := servers.Redis(harness.RedisOptions{})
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
	h := &Hooks{TLSConfig: func(string) (*tls.Config, error) { return nil, nil }}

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
		err = h.checkDiscardable(t.Context(), "pod:6379", info, masterAddr)
		if (err == nil) != c.resync || err != nil && !strings.Contains(err.Error(), "run REPLICAOF 127.0.0.1") {
			t.Errorf("%s: got %v, want resync %t", c.name, err, c.resync)
		}
	}
	if h.checkDiscardable(t.Context(), "pod:6379", &detector.Info{Loading: true}, masterAddr) == nil {
		t.Error("a pod that is still loading may be resynced")
	}
}
