package drill

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/hook"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/poll"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/promotion"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/replay"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/rollplan"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// crashMaster runs the crash stage after confirmation, and refuses if the master changed or became
// unhealthy during the prompt. It pauses client writes on the Redis master, waits until the crash
// cannot lose any, runs the crash command, and waits for the failover. It neither restarts the
// crashed instance nor switches back.
func (d *Runner) crashMaster(ctx context.Context) error {
	o := d.original.GetOptions()
	down := ms(min(cmp.Or(o.GetCrashAfterMs(), o.GetDownAfterMs()), o.GetDownAfterMs()))
	what := fmt.Sprintf(
		"kill the process of %s, the master of %s. Clients will be unable to write for about %v, and for up to %v longer if the replicas, the disk or the command are slow",
		client.HostPort(d.original.GetAddress()),
		d.Master,
		down,
		2*d.MaxWait,
	)
	if err := d.checkHost(ctx); err != nil {
		return err
	}
	if err := d.Console.Confirm(d.Yes, "%s", what); err != nil {
		return err
	}
	if d.Yes {
		d.Console.Noticef("this will %s", what)
	}
	// The master may have changed while the prompt was open.
	now, err := d.API.GetMaster(ctx, &sentinelv1.GetMasterRequest{Name: d.Master})
	if err != nil {
		return err
	}
	if !proto.Equal(now.GetMaster().GetAddress(), d.original.GetAddress()) {
		return exit.With(exit.Refused,
			fmt.Errorf("drill refused, nothing was changed: the master of %s has changed since the drill started",
				d.Master))
	}
	d.original = now.GetMaster()
	if _, err := d.checkPreconditions(ctx); err != nil {
		return err
	}
	if err := d.checkHost(ctx); err != nil {
		return err
	}
	return d.runStage(ctx, "crash", func(ctx context.Context, s *stage) error {
		master, err := d.Redis.Dial(ctx, d.original, d.original.GetAddress(), "master")
		if err != nil {
			return err
		}
		defer master.Close()
		process, err := master.Info(ctx, "server")
		if err != nil {
			return err
		}
		// The client name keeps the nodes from reporting the pause as a problem. The drill also
		// works without the name.
		_, _ = master.Do(ctx, "CLIENT", "SETNAME", doctor.DrillClientName)
		// The pause expires automatically in case sentinelctl is killed.
		lease := 2*d.MaxWait + 2*time.Second
		if _, err := master.Do(ctx, "CLIENT", "PAUSE", strconv.FormatInt(lease.Milliseconds(), 10),
			"WRITE"); err != nil {
			return exit.With(exit.Refused,
				fmt.Errorf(
					"drill refused, nothing was changed: cannot pause writes (requires Redis 6.2 or later and the ACL permission client|pause): %w",
					err,
				))
		}
		lift := func() {
			if _, err := master.Do(context.WithoutCancel(ctx), "CLIENT", "UNPAUSE"); err != nil {
				d.Console.Noticef("warning: writes may stay paused for up to %v: %v", lease, err)
			}
		}
		if err := d.awaitWritesSafe(ctx, master); err != nil {
			lift()
			return err
		}
		// The command gets a second MaxWait after the crash, because it may go on to start Redis.
		running, stop := context.WithTimeout(ctx, 2*d.MaxWait)
		defer stop()
		var command sync.WaitGroup
		defer command.Wait()
		failed := make(chan error, 1)
		command.Go(func() {
			failed <- hook.Run(running, d.Console.Err, d.Crash, d.original.GetAddress().GetHost(),
				d.original.GetAddress().GetPort())
		})
		if err := d.awaitProcessExit(ctx, process["run_id"], failed); err != nil {
			stop()
			command.Wait()
			lift()
			return err
		}
		return d.awaitFailover(ctx, s, process["run_id"])
	})
}

// checkHost refuses a crash command without $PORT, which may kill every instance on the host, if
// [hostCrashRisk] finds a risk of data loss.
func (d *Runner) checkHost(ctx context.Context) error {
	if hook.UsesPort(d.Crash) {
		return nil
	}
	all, err := d.NewReader().Masters(ctx)
	if err != nil {
		return err
	}
	if risk := hostCrashRisk(d.original, all.GetMasters()); risk != "" {
		return exit.With(exit.Refused, fmt.Errorf("drill refused, nothing was changed: "+
			"a command without $PORT may affect the whole host. %s, "+
			"or use $PORT in the command to kill only one instance", risk))
	}
	return nil
}

// hostCrashRisk explains why killing every instance on the host of the master m could lose data,
// and how to avoid that: another master runs on the host, or no replica on another host could take
// over. It returns "" if neither applies.
func hostCrashRisk(m *sentinelv1.Master, all []*sentinelv1.Master) string {
	host := rollplan.Host(render.InstanceAt(m, m.GetAddress()))
	var others []string
	for _, other := range all {
		if other.GetName() != m.GetName() && rollplan.IsOn(render.InstanceAt(other, other.GetAddress()), host) {
			others = append(others, other.GetName())
		}
	}
	if len(others) > 0 {
		return fmt.Sprintf("The master of %s is on the same host, and its writes would not be paused. "+
			"Switch that master over first", text.JoinFirstFew(others, ", "))
	}
	survives := func(in *sentinelv1.Instance) bool {
		return isCandidate(m, in) && in.GetQuarantine() == nil && !rollplan.IsOn(in, host)
	}
	if !slices.ContainsFunc(m.GetInstances(), survives) {
		return fmt.Sprintf("Every replica of %s that could take over is also on %s, so all data could be lost. "+
			"Add a replica on another host", m.GetName(), host)
	}
	return ""
}

