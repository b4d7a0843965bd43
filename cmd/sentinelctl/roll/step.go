package roll

import (
	"cmp"
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/hook"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/operation"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/poll"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/rollplan"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// runPlan performs the steps of a plan, running steps with the same number concurrently. After an
// error, the running steps finish and no new step starts.
//
// For a resumed restart, it first ends any maintenance that the earlier run left behind, and
// finally waits until the instances in plan.Done are in sync.
func (r *Runner) runPlan(ctx context.Context, plan rollplan.Plan, masters []*sentinelv1.Master) error {
	// End the maintenance that an earlier, killed run of this restart left behind.
	for _, m := range masters {
		for _, in := range m.GetInstances() {
			if in.GetMaintenance().GetReason() != r.Plan.Reason {
				continue
			}
			if err := r.endMaintenance(ctx, in.GetAddress()); err != nil {
				return err
			}
		}
	}
	var together errgroup.Group
	for i, s := range plan.Steps {
		together.Go(func() error { return r.runStep(ctx, s) })
		if i+1 < len(plan.Steps) && plan.Steps[i+1].Number == s.Number {
			continue
		}
		if err := together.Wait(); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, r.MaxWait)
	defer cancel()
	return r.awaitMembersInSync(ctx, plan.Done)
}

// runStep performs the switchovers of a step, restarts its instances and waits until they are in
// sync, all within MaxWait. A step without a host only switches over, to return a master to its
// original instance.
func (r *Runner) runStep(ctx context.Context, s rollplan.Step) error {
	ctx, cancel := context.WithTimeout(ctx, r.MaxWait)
	defer cancel()
	for _, w := range s.Switchovers {
		if err := r.switchOver(ctx, s, w); err != nil {
			return err
		}
	}
	if s.Host == "" {
		return nil
	}
	if err := r.restart(ctx, s); err != nil {
		return err
	}
	return r.awaitMembersInSync(ctx, s.Members)
}

// awaitOtherReplicas waits until the replicas of the named master are in sync, except for the
// members of the step and replicas in maintenance mode or quarantine. It returns the master, or an
// error if the master is paused, held or unresponsive.
func (r *Runner) awaitOtherReplicas(ctx context.Context, s rollplan.Step, name string) (*sentinelv1.Master, error) {
	m, err := r.Switcher.AwaitInSync(ctx, name, func(at string) bool {
		return !slices.ContainsFunc(s.Members, func(in rollplan.Member) bool { return in.Address == at })
	})
	if err != nil {
		return nil, err
	}
	if err := rollplan.CheckMaster(m); err != nil {
		return nil, exit.Checkf("%w", err)
	}
	return m, nil
}

// switchOver performs the switchover w, after waiting until the replicas outside the step are in
// sync. It fails without switching if the master is no longer w.From, or if an instance that the
// step does not restart is too old to resync from the new master. If promoting w.To would harm clients,
// it promotes an alternative or fails.
func (r *Runner) switchOver(ctx context.Context, s rollplan.Step, w rollplan.Switchover) error {
	m, err := r.awaitOtherReplicas(ctx, s, w.Master)
	if err != nil {
		return err
	}
	at := client.HostPort(m.GetAddress())
	if substitute, _ := r.substitutes.Load(w.From); at != w.From && at != substitute {
		return exit.Checkf("the master of %s is now %s, but the plan expected %s", w.Master, at, w.From)
	}
	if at == w.To { // The substitute is the instance that the master should return to.
		return nil
	}
	if w.To, err = r.chooseTarget(ctx, s, w); err != nil {
		return err
	}
	if err := rollplan.CheckVersions(m, w.To, s.Members); err != nil {
		return exit.Checkf("%w", err)
	}
	r.Console.Progressf("step %d: switching %s over to %s", s.Number, w.Master, w.To)
	_, err = r.Switcher.SwitchTo(ctx, w.Master, w.To, r.OperationPrefix+operation.NewID())
	return err
}

// chooseTarget returns the replica to promote in the switchover w. A restart since the planning may have
// changed the settings of w.To.
func (r *Runner) chooseTarget(ctx context.Context, s rollplan.Step, w rollplan.Switchover) (string, error) {
	var harms map[string]string
	err := poll.Until(ctx, func() (err error) {
		harms, err = r.readHarms(ctx, w.Master)
		return err
	})
	if err != nil {
		return "", err
	}
	to, err := w.Target(harms)
	if err != nil {
		return "", exit.Checkf("%w", err)
	}
	if to != w.To {
		r.substitutes.Store(w.To, to)
		r.Console.Progressf("step %d: %s", s.Number, render.HarmSentence(w.To, harms[w.To]))
	}
	return to, nil
}

// restart puts the members of a step into maintenance mode, runs the --exec command, and waits for
// the new processes, but not for them to catch up. It first waits until the other replicas are in
// sync. It ends the maintenance before it returns, even after an error.
func (r *Runner) restart(ctx context.Context, s rollplan.Step) (err error) {
	before := map[rollplan.Member]*sentinelv1.Instance{}
	defer func() {
		// The cluster must manage the instances again, because a restarted replica may not know its
		// master.
		for _, in := range before {
			err = cmp.Or(err, r.endMaintenance(ctx, in.GetAddress()))
		}
	}()
	for _, in := range s.Members {
		m, err := r.awaitOtherReplicas(ctx, s, in.Master)
		if err != nil {
			return err
		}
		at, err := session.ParseAddress(in.Address)
		if err != nil {
			return err
		}
		now := render.InstanceAt(m, at)
		if err := rollplan.CheckQuarantine(in.Master, now); err != nil {
			return exit.Checkf("%w", err)
		}
		if now.GetMaintenance() != nil || now.GetObservation().GetRunId() == "" {
			return exit.Checkf(
				"instance %s of %s was put into maintenance mode or forgotten during the rolling restart",
				in.Address, in.Master,
			)
		}
		// Record it first, because a request may take effect even if its response is lost.
		before[in] = now
		if err := r.startMaintenance(ctx, at, slices.Contains(s.Unprotected, in.Master)); err != nil {
			return err
		}
	}
	if err := r.awaitSafeToRestart(ctx, s, rollplan.Host(before[s.Members[0]])); err != nil {
		return err
	}
	r.Console.Progressf("step %d: running the command with HOST=%s PORT=%d", s.Number, s.Host, s.Port)
	if err := hook.Run(ctx, r.Console.Err, r.Command, s.Host, s.Port); err != nil {
		return err
	}
	for _, in := range s.Members {
		if in.Restarts {
			if err := r.awaitNewProcess(ctx, s, in.Master, before[in]); err != nil {
				return err
			}
		}
	}
	return nil
}

// startMaintenance puts an instance into maintenance mode for MaxWait, and retries while the
// cluster is unreachable. force allows the last promotable replica. It fails if the instance is
// already in maintenance mode for another reason.
func (r *Runner) startMaintenance(ctx context.Context, at *sentinelv1.Address, force bool) error {
	q := &sentinelv1.StartMaintenanceRequest{
		Instance: at, Reason: r.Plan.Reason, DurationMs: r.MaxWait.Milliseconds(), Force: force, KeepExisting: true,
	}
	return poll.Until(ctx, func() error {
		resp, err := r.API.StartMaintenance(ctx, q)
		return cmp.Or(err, r.checkMaintenance(resp.GetMaster(), at))
	})
}

// endMaintenance ends the maintenance that this roll started. It ignores the cancellation of ctx,
// and retries for up to Timeout, for example during an election. If another maintenance has
// replaced this roll's, endMaintenance keeps that maintenance and returns a failed check.
func (r *Runner) endMaintenance(ctx context.Context, at *sentinelv1.Address) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.Timeout)
	defer cancel()
	var replaced error
	err := poll.Until(ctx, func() error {
		resp, err := r.API.EndMaintenance(ctx, &sentinelv1.EndMaintenanceRequest{Instance: at, Reason: &r.Plan.Reason})
		replaced = r.checkMaintenance(resp.GetMaster(), at)
		return err
	})
	if err != nil {
		r.Console.Noticef("warning: %s may stay in maintenance mode for up to %v. "+
			"To end its maintenance now, even if another operator started it, run: sentinelctl maintenance end %s",
			client.HostPort(at), r.MaxWait, text.Args(client.HostPort(at)))
	}
	return cmp.Or(err, replaced)
}

