package lost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/preview"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/quarantine"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/redislogin"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/replay"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Copier copies the keys that exist only on a replica to its master.
type Copier struct {
	Cluster Cluster
	API     quarantine.API
	Redis   Redis
	Console *console.Console
	// Timeout limits the wait for the replica to catch up.
	Timeout time.Duration
	// Yes skips the confirmation prompt.
	Yes bool
	// KeepQuarantine leaves a quarantined replica quarantined even if the master has all its data.
	KeepQuarantine bool
}

// Run copies the keys that exist only on the replica at the given address to the master called
// name, and prints the keys whose values differ. It never overwrites a key.
//
// If the replica is quarantined, Run asks for confirmation first. If the master has all of the
// replica's data after the copy, Run ends the quarantine unless KeepQuarantine is set, and the
// replica then resyncs.
func (cp *Copier) Run(ctx context.Context, name string, at *sentinelv1.Address) error {
	return preview.Repeat(cp.Console, cp.Yes, func() error { return cp.confirmAndCopy(ctx, name, at) })
}

// confirmAndCopy is one attempt of [Copier.Run].
func (cp *Copier) confirmAndCopy(ctx context.Context, name string, at *sentinelv1.Address) error {
	m, err := cp.Cluster.CommittedMaster(ctx, name)
	if err != nil {
		return err
	}
	from := client.HostPort(at)
	if from == client.HostPort(m.GetAddress()) ||
		!slices.ContainsFunc(m.GetInstances(), func(in *sentinelv1.Instance) bool {
			return client.HostPort(in.GetAddress()) == from
		}) {
		return exit.With(exit.Refused,
			fmt.Errorf("%s is not a replica of %s; see sentinelctl replicas %s", from, name, text.Args(name)))
	}
	quarantined := render.InstanceAt(m, at).GetQuarantine() != nil
	if quarantined {
		if err := cp.confirmQuarantineCopy(ctx, m, at); err != nil {
			return err
		}
	}
	c := replay.Copy{Wait: cp.Timeout}
	c.OnProgress = func(visited int) {
		cp.Console.SetActivity("copied %s; checked %d in this pass", text.Count(c.Copied, "key"), visited)
	}
	if c.Master, err = cp.Redis.Dial(ctx, m, m.GetAddress(), "master"); err != nil {
		return err
	}
	defer c.Master.Close()
	if c.Replica, err = cp.Redis.Dial(ctx, m, at, "slave"); err != nil {
		return err
	}
	defer c.Replica.Close()
	if quarantined {
		return cp.copyQuarantined(ctx, &c, m, at)
	}
	err = runCopy(ctx, &c)
	save := cp.Redis.CLICommand(m, at)
	if errors.Is(err, replay.ErrNotInSync) {
		err = fmt.Errorf("%w. Increase --timeout, or save the replica's data and copy its RDB file: %s BGSAVE", err,
			save)
	}
	lines, document := copyReport(&c)
	for _, k := range c.Differ {
		lines = append(lines, "differs; unchanged on both instances: "+k.Short())
	}
	if len(c.NotCompared) > 0 {
		lines = append(lines, "not compared (larger than 1 MiB, or modified during the comparison): "+
			text.JoinFirstFew(shortNames(c.NotCompared), ", "))
	}
	if len(c.Differ)+len(c.NotCompared) > 0 {
		lines = append(
			lines,
			"the replica will lose its own values at its next full resync; to save them, run: "+save+" --rdb replica.rdb",
		)
	}
	return cmp.Or(redislogin.WithLoginHint(err), cp.Console.PrintLines(document, lines...))
}

// runCopy runs a copy, and reports an unknown outcome if the master did not respond to a write.
func runCopy(ctx context.Context, c *replay.Copy) error {
	err := c.Run(ctx)
	if errors.Is(err, replay.ErrCopyUnconfirmed) && ctx.Err() == nil {
		return exit.With(exit.Unknown, err)
	}
	return err
}

