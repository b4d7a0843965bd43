package users

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/internal/release"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// In each case, a new leader finds a process whose command rules differ from the committed ones.
func TestRevokedCommandsNeverReturnSilently(t *testing.T) {
	type result struct{ isWritten, isRecorded, isRecordedAtPromotion bool }
	revoked, putBack, kept := result{true, false, false}, result{true, true, false}, result{false, false, true}
	for name, c := range map[string]struct {
		source, process   string
		committed, listed redisacl.Rules
		want              result
	}{
		"no expansion":     {"7.2.4", "8.8.0", "on +@read -keys", "on +@read", revoked},
		"built-in rules":   {"7.0.15", "8.8.0", "on +@all -@dangerous", "on +@all", revoked},
		"no categories":    {"7.0.15", "8.8.0", "on -@all +get", "on -@all +get +flushall", revoked},
		"categories":       {"7.0.15", "8.8.0", "on -@all +@string -set", "on -@all +@string", kept},
		"edited file":      {"7.0.15", "7.0.15", "on +@all", "on +@all -flushall", putBack},
		"edited, upgraded": {"7.2.4", "8.8.0", "on +@read", "on +@read -keys", putBack},
	} {
		m := &raftfsm.Master{RedisUsers: &raftfsm.RedisUsers{Users: redisacl.Users{{Name: "u", Rules: c.committed}}}}
		m.RedisUsers.Commands.Release.Redis = c.source
		p := Process{Release: release.Release{Redis: c.process}}
		plan := p.Plan(m, redisacl.Users{{Name: "u", Rules: c.listed}})
		record := History{}.BeforeRound(m).Reinstate(m, p, plan, time.Time{})
		if got := (result{len(plan.Writes) > 0, record != nil, len(LostRevocations(m, plan, nil)) > 0}); got != c.want {
			t.Errorf("%s: got %+v; want %+v", name, got, c.want)
		}
	}
}
