// Package roll performs the rolling restart of "sentinelctl roll". Package rollplan plans the steps.
package roll

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/failback"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/majority"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/rollplan"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// API is the part of the gRPC API that a rolling restart uses.
type API interface {
	failback.API
	ExplainMaster(context.Context, *sentinelv1.ExplainMasterRequest,
		...grpc.CallOption) (*sentinelv1.ExplainMasterResponse, error)
	StartMaintenance(context.Context, *sentinelv1.StartMaintenanceRequest,
		...grpc.CallOption) (*sentinelv1.StartMaintenanceResponse, error)
	EndMaintenance(context.Context, *sentinelv1.EndMaintenanceRequest,
		...grpc.CallOption) (*sentinelv1.EndMaintenanceResponse, error)
}

// Reader reads the cluster state. [session.Reader] implements it.
type Reader interface {
	Master(ctx context.Context, name string) (*sentinelv1.GetMasterResponse, error)
	Masters(ctx context.Context) (*sentinelv1.ListMastersResponse, error)
	Nodes(ctx context.Context) (*sentinelv1.ListNodesResponse, error)
	Failovers(ctx context.Context, q *sentinelv1.ListFailoversRequest,
		limit int) (*sentinelv1.ListFailoversResponse, error)
	IsLocal() bool
}

// Switcher waits for replicas and performs switchovers. [operation.Tracker] implements it.
type Switcher interface {
	AwaitInSync(ctx context.Context, name string, wanted func(address string) bool) (*sentinelv1.Master, error)
	SwitchTo(ctx context.Context, name, to, requestID string) (*sentinelv1.Failover, error)
}

// Options describe a rolling restart.
type Options struct {
	// Plan holds the planner's options. The runner sets Host, First and Harms.
	Plan rollplan.Options
	// Command is the shell command that restarts Redis.
	Command string
	// Host, if set, limits the restart to the instances on that host.
	Host string
	// Force accepts steps during which a master has no promotable replica.
	Force bool
	// DryRun only prints the plan.
	DryRun bool
	// MaxWait limits each step and each maintenance.
	MaxWait time.Duration
	// OperationPrefix begins the operation ID of each switchover. A resumed restart uses the same
	// prefix to find the original masters in the failover history.
	OperationPrefix string
	// ResumeCommand is the command line that continues the restart if it stops early.
	ResumeCommand string
}

// Runner performs one rolling restart.
type Runner struct {
	Options
	API       API
	NewReader func() Reader
	Switcher  Switcher
	Console   *console.Console
	// Timeout is the request timeout.
	Timeout time.Duration

	// substitutes maps the address of a planned successor to that of the replica that was promoted instead.
	substitutes sync.Map
}

// Run plans the rolling restart, prints the plan, and performs it unless DryRun is set. Without
// Force, it refuses a plan that leaves a master without a promotable replica, even in a dry run. If
// it stops early, it undoes no switchover and reports ResumeCommand.
func (r *Runner) Run(ctx context.Context) error {
	masters, err := r.readMasters(ctx)
	if err != nil {
		return err
	}
	plan, err := r.makePlan(ctx, masters)
	if err != nil {
		return err
	}
	if err := r.printPlan(plan); err != nil {
		return err
	}
	r.warnAboutHarms(plan)
	r.warnAboutMajority(ctx, plan, masters)
	if err := checkStrictMasters(plan, masters); err != nil {
		return err
	}
	for _, s := range plan.Steps {
		if len(s.Unprotected) > 0 && !r.Force {
			return exit.With(
				exit.Refused,
				fmt.Errorf(
					"nothing was changed: during step %d, no replica could take over if the master of %s failed; use --force to accept this risk",
					s.Number,
					text.JoinFirstFew(s.Unprotected, ", "),
				),
			)
		}
	}
	if r.DryRun {
		return nil
	}
	defer r.Console.DelayExit("ending the maintenance mode of this restart")()
	suspender := failback.Suspender{API: r.API, Console: r.Console, Command: "roll", Timeout: r.Timeout}
	release, err := suspender.Suspend(ctx, affectedMasters(plan, masters)...)
	if err != nil {
		return err
	}
	defer release()
	r.Console.Progressf("if this command is interrupted, resume with: %s", r.ResumeCommand)
	if err := r.runPlan(ctx, plan, masters); err != nil {
		if ctx.Err() != nil {
			r.Console.Noticef("resume with: %s", r.ResumeCommand)
			return ctx.Err()
		}
		return exit.With(exit.Code(err, false, false),
			fmt.Errorf("the rolling restart stopped: %s\nresume with: %s", r.Console.Describe(err), r.ResumeCommand))
	}
	r.Console.Progressf("done: all instances were restarted, and all replicas have caught up")
	return nil
}

