package daemon

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/api/access"
	"github.com/raftsentinel/raftsentinel/api/web"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/failover/executor"
	"github.com/raftsentinel/raftsentinel/internal/version"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// stuckTimeout is how long a loop may spend on one piece of work before it counts as stuck. All
// such work is normally short.
const stuckTimeout = 5 * time.Second

// webOptions returns the options of the HTTP server, including its liveness checks.
func (d *Daemon) webOptions(self nodeAdapter) web.Options {
	o := web.Options{
		Node: self, API: d.api.Direct(), Clients: d.sentinel.clientCounts, Scripts: d.scriptCounts,
		Proxies: d.proxy.Status,
		Access:  d.access, Protected: d.config.ProtectedMode, MetricsLogin: d.config.MetricsLogin,
		Limiter: d.limiters.HTTP, AllLimiters: []*access.Limiter{d.limiters.GRPC, d.limiters.HTTP, d.limiters.Sentinel},
		CertificateExpiry: d.certs.Expiry, Version: version.String(), Log: d.log,
		LivenessChecks: []web.Check{
			progressCheck("apply", "Raft log entries are not being applied", d.node.ApplyStuck),
			progressCheck("raft", "the Raft main loop is stuck", d.node.RaftStuck),
			progressCheck("failover", "the leader's failover loop is stuck", d.executor.Stuck),
		},
	}
	if d.config.NodeRole != config.RoleObserver {
		o.Fleet, o.CountUnprobed, o.Outlook = d.fleet, d.fleet.CountUnprobed, outlookFunc(d.executor)
		o.VotersReaching = d.api.VotersReaching
		o.LivenessChecks = append(o.LivenessChecks,
			progressCheck("probes", "probing or reporting of instances is stuck", d.fleet.Stuck))
	}
	return o
}

// progressCheck returns a liveness check that fails if a loop has been stuck for longer than
// stuckTimeout. A loop that is idle or has not started is not stuck.
func progressCheck(name, what string, stuck func() time.Duration) web.Check {
	return web.Check{Name: name, Run: func() error {
		if since := stuck(); since > stuckTimeout {
			return fmt.Errorf("%s: no progress for %v", what, since.Round(time.Second))
		}
		return nil
	}}
}

// scriptCounts returns how many notification and reconfiguration scripts are running and waiting on
// this node, and the totals of runs and failures, for the metrics.
func (d *Daemon) scriptCounts() web.Scripts {
	running, queued := d.scripts.Counts()
	runs, failures := d.scripts.Totals()
	return web.Scripts{Running: running, Waiting: queued - running, Runs: runs, Failures: failures}
}

// outlookFunc returns a function that predicts the blockers and the data loss of a failover and a
// switchover, from this node's latest observations. The loss is a lower bound, or -1 if it is
// unknown.
func outlookFunc(policy *executor.Executor) func(*raftfsm.State, *raftfsm.Master) web.Outlook {
	return func(st *raftfsm.State, m *raftfsm.Master) web.Outlook {
		e := policy.ExplainCached(st, m)
		out := web.Outlook{
			LossBytes: -1, FailoverBlockers: blockerCodes(e.Failover), SwitchoverBlockers: blockerCodes(e.Switchover),
		}
		if e.Loss.Kind == raftfsm.LossLowerBound {
			out.LossBytes = e.Loss.Bytes
		}
		return out
	}
}

// blockerCodes returns the distinct codes of the blockers.
func blockerCodes(blockers []api.Blocker) []string {
	var out []string
	for _, b := range blockers {
		if !slices.Contains(out, b.Code) {
			out = append(out, b.Code)
		}
	}
	return out
}
