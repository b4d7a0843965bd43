package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/ctl/render"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// drillWait is how long a drill waits for clients and replicas, beyond the time in which the nodes find a master down.
const drillWait = 30 * time.Second

// drill is one run of drill. Its exported fields are the report.
type drill struct {
	*app
	login       redisLogin
	sentinels   []string
	proxies     []string
	crash       string
	limit       time.Duration
	noSave, yes bool
	// m is the master at the beginning, and routes are the ways of clients to it.
	m      *sentinelv1.Master
	routes []route
	// saved: the master was told to write a dump.
	saved bool

	Master string  `json:"master"`
	ID     string  `json:"id"`
	Passed bool    `json:"passed"`
	Result string  `json:"result"`
	Stages []stage `json:"stages"`
}

// stage is one thing that was done while clients wrote, and what they saw of it.
type stage struct {
	Name string `json:"name"`
	// Happened is in words; Operations are the ids of its failovers.
	Happened   string   `json:"happened"`
	Operations []string `json:"operations"`
	Clients    []*seen  `json:"clients"`
}

func (a *app) drillCmd() *cobra.Command {
	d := &drill{app: a}
	cmd := &cobra.Command{
		Use:   "drill NAME",
		Short: "Test a failover and measure the impact on clients",
		Long: `Test that a master can be replaced, and measure the impact on clients. The drill performs a
switchover and then switches back. During the drill, test clients write to keys named
sentineld:drill:*. One client finds the master through the Sentinel protocol, and one client
connects through each proxy. The drill is refused if "sentinelctl explain" reports a problem,
blocker or warning.

With --crash, the drill runs your command to kill the master's process, and the cluster fails over
as it would in a real outage. Your command receives the master's address in the environment
variables HOST and PORT. To avoid losing acknowledged writes, the drill pauses writes before the
crash. It then waits until the replicas have caught up and the master has saved its data to disk.

If your command does not contain $PORT, it may kill every instance on the host. The drill refuses a
command without $PORT if another master runs on that host, or if no replica on another host can take
over.

Exit codes:
  0  the drill passed
  4  the drill was refused; nothing was changed
  5  the drill failed`,
		Example: `  # Switch over and back
  sentinelctl drill mymaster

  # Kill the master and let the cluster fail over
  sentinelctl drill mymaster --crash 'ssh "$HOST" systemctl kill -s KILL redis'`,
		Args:              args(1, 1),
		ValidArgsFunction: a.completeMaster,
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("crash") && strings.TrimSpace(d.crash) == "" {
				return usagef(`--crash: must be a command that kills Redis, such as 'ssh "$HOST" systemctl kill -s KILL redis'`)
			}
			if d.limit < time.Second {
				return usagef("--max-wait %v: must be at least 1s", d.limit)
			}
			d.Master, d.ID, d.brief = args[0], "drill-"+newOperation()[:12], true
			return d.run(cmd.Context())
		},
	}
	f := cmd.Flags()
	f.StringVar(&d.crash, "crash", "", "kill the master's process with this shell `COMMAND` instead of switching over")
	f.DurationVar(&d.limit, "max-wait", 5*time.Second, "with --crash: time limit for the replicas to catch up and the master to save its data; the same limit then applies separately to your --crash command")
	f.BoolVar(&d.noSave, "no-save", false, "with --crash: do not save an RDB file before the crash; data is lost if Redis restarts before the failover")
	f.StringSliceVar(&d.sentinels, "sentinel", nil, "look up the master at `HOST:PORT,...` instead of the Sentinel ports that the nodes announce; pass '' to skip the Sentinel client")
	f.StringSliceVar(&d.proxies, "proxy", nil, "send test writes through the proxies at `HOST:PORT,...` instead of the nodes' proxies; pass '' to skip the proxy clients")
	d.login.register(cmd)
	yesFlag(cmd, &d.yes)
	return cmd
}

func (d *drill) run(ctx context.Context) error {
	answer, err := call(ctx, d.app, calls.GetMaster, &sentinelv1.GetMasterRequest{Name: d.Master})
	if err != nil {
		return err
	}
	d.m = answer.GetMaster()
	successor, err := d.successor(ctx)
	if err != nil {
		return err
	}
	if err := d.findRoutes(ctx); err != nil {
		return err
	}
	if d.crash != "" {
		err = d.crashMaster(ctx)
	} else {
		err = d.switchAndBack(ctx, successor)
	}
	if len(d.Stages) == 0 {
		return err
	}
	return d.report(ctx, err)
}

