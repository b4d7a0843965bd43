package demo

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// keyCount is the number of keys that are written before the master restarts without its data.
const keyCount = 1000

// emptyRestart writes keys to the master, then kills and restarts it without persistence, and
// verifies that a replica takes over with all keys.
func (d *demo) emptyRestart(ctx context.Context) error {
	old, err := d.currentMaster(ctx)
	if err != nil {
		return err
	}
	if err := withRedis(old.Addr(), func(c *redis.Client) error {
		pipe := c.Pipeline()
		for n := range keyCount {
			pipe.Set(ctx, fmt.Sprint("key-", n), n, 0)
		}
		pipe.ConfigSet(ctx, "repl-diskless-sync-delay", "5") // This is Redis's default.
		pipe.ConfigRewrite(ctx)
		if _, err := pipe.Exec(ctx); err != nil {
			return err
		}
		return c.Wait(ctx, 2, time.Second).Err()
	}); err != nil {
		return fmt.Errorf("write %d keys: %w", keyCount, err)
	}
	d.printf(
		"\nKilling and immediately restarting the master %s. It has no persistence, so it comes back empty.\n\n  %11s\n",
		old.Addr(),
		"from kill",
	)
	began := time.Now()
	if err := errors.Join(old.Kill(), old.Launch()); err != nil {
		return err
	}
	next, took, err := d.awaitReplacement(ctx, masterName, old.Addr(), began)
	if err != nil {
		return err
	}
	size, err := countKeys(ctx, next)
	if err != nil {
		return err
	}
	f, err := d.newestFailover(ctx)
	if err != nil {
		return err
	}
	d.printf("  %11s  the master is %s, with %d keys\n  %11s  %s\n", formatOffset(took), next, size, "",
		render.Printable(f.GetReason()))
	if size < keyCount {
		return fmt.Errorf("only %d of %d keys are left", size, keyCount)
	}
	return d.awaitSync(ctx, next)
}

// quickCrash enables crash-after-milliseconds, disables the failover cooldown, kills the master and
// prints how long the failover took. The killed server is not restarted.
func (d *demo) quickCrash(ctx context.Context) error {
	const crashAfter = 200
	old, err := d.currentMaster(ctx)
	if err != nil {
		return err
	}
	if _, err := sentinelv1.NewAdminServiceClient(d.clusterClient).UpdateMaster(ctx, &sentinelv1.UpdateMasterRequest{
		Name: masterName, Options: &sentinelv1.MasterOptions{
			CrashAfterMs: new(int64(crashAfter)), FailoverCooldownMs: new(int64(0)),
		},
		UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{"crash_after_ms", "failover_cooldown_ms"}},
	}); err != nil {
		return fmt.Errorf("set crash-after-milliseconds: %w", err)
	}
	if err := d.awaitSync(ctx, old.Addr()); err != nil {
		return err
	}
	d.printf(
		"\nWith crash-after-milliseconds=%d, a crash is detected without waiting for down-after (%d ms). Killing %s permanently.\n\n  %11s\n",
		crashAfter,
		downAfter.Milliseconds(),
		old.Addr(),
		"from kill",
	)
	began := time.Now()
	if err := old.Kill(); err != nil {
		return err
	}
	next, took, err := d.awaitReplacement(ctx, masterName, old.Addr(), began)
	if err != nil {
		return err
	}
	d.printf("  %11s  the master is %s\n", formatOffset(took), next)
	return nil
}

// currentMaster returns the server that is currently the master.
func (d *demo) currentMaster(ctx context.Context) (*launcher.Redis, error) {
	m, err := d.clusterClient.Master(ctx, masterName)
	if err != nil {
		return nil, err
	}
	for _, r := range d.redis {
		if r.Addr() == m.Addr {
			return r, nil
		}
	}
	return nil, fmt.Errorf("the master %s is not one of the three servers", m.Addr)
}

// awaitReplacement waits up to 15 s until the cluster reports an address other than old for the
// named master. It returns that address and the time since began.
func (d *demo) awaitReplacement(
	ctx context.Context,
	name, old string,
	began time.Time,
) (addr string, took time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	for {
		m, err := d.clusterClient.Master(ctx, name)
		if err == nil && m.Addr != old {
			return m.Addr, time.Since(began), nil
		}
		select {
		case <-ctx.Done():
			return "", 0, fmt.Errorf("%s is still the master", old)
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// newestFailover returns the record of the failover with the highest epoch. It is an error if there
// is none.
func (d *demo) newestFailover(ctx context.Context) (*sentinelv1.Failover, error) {
	r, err := sentinelv1.NewAdminServiceClient(d.clusterClient).ListFailovers(ctx,
		&sentinelv1.ListFailoversRequest{Name: masterName})
	if err != nil {
		return nil, err
	}
	var newest *sentinelv1.Failover
	for _, f := range r.GetFailovers() {
		if f.GetEpoch() > newest.GetEpoch() {
			newest = f
		}
	}
	if client.HostPort(newest.GetTo()) == "" {
		return nil, errors.New("there is no record of a failover")
	}
	return newest, nil
}

// awaitSync waits until every node sees the master with both replicas in sync.
func (d *demo) awaitSync(ctx context.Context, master string) error {
	return await(ctx, "every node sees all replicas again", 20*time.Second, func(ctx context.Context) error {
		return d.checkEveryNode(ctx, masterName, func(m *sentinelv1.Master) error { return checkAllUp(m, master, 2) })
	})
}

func withRedis(addr string, do func(*redis.Client) error) error {
	c := redis.NewClient(redisOptions(addr))
	return errors.Join(do(c), c.Close())
}