// isCandidate reports whether an instance is a replica of m that is not in maintenance mode and may
// ever be promoted. It does not check health, lag or quarantine.
func isCandidate(m *sentinelv1.Master, in *sentinelv1.Instance) bool {
	return in.GetRole() != sentinelv1.Role_ROLE_MASTER && in.GetMaintenance() == nil && promotion.IsEverPossible(m, in)
}

// originalRunID returns the run ID of the process at the original master's address, or "" if no
// master responds there.
func (d *Runner) originalRunID(ctx context.Context) string {
	s, err := d.Redis.Dial(ctx, d.original, d.original.GetAddress(), "master")
	if err != nil {
		return ""
	}
	defer s.Close()
	info, _ := s.Info(ctx, "server")
	return info["run_id"]
}

// awaitWritesSafe waits up to MaxWait until every instance that could be the master after the crash
// has all writes. The caller must have paused writes.
//
// It waits for every candidate replica, because a failover selects by priority first. It also waits
// for the master's own disk: a service manager may restart Redis before the failover, and the
// replicas then resync from the data that Redis loaded. If AOF is disabled and there are unsaved
// changes, it sends BGSAVE, unless NoSave is set.
func (d *Runner) awaitWritesSafe(ctx context.Context, master *replay.Server) error {
	ctx, cancel := context.WithTimeout(ctx, d.MaxWait)
	defer cancel()
	has, err := master.Info(ctx, "replication")
	if err != nil {
		return err
	}
	goal, _ := strconv.ParseInt(has["master_repl_offset"], 10, 64)
	for _, in := range d.original.GetInstances() {
		if !isCandidate(d.original, in) {
			continue
		}
		replica, err := d.Redis.Dial(ctx, d.original, in.GetAddress(), "slave")
		if err != nil {
			return err
		}
		err = poll.Until(ctx, func() error {
			info, err := replica.Info(ctx, "replication")
			if offset, _ := strconv.ParseInt(info["slave_repl_offset"], 10, 64); err == nil &&
				(offset < goal || info["master_replid"] != has["master_replid"]) {
				return poll.NotYet("replica %s did not catch up within %v (--max-wait)", replica.Addr, d.MaxWait)
			}
			return err
		})
		replica.Close()
		if err != nil {
			return err
		}
	}
	err = poll.Until(ctx, func() error {
		disk, err := master.Info(ctx, "persistence")
		switch {
		case err != nil:
			return err
		case disk["aof_enabled"] == "1":
			if disk["aof_buffer_length"] == "0" {
				return nil
			}
		case d.NoSave || disk["rdb_changes_since_last_save"] == "0":
			return nil
		case disk["rdb_bgsave_in_progress"] == "0" && !d.savedRDB:
			if _, err := master.Do(ctx, "BGSAVE"); err != nil {
				return err
			}
			d.savedRDB = true
		}
		return poll.NotYet(
			"the master did not save its data within %v; check its log, then increase --max-wait or use --no-save",
			d.MaxWait,
		)
	})
	return cmp.Or(err, ctx.Err())
}

// awaitProcessExit waits until the original master no longer responds with the run ID in process.
// Any failure to query the master counts as an exit. It gives up after MaxWait, or if ended
// delivers an error from the crash command.
func (d *Runner) awaitProcessExit(ctx context.Context, process string, ended <-chan error) error {
	within, cancel := context.WithTimeout(ctx, d.MaxWait)
	defer cancel()
	return poll.Until(within, func() error {
		var failed error
		select {
		case failed = <-ended:
		default:
		}
		if d.originalRunID(ctx) != process {
			return ctx.Err()
		}
		return cmp.Or(failed,
			poll.NotYet(
				"the master's process was still running %v after the command started; writes are no longer paused",
				d.MaxWait,
			))
	})
}

// awaitFailover waits until the cluster has replaced the crashed master, and records the failovers
// in s. crashed is the run ID of the killed process. It fails if Redis restarted first and remains
// the master, or after down-after-milliseconds plus recoveryTimeout.
func (d *Runner) awaitFailover(ctx context.Context, s *stage, crashed string) error {
	ctx, cancel := context.WithTimeout(ctx, ms(d.original.GetOptions().GetDownAfterMs())+recoveryTimeout)
	defer cancel()
	s.Happened = "the master's process stopped responding"
	return poll.Until(ctx, func() error {
		past, err := d.API.ListFailovers(ctx, &sentinelv1.ListFailoversRequest{Name: d.Master})
		if err != nil {
			return err
		}
		since := slices.DeleteFunc(past.GetFailovers(), func(f *sentinelv1.Failover) bool {
			return f.GetBegunRevision() <= d.original.GetRevision()
		})
		if slices.ContainsFunc(since, (*sentinelv1.Failover).GetSwitched) {
			for _, f := range slices.Backward(since) {
				d.recordFailover(ctx, s, f)
			}
			return nil
		}
		// Once a replica is in sync with a restarted master, there will be no failover.
		e, err := d.API.ExplainMaster(ctx, &sentinelv1.ExplainMasterRequest{Name: d.Master})
		if err != nil {
			return err
		}
		resp, err := d.API.GetMaster(ctx, &sentinelv1.GetMasterRequest{Name: d.Master})
		m := resp.GetMaster()
		stillMaster := err == nil && m.GetEpoch() == d.original.GetEpoch() && m.GetFailover() == nil
		if stillMaster && e.GetCanSwitchover() && render.InstanceAt(m, m.GetAddress()).GetRunId() != crashed {
			s.Happened = "Redis restarted before the failover and is still the master"
			return exit.Checkf(
				"no failover was attempted, because the service manager restarted Redis first; use a command that keeps Redis stopped",
			)
		}
		return cmp.Or(err, poll.NotYet("no replica has taken over; see sentinelctl status"))
	})
}
