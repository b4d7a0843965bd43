package detector

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// A replica with the same file still counts the expired keys, and must not seem to have more than the new master had.
func TestKeysThatExpireAfterAPromotionCountAsInherited(t *testing.T) {
	replica := &Info{Role: raftfsm.RoleReplica, Keys: 400, Expiring: 400}
	promoted := &Info{Role: raftfsm.RoleMaster, Keys: 110, Expiring: 110, Expired: 300}
	if got := new(Start).afterPromotion(replica, promoted, time.Unix(1, 0)).Keys.Total; got != 400 {
		t.Errorf("got %d keys, want 400", got)
	}
}

func TestAgeOfTheLastSave(t *testing.T) {
	const saved = 3*lruClockRange + 100
	for name, c := range map[string]struct {
		clock int64
		want  time.Duration
	}{
		"the server's time": {saved + 7, 7 * time.Second},
		"the LRU clock":     {107, 7 * time.Second},
		"a lagging clock":   {99, 0},
		"no clock":          {-1, 0},
	} {
		p := persistence{clock: c.clock, lastSave: saved}
		if got := p.sinceLastSave(); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