// makePlan plans the restart twice. The first plan shows which masters move, and so whose replicas must
// be checked for harms.
func (r *Runner) makePlan(ctx context.Context, masters []*sentinelv1.Master) (rollplan.Plan, error) {
	plan, refusal := rollplan.New(masters, r.Plan, time.Now())
	r.Plan.Harms = map[string]string{}
	for _, s := range plan.Steps {
		for _, w := range s.Switchovers {
			harms, err := r.readHarms(ctx, w.Master)
			if err != nil {
				return rollplan.Plan{}, err
			}
			maps.Copy(r.Plan.Harms, harms)
		}
	}
	if len(r.Plan.Harms) > 0 {
		plan, refusal = rollplan.New(masters, r.Plan, time.Now())
	}
	if refusal != nil {
		return rollplan.Plan{}, exit.With(exit.Refused, fmt.Errorf("nothing was changed: %w", refusal))
	}
	return plan, nil
}

// readHarms returns the current harms of the replicas of a master, by address.
func (r *Runner) readHarms(ctx context.Context, name string) (map[string]string, error) {
	e, err := r.API.ExplainMaster(ctx, &sentinelv1.ExplainMasterRequest{Name: name})
	return render.Harms(e), err
}

// warnAboutHarms warns of each planned switchover whose target would harm clients unless its restart
// fixes that.
func (r *Runner) warnAboutHarms(plan rollplan.Plan) {
	for _, s := range plan.Steps {
		for _, w := range s.Switchovers {
			if harms := r.Plan.Harms[w.To]; harms != "" {
				r.Console.Noticef("warning: %s. Unless its restart fixes that, step %d will not promote it",
					render.HarmSentence(w.To, harms), s.Number)
			}
		}
	}
}

// warnAboutMajority warns if the hosts that restart at the same time have nodes that the cluster needs for its
// majority. The restart command may reboot those hosts.
func (r *Runner) warnAboutMajority(ctx context.Context, plan rollplan.Plan, masters []*sentinelv1.Master) {
	nodes, err := r.NewReader().Nodes(ctx)
	if err != nil {
		r.Console.Noticef("warning: could not check the cluster's majority: %s", r.Console.Describe(err))
		return
	}
	ipOf := map[string]string{}
	for _, m := range masters {
		for _, in := range m.GetInstances() {
			ipOf[in.GetAddress().GetHost()] = rollplan.Host(in)
		}
	}
	hostsAt := map[int][]string{}
	for _, s := range plan.Steps {
		hostsAt[s.Number] = append(hostsAt[s.Number], s.Host, ipOf[s.Host])
	}
	voters, shown := majority.Of(ctx, nodes.GetNodes(), net.DefaultResolver.LookupHost), map[string]bool{}
	for _, number := range slices.Sorted(maps.Keys(hostsAt)) {
		if warning := voters.Warning(hostsAt[number]...); warning != "" && !shown[warning] {
			shown[warning] = true
			r.Console.Noticef("warning: on a host of step %d, %s", number, warning)
		}
	}
}

