package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// Redis 8.8.0 with I/O threads crashed in about one of 40 switchovers if the old master connected to the
// candidate before its promotion.
func TestSwitchoversWithIOThreads(t *testing.T) {
	tier.Extended(t)
	o := defaultTiming
	o.config = []string{"io-threads 2"}
	s := newLab(t).newGroup("threads", o)
	version, err := s.Servers[0].Info(t.Context(), "server", "redis_version")
	s.must(err)
	rounds := 6
	if strings.HasPrefix(version, "8.") {
		rounds = 100
	}
	for n := range rounds {
		from, to := s.Servers[n%2], s.Servers[1-n%2]
		s.must(from.Client.Incr(t.Context(), "counter").Err())
		s.sentinelctl("switchover", s.Name)
		s.waitSettled(to)
	}
	if got, err := s.Servers[0].Client.Get(t.Context(), "counter").Result(); got != fmt.Sprint(rounds) {
		t.Errorf("the counter is %s, %v; want %d", got, err, rounds)
	}
	if got, err := s.Servers[1].Info(t.Context(), "stats", "sync_full"); got != "0" {
		t.Errorf("the old master needed %s full resyncs, %v; want none", got, err)
	}
}

func TestSwitchoverPromotesReplicaThatIsSaving(t *testing.T) {
	tier.Extended(t)
	s := newLab(t).newGroup("saving", defaultTiming)
	replica := s.Servers[1]
	s.configure(replica, "rdb-key-save-delay", "20000000")
	s.must(replica.Client.BgSave(t.Context()).Err())
	s.sentinelctl("switchover", s.Name)
	if got, err := replica.Info(t.Context(), "persistence", "rdb_bgsave_in_progress"); got != "1" {
		t.Errorf("rdb_bgsave_in_progress is %q, %v; want the save to outlast the switchover", got, err)
	}
	s.checkWritable(replica)
	s.must(replica.Client.FlushAll(t.Context()).Err()) // This ends the child process.
}
