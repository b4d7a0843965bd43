package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// All hosts reboot, and the configuration files make the instance with the oldest data the master of the others.
func TestHoldKeepsTheCopiesThatAnOperatorChoosesFrom(t *testing.T) {
	tier.Extended(t)
	s := newLab(t).newGroup("held", groupOptions{})
	ctx, master, outdated, replica := t.Context(), s.Servers[0], s.Servers[1], s.Servers[2]
	s.appendToConfigFile(outdated, "replicaof no one\nrepl-diskless-sync-delay 5")
	s.must(errors.Join(outdated.Client.Save(ctx).Err(), outdated.Kill()))
	s.writeKeys(master, "new:", quarantinedKeys-1, 0)
	s.sentinelctl("pause", s.Name) // No failover may begin before both replicas are back.
	for _, v := range []*server{replica, master} {
		s.appendToConfigFile(v, "replicaof "+strings.Replace(outdated.At, ":", " ", 1))
		s.must(errors.Join(v.Client.Save(ctx).Err(), v.Kill()))
	}
	s.must(errors.Join(outdated.Restart(ctx), replica.Restart(ctx)))
	s.sentinelctl("resume", s.Name, "--force")
	s.waitFinding("held")
	s.must(master.Restart(ctx))
	for _, v := range []*server{replica, master} {
		s.eventually(v.Name()+" is detached", waitLimit, func(ctx context.Context) error {
			if role, err := v.Role(ctx); !strings.HasPrefix(role, "slave 127.0.0.1:1 ") {
				return fmt.Errorf("it reports %q, %w", role, err)
			}
			return nil
		})
	}

	s.sentinelctl("resume", s.Name, "--enforce", "--yes")
	s.waitSettled(master)
	for _, v := range s.Servers {
		if got, err := v.Client.DBSize(ctx).Result(); got != quarantinedKeys {
			t.Errorf("%s: got %d keys, %v; want %d", v.Name(), got, err, quarantinedKeys)
		}
	}
}
