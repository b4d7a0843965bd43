package redisconn

import (
	"os"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestRealSaveConfigWithLimitsChangesOnlyTheFile(t *testing.T) {
	t.Parallel()
	for name, config := range map[string][]string{
		"default": nil, "out of memory": {"maxmemory 1"}, "without MULTI": {"user default on nopass ~* +@all -multi"},
	} {
		t.Run(name, func(t *testing.T) {
			r := realRedis(t, newStage(t), launcher.RedisOptions{Config: config})
			c := mustDial(t, &Dialer{}, target(t, r.Addr()), "n")
			if err := c.SaveConfigWithLimits(bounded(t), raftfsm.WriteLimits{ToWrite: 2, MaxLag: 7}); err != nil {
				t.Fatal(err)
			}
			if got, err := c.WriteLimits(bounded(t)); err != nil || got != (raftfsm.WriteLimits{MaxLag: 10}) {
				t.Errorf("got %+v, %v; want the default limits", got, err)
			}
			file, err := os.ReadFile(r.Dir() + "/redis.conf")
			for _, want := range []string{"min-replicas-to-write 2", "min-replicas-max-lag 7"} {
				if !strings.Contains(string(file), want) {
					t.Errorf("the file has %q, %v; want %q", file, err, want)
				}
			}
		})
	}
}