// affectedMasters returns the masters that have a switchover or an instance in a step of the plan.
func affectedMasters(plan rollplan.Plan, masters []*sentinelv1.Master) []*sentinelv1.Master {
	affected := map[string]bool{}
	for _, s := range plan.Steps {
		for _, w := range s.Switchovers {
			affected[w.Master] = true
		}
		for _, in := range s.Members {
			affected[in.Master] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(masters), func(m *sentinelv1.Master) bool { return !affected[m.GetName()] })
}

// checkStrictMasters refuses a plan that leaves a master with sync-replication strict without a
// member of its in-sync set. Force does not override this, because the cluster would refuse the
// maintenance of the last member.
func checkStrictMasters(plan rollplan.Plan, masters []*sentinelv1.Master) error {
	strict := map[string]bool{}
	for _, m := range masters {
		strict[m.GetName()] = m.GetOptions().GetSyncReplication() == raftfsm.SyncStrict
	}
	for _, s := range plan.Steps {
		for _, name := range s.Unprotected {
			if strict[name] {
				return exit.With(exit.Refused, fmt.Errorf(
					"nothing was changed: during step %d, no replica of %s would be in sync, so with "+
						"sync-replication strict its clients would get no replies. Add a replica on another host "+
						"(with cross-zone-failover manual, in the master's zone), or first run: sentinelctl set %s",
					s.Number, name, text.Args(name, "sync-replication=on")))
			}
		}
	}
	return nil
}

// readMasters returns all masters, because any of them may have an instance on an affected host. It
// fails if there is no leader or a name in r.Plan.Names is unknown. It also resolves Host into
// r.Plan.Host and, for a resumed restart with Return, sets r.Plan.First from the failover history.
func (r *Runner) readMasters(ctx context.Context) ([]*sentinelv1.Master, error) {
	state := r.NewReader()
	all, err := state.Masters(ctx)
	if err != nil {
		return nil, err
	}
	if state.IsLocal() {
		return nil,
			exit.With(exit.Unreachable,
				errors.New(
					"nothing was changed: a rolling restart requires a leader and cannot be used with --local; see sentinelctl status",
				))
	}
	for _, name := range r.Plan.Names {
		if _, err := state.Master(ctx, name); err != nil {
			return nil, err
		}
	}
	if r.Host != "" {
		ctx, cancel := context.WithTimeout(ctx, r.Timeout)
		defer cancel()
		// Errors are ignored, because the name may be one that only the nodes can resolve.
		found, _ := net.DefaultResolver.LookupHost(ctx, r.Host)
		r.Plan.Host = append([]string{r.Host}, found...)
	}
	if !r.Plan.Return || r.Plan.Since.IsZero() {
		return all.GetMasters(), nil
	}
	past, err := state.Failovers(ctx, &sentinelv1.ListFailoversRequest{PageSize: session.PageSize}, 0)
	r.Plan.First = rollplan.OriginalMasters(past.GetFailovers(), r.OperationPrefix)
	return all.GetMasters(), err
}

// printPlan prints the plan as a table or as JSON. If the options select no instance, it prints
// nothing and returns a refusal.
func (r *Runner) printPlan(plan rollplan.Plan) error {
	if len(plan.Steps)+len(plan.Done) == 0 {
		return exit.With(exit.Refused,
			fmt.Errorf("nothing was changed: none of these masters has an instance on %s; see sentinelctl masters",
				cmp.Or(r.Host, "any host")))
	}
	if r.Console.JSON {
		return r.Console.WriteValue(plan)
	}
	t := render.NewTable("STEP", "MASTER", "ACTION")
	for _, in := range plan.Done {
		t.Add("done", in.Master, in.Address+" was already restarted")
	}
	for _, s := range plan.Steps {
		for _, w := range s.Switchovers {
			t.Add(s.Number, w.Master, "switch over from "+w.From+" to "+w.To)
		}
		for _, in := range s.Members {
			what := "restart " + in.Address
			if !in.Restarts {
				what = "put " + in.Address + " into maintenance mode (same host)"
			}
			if slices.Contains(s.Unprotected, in.Master) {
				what += "; no replica can take over during this step"
			}
			t.Add(s.Number, in.Master, what)
		}
	}
	return t.Write(r.Console.Out)
}