// successor returns the replica that a switchover would promote, or refuses the drill where explain has a doubt.
func (d *drill) successor(ctx context.Context) (string, error) {
	e, err := call(ctx, d.app, calls.ExplainMaster, &sentinelv1.ExplainMasterRequest{Name: d.Master})
	if err != nil {
		return "", err
	}
	doubt := ""
	for _, list := range [][]*sentinelv1.Blocker{e.GetFailoverBlockers(), e.GetSwitchoverBlockers(), e.GetWarnings()} {
		if len(list) > 0 {
			doubt = cmp.Or(doubt, list[0].GetDetail())
		}
	}
	if v := d.reading().verdict(ctx, d.Master); v.GetProblems() > 0 {
		doubt = cmp.Or(doubt, v.GetFindings()[0].GetText())
	}
	if doubt != "" {
		return "", &exitError{exitRefused, fmt.Errorf("drill refused, nothing was changed: %s; see sentinelctl explain %s", doubt, text.Args(d.Master))}
	}
	return client.HostPort(e.GetPlannedWinner()), nil
}

func (d *drill) switchAndBack(ctx context.Context, successor string) error {
	for i, to := range []string{successor, client.HostPort(d.m.GetAddress())} {
		name := []string{"switchover", "back"}[i]
		err := d.measure(ctx, name, func(ctx context.Context, s *stage) error {
			ctx, cancel := context.WithTimeout(ctx, drillWait)
			defer cancel()
			if _, err := d.awaitInSync(ctx, d.Master, func(at string) bool { return at == to }); err != nil {
				return err
			}
			f, err := d.switchTo(ctx, d.Master, to, d.ID+"-"+name)
			if f != nil {
				d.mark(ctx, s, f)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// mark puts a failover into the report, and the drill into its history.
func (d *drill) mark(ctx context.Context, s *stage, f *sentinelv1.Failover) {
	s.Operations = append(s.Operations, f.GetOperationId())
	if f.GetSwitched() {
		s.Happened = fmt.Sprintf("%s replaced %s: %s", client.HostPort(f.GetTo()), client.HostPort(f.GetFrom()), f.GetReason())
	}
	err := await(ctx, func() error {
		_, err := call(ctx, d.app, calls.MarkDrill, &sentinelv1.MarkDrillRequest{Name: d.Master, Epoch: f.GetEpoch()})
		return err
	})
	if err != nil {
		d.say("warning: could not mark epoch %d as a drill in the history: %s", f.GetEpoch(), words(err))
	}
}

// report prints what happened, and returns why the drill was not passed.
func (d *drill) report(ctx context.Context, failed error) error {
	t, story := render.NewTable("STAGE", "CLIENT", "LONGEST WAIT", "ACKNOWLEDGED", "FAILED", "LOST"), render.NewTable()
	for _, s := range d.Stages {
		story.Add(s.Name, cmp.Or(s.Happened, "did not take place"))
		for _, c := range s.Clients {
			lost := "?"
			if c.Lost != nil {
				lost = fmt.Sprint(*c.Lost)
			}
			t.Add(s.Name, c.Via, render.Age(ms(c.LongestWaitMs)), c.Acknowledged, c.Failed, lost)
		}
	}
	d.Passed, d.Result = failed == nil, "passed: no acknowledged write was lost"
	if failed != nil {
		d.Result = "not passed: " + words(failed)
	}
	if exitStatus(failed, false, false) == exitInterrupted {
		d.Result = "not passed: interrupted"
	}
	story.Add("result", d.Result)
	var err error
	if d.set.json() {
		err = d.writeValue(d)
	} else if err = t.Write(d.stdout); err == nil {
		fmt.Fprintln(d.stdout)
		err = story.Write(d.stdout)
	}
	now, _ := call(context.WithoutCancel(ctx), d.app, calls.GetMaster, &sentinelv1.GetMasterRequest{Name: d.Master}) // without it there is no advice
	if first := client.HostPort(d.m.GetAddress()); now != nil && client.HostPort(now.GetMaster().GetAddress()) != first {
		d.say("%s is no longer the master. When it is running, in sync and has a replica-priority above 0, switch back with: sentinelctl switchover %s", first, text.Args(d.Master, "--to", first))
	} else if d.saved && d.runID(context.WithoutCancel(ctx)) != "" { // a dead master still needs its dump
		d.say(`warning: %s saved an RDB file, which it will load at every start. If it runs with save "", delete that file. Otherwise its replicas would resync from stale data after a crash`, first)
	}
	if failed != nil {
		return cmp.Or(ctx.Err(), error(&exitError{exitCheck, errors.New("the drill failed")}))
	}
	return err
}