// confirmQuarantineCopy explains the effects of a copy from a quarantined instance, and
// asks for confirmation. Unless KeepQuarantine is set, it first checks that the cluster would end
// the quarantine.
func (cp *Copier) confirmQuarantineCopy(ctx context.Context, m *sentinelv1.Master, at *sentinelv1.Address) error {
	then := ""
	if !cp.KeepQuarantine {
		if err := quarantine.CheckDiscard(ctx, cp.API, m, at); err != nil {
			return err
		}
		then = ". If the master then has all of its data, the quarantine ends and the instance resyncs. " +
			"If any key or function library differs, the instance stays quarantined"
	}
	cp.Console.Noticef(
		"warning: %s is quarantined, so it has not received recent deletions. Keys that were deleted on the master will come back.",
		client.HostPort(at),
	)
	err := cp.Console.Confirm(cp.Yes, "copy the missing keys from %s to the master %s%s",
		quarantine.WithKeyCount(m, at), quarantine.WithKeyCount(m, m.GetAddress()), then)
	if err != nil {
		return err
	}
	// A former master may still accept the keys, and would lose them in its resync.
	now, err := cp.Cluster.CommittedMaster(ctx, m.GetName())
	if err != nil {
		return err
	}
	return preview.CheckMaster(m, now)
}

// copyQuarantined copies the keys that only the quarantined instance has to the master, and prints
// the result. It ends the quarantine only if the master provably has all of the instance's data,
// and KeepQuarantine is not set.
func (cp *Copier) copyQuarantined(
	ctx context.Context,
	c *replay.Copy,
	m *sentinelv1.Master,
	at *sentinelv1.Address,
) error {
	c.Detached = true
	err := runCopy(ctx, c)
	switch {
	case redis.HasErrorPrefix(err, "MASTERDOWN"):
		err = fmt.Errorf(
			"%w\nallow reads on the quarantined instance, repeat the command, and then restore the setting: %s CONFIG SET replica-serve-stale-data yes",
			err,
			cp.Redis.CLICommand(m, at),
		)
	case redis.HasErrorPrefix(err, "NOREPLICAS"):
		err = fmt.Errorf(
			"%w\nallow writes without replicas, repeat the command, and then restore the setting: %s CONFIG SET min-replicas-to-write 0",
			err,
			cp.Redis.CLICommand(m, m.GetAddress()),
		)
	case errors.Is(err, replay.ErrEvicted):
		err = fmt.Errorf("%w\nraise the master's maxmemory, and repeat the command", err)
	}
	if err != nil {
		err = fmt.Errorf("the copy is incomplete, so %s stays quarantined: %w", client.HostPort(at), err)
	}
	ends := err == nil && c.MasterHasAllData() && !cp.KeepQuarantine
	if ends {
		_, err = cp.API.DiscardQuarantine(ctx, quarantine.DiscardRequest(m, at))
		ends = err == nil
	}
	lines, document := differenceReport(c)
	switch {
	case ends:
		lines = append(lines, quarantine.EndedMessage(at))
	case err != nil:
	case c.MasterHasAllData():
		lines = append(lines, "the instance stays quarantined; to resync it: "+discardCommand(m, at))
	default:
		lines = append(lines, cp.nextSteps(c, m, at)...)
	}
	document["quarantine_ended"] = ends
	return cmp.Or(redislogin.WithLoginHint(err), cp.Console.PrintLines(document, lines...))
}

// copyReport returns the part of the result that every copy has, as text and as JSON.
func copyReport(c *replay.Copy) (lines []string, document map[string]any) {
	lines = []string{
		fmt.Sprintf("copied %s from %s to the master %s", text.Count(c.Copied, "key"), c.Replica.Addr, c.Master.Addr),
	}
	return lines, map[string]any{
		"copied": c.Copied, "differ": toStrings(c.Differ), "not_compared": toStrings(c.NotCompared),
	}
}