// checkMaintenance fails if an instance is in a maintenance that this roll did not start.
func (r *Runner) checkMaintenance(m *sentinelv1.Master, at *sentinelv1.Address) error {
	p := render.InstanceAt(m, at).GetMaintenance()
	if p == nil || p.GetReason() == r.Plan.Reason {
		return nil
	}
	return exit.Checkf(
		"instance %s of %s was put into maintenance mode for another reason (%q), and stays in maintenance mode. "+
			"If the instance has not restarted or is unreachable, wait until that maintenance ends before you resume",
		client.HostPort(at),
		m.GetName(),
		p.GetReason(),
	)
}

// awaitSafeToRestart waits until every affected master can accept writes without the members of the
// step. A fenced master may depend on a particular replica. If the command affects the whole host,
// awaitSafeToRestart also fails if an instance on that host is not in maintenance mode, such as one
// added after planning.
func (r *Runner) awaitSafeToRestart(ctx context.Context, s rollplan.Step, host string) error {
	for _, in := range s.Members {
		err := poll.Until(ctx, func() error {
			e, err := r.API.ExplainMaster(ctx, &sentinelv1.ExplainMasterRequest{Name: in.Master})
			if slices.ContainsFunc(e.GetWritesNeed(), func(a *sentinelv1.Address) bool {
				return client.HostPort(a) == in.Address
			}) {
				return poll.NotYet("the master of %s would reject writes without replica %s", in.Master, in.Address)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	if r.Plan.ByInstance {
		return nil
	}
	all, err := r.NewReader().Masters(ctx)
	for _, m := range all.GetMasters() {
		for _, in := range m.GetInstances() {
			if rollplan.IsOn(in, host) && in.GetMaintenance() == nil {
				return exit.Checkf("instance %s of %s is on the same host, but is not in the plan",
					client.HostPort(in.GetAddress()), m.GetName())
			}
		}
	}
	return err
}

// awaitNewProcess waits until an instance responds with a new run ID and has loaded its data. It
// fails if the new process runs an older release than its master.
func (r *Runner) awaitNewProcess(ctx context.Context, s rollplan.Step, name string, before *sentinelv1.Instance) error {
	at := client.HostPort(before.GetAddress())
	return poll.Until(ctx, func() error {
		resp, err := r.API.GetMaster(ctx, &sentinelv1.GetMasterRequest{Name: name})
		m := resp.GetMaster()
		in, master := render.InstanceAt(m, before.GetAddress()), render.InstanceAt(m, m.GetAddress())
		switch o := in.GetObservation(); {
		case err != nil:
			return err
		case !o.GetConnected() || o.GetAuthRejected() || o.GetRunId() == "":
			return poll.NotYet("instance %s of %s has not come back; check its log and start it", at, name)
		case o.GetRunId() == before.GetObservation().GetRunId():
			return poll.NotYet("instance %s of %s is still the same process; the --exec command must restart it", at,
				name)
		case o.GetLoading():
			return poll.NotYet("instance %s of %s is still loading its data; increase --max-wait", at, name)
		}
		if err := rollplan.CheckResync(in, master, "its master"); err != nil {
			return exit.Checkf("instance %s of %s came back with %w", at, name, err)
		}
		r.Console.Progressf("step %d: %s is back, running %s", s.Number, at, rollplan.Version(in))
		return nil
	})
}

// awaitMembersInSync waits until each member replicates from its master and has caught up. It fails
// if a member was quarantined.
func (r *Runner) awaitMembersInSync(ctx context.Context, members []rollplan.Member) error {
	for _, in := range members {
		m, err := r.Switcher.AwaitInSync(ctx, in.Master, func(at string) bool { return at == in.Address })
		if err != nil {
			return err
		}
		for _, now := range m.GetInstances() {
			if client.HostPort(now.GetAddress()) == in.Address && now.GetQuarantine() != nil {
				return exit.Checkf("instance %s of %s was quarantined after its restart; see sentinelctl status",
					in.Address, in.Master)
			}
		}
	}
	return nil
}
