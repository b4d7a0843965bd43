package redisconn

import (
	"slices"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// atMaxmemory configures a server that is always out of memory. Redis 7.0 and earlier then reject
// every command queued in MULTI.
var atMaxmemory = []string{"maxmemory 1", "maxmemory-policy noeviction"}

func TestMasterAtMaxmemoryIsDemoted(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	to := target(t, realRedis(t, s, launcher.RedisOptions{}).Addr()).Addr
	follow := func(t *testing.T, c *Conn) (int64, error) {
		offset, rewriteErr, err := c.Follow(bounded(t), to, true)
		if rewriteErr != nil {
			t.Errorf("an optional step failed: %v", rewriteErr)
		}
		return offset, err
	}
	for _, tt := range []struct {
		name, acl string
		demote    func(*testing.T, *Conn) (int64, error)
		rejected  bool
	}{
		{name: "failover", acl: "+@all", demote: follow},
		{name: "switchover", acl: "+@all", demote: func(t *testing.T, c *Conn) (int64, error) {
			return c.Demote(bounded(t), to)
		}},
		{name: "only SLAVEOF is permitted", acl: "+@all -replicaof", demote: follow},
		{name: "neither is permitted", acl: "+@all -replicaof -slaveof", demote: follow, rejected: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			old := realRedis(t, s,
				launcher.RedisOptions{Config: append([]string{"user nodes on >pw " + tt.acl}, atMaxmemory...)})
			tg := target(t, old.Addr())
			app := mustDial(t, &Dialer{}, tg, "app")
			tg.User, tg.Pass = "nodes", raftfsm.NewSecret("pw")
			c := mustDial(t, &Dialer{}, tg, "")

			offset, err := tt.demote(t, c)
			info := infoOf(t, c)
			_, appErr := app.Do(bounded(t), "PING")
			if tt.rejected {
				if err == nil || info.Role != raftfsm.RoleMaster || appErr != nil {
					t.Errorf("got error %v, role %v, client error %v; want a rejection that changes nothing", err,
						info.Role, appErr)
				}
				return
			}
			if err != nil || offset < 0 || info.Role != raftfsm.RoleReplica || info.MasterPort != int(to.Port) {
				t.Errorf("got error %v, offset %d, role %v; want a replica of %s and its offset", err, offset,
					info.Role, to)
			}
			if CauseOf(appErr) != raftfsm.CauseReset {
				t.Errorf("the client got %v; want it to be disconnected", appErr)
			}
		})
	}
}

func TestPermissionsAreCheckedAtMaxmemory(t *testing.T) {
	t.Parallel()
	r := realRedis(t, newStage(t),
		launcher.RedisOptions{Config: append([]string{"user nodes on >pw +@all -replicaof -slaveof"}, atMaxmemory...)})
	tg := target(t, r.Addr())
	tg.User, tg.Pass = "nodes", raftfsm.NewSecret("pw")
	got, err := mustDial(t, &Dialer{}, tg, "").CheckPermissions(bounded(t))
	if err != nil || !slices.Equal(got.Denied, []string{"replicaof"}) {
		t.Errorf("got %+v, %v; want only replicaof to be denied, and no error", got, err)
	}
}
