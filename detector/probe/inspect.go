package probe

import (
	"cmp"
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// inspectTick is how often a node looks for instances that are due for inspection. It inspects
	// up to [inspectionsPerTick] of them per tick, [maxConcurrentInspections] at a time, so that
	// thousands of instances cost almost nothing.
	inspectTick              = time.Second
	inspectionsPerTick       = 20
	maxConcurrentInspections = 4
	// An instance is inspected again after [inspectRetryDelay] if the inspection failed or found denied commands or
	// outdated credentials, which an operator is likely to fix soon. Otherwise the instance is inspected
	// again after [inspectInterval], because ACLs can change without a restart.
	inspectRetryDelay = time.Minute
	inspectInterval   = time.Hour
)

// inspection holds the ACL permissions and settings of an instance that a failover depends on. It
// is immutable once published.
type inspection struct {
	denied []string
	// formerLogin is true if the instance accepts only the previous credentials.
	formerLogin bool
	// savesNothing is true if RDB saving is disabled.
	savesNothing bool
	// modules are the names of the loaded modules; nil if unknown.
	modules []string
	// memoryLimit is nil if unknown.
	memoryLimit *detector.MemoryLimit
	// at is when this inspection began, and nextDue is when the next one is due.
	at, nextDue time.Time
}

// runInspections periodically inspects every instance until ctx is canceled. It checks whether
// sentineld has the ACL permissions for a failover, whether the instance saves its data, and which
// modules are loaded. Every node inspects in advance, because the next leader cannot query an
// instance that has already failed.
func (f *Fleet) runInspections(ctx context.Context) {
	tick := time.NewTicker(inspectTick)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			if !f.InMassFailure() {
				f.inspectDue(ctx)
			}
		}
	}
}

// inspectDue inspects up to [inspectionsPerTick] instances that are due, and waits for the results.
func (f *Fleet) inspectDue(ctx context.Context) {
	var due []*prober
	now := time.Now()
	for _, pr := range f.probers.all() {
		if pr.needsInspection(now) {
			due = append(due, pr)
		}
		if len(due) == inspectionsPerTick {
			break
		}
	}
	var each errgroup.Group
	each.SetLimit(maxConcurrentInspections)
	for _, pr := range due {
		each.Go(func() error {
			pr.inspect(ctx)
			return nil
		})
	}
	_ = each.Wait() // The goroutines return no errors.
}

// needsInspection reports whether the instance is due for [prober.inspect]. A restart or a change of
// connection settings makes it due immediately. It is false while the instance is down, is loading,
// rejects sentineld or has not returned an INFO yet.
func (pr *prober) needsInspection(now time.Time) bool {
	return pr.published.check(func(s *snapshot) bool {
		serving := !s.obs.Down && !s.obs.AuthRejected && s.obs.Info != nil && !s.obs.Info.Loading
		return serving && (s.inspection == nil || !now.Before(s.inspection.nextDue) || s.awaitsModules(now))
	})
}

// awaitsModules reports whether a replica is unsuitable for synchronous mode because of missing modules, and
// has not been inspected for [inspectRetryDelay]. MODULE LOAD leaves no sign in the probes.
func (s *snapshot) awaitsModules(now time.Time) bool {
	return now.Sub(s.inspection.at) >= inspectRetryDelay &&
		s.plan.group.RecordedUnsuitability(s.obs.Addr).Code == raftfsm.UnsuitableModules
}

// inspect reads the instance's ACL permissions, settings and modules, and publishes the result,
// unless the instance restarted or its connection settings changed meanwhile. After a failure, the
// result is partial, but keeps the previously known modules and memory limit. It opens a separate
// connection, because the permission check leaves a connection unusable.
func (pr *prober) inspect(ctx context.Context) {
	seen := pr.published.load()
	known := &inspection{at: time.Now(), nextDue: time.Now().Add(inspectRetryDelay)}
	// The connection has no name, because CLIENT SETNAME is one of the permissions to check.
	conn, err := pr.f.opts.Dialer.Dial(ctx, seen.plan.targetWithin(detector.InspectionTimeout), "")
	if err == nil {
		known.formerLogin, known.savesNothing = conn.FormerLogin(), conn.SavesNothing(ctx)
		known.modules, known.memoryLimit = conn.Modules(ctx), conn.MemoryLimit(ctx)
		known.denied, err = conn.DeniedFailoverCommands(ctx)
		_ = conn.Close()
	}
	// The instance may just have died, and its modules are needed to choose its successor.
	if known.modules == nil {
		known.modules = seen.obs.Modules
	}
	known.memoryLimit = cmp.Or(known.memoryLimit, seen.obs.MemoryLimit)
	if err == nil && !known.formerLogin && len(known.denied) == 0 {
		known.nextDue = time.Now().Add(inspectInterval)
	}
	// If the instance has changed meanwhile, the next tick inspects it again.
	if now := pr.published.load(); now.plan.sameConnSettings(seen.plan) && now.obs.Info.RunID == seen.obs.Info.RunID {
		pr.setInspection(known)
	}
}

// setInspection publishes an inspection result, and logs a warning if permissions are newly
// missing.
func (pr *prober) setInspection(r *inspection) {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	if len(r.denied) > 0 && (pr.inspection == nil || len(pr.inspection.denied) == 0) {
		pr.f.opts.Log.Warn("sentineld's user is missing ACL permissions that a failover needs", "master",
			pr.plan.group.Name, "instance", pr.addr.String(), "denied", r.denied)
	}
	pr.inspection = r
	pr.publish()
}
