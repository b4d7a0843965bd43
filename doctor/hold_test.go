package doctor

import (
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// TestHeldMasterAdviceBacksUpDistinctData checks that each instance with data of its own gets a
// backup command that works on that instance.
func TestHeldMasterAdviceBacksUpDistinctData(t *testing.T) {
	const master = "redis-cli -h r1 -p 6379 --rdb r1-6379.rdb"
	for name, c := range map[string]struct {
		change           func(*scene)
		commands, advice string
	}{
		"replica in sync": {func(*scene) {}, master, "--enforce"},
		"replica of another master": {
			func(s *scene) { s.replica.Info.ReplID = "b" },
			master + "; redis-cli -h r2 -p 6379 --rdb r2-6379.rdb", "--adopt r2:6379",
		},
		"empty master": {
			func(s *scene) { s.master.Info.Keys, s.replica.Info.MasterLinkUp = 0, false },
			"redis-cli -h r2 -p 6379 BGSAVE",
			"REPLICAOF NO ONE and CONFIG REWRITE on it, then: sentinelctl resume m --adopt r2:6379",
		},
		"config-rewrite no": {
			func(s *scene) { s.Options.ConfigRewrite, s.replica.Info.ReplID = false, "b" },
			master + "; redis-cli -h r2 -p 6379 --rdb r2-6379.rdb", "run REPLICAOF NO ONE on it",
		},
		"replica is loading": {
			func(s *scene) { s.replica.Info.Loading, s.replica.Info.MasterLinkUp = true, false },
			master, "copy the RDB and AOF files from the disk of r2:6379",
		},
		"master is loading": {
			func(s *scene) { s.master.Info.Loading, s.replica.Info.MasterLinkUp = true, false },
			"redis-cli -h r2 -p 6379 BGSAVE", "copy the RDB and AOF files from the disk of r1:6379",
		},
		"replica is down": {
			func(s *scene) { s.replica.Down, s.replica.Info = true, nil }, master, "unreachable instance: r2:6379",
		},
	} {
		f := masterFindings(func(s *scene) {
			s.Hold, s.master.Info.Keys, s.replica.Info.Keys, s.replica.Info.MasterLinkUp = &raftfsm.Pause{}, 5, 5, true
		}, c.change)[0]
		if strings.Join(f.Commands[1:], "; ") != c.commands || !strings.Contains(f.Advice, c.advice) {
			t.Errorf("%s: got %q and %q, want %q and %q", name, f.Commands, f.Advice, c.commands, c.advice)
		}
	}
}
