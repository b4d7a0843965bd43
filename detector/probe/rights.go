package probe

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// rightsTick is how often a node looks for instances that are due for inspection. It inspects
	// up to [rightsAtOnce] of them per tick, [rightsParallel] at a time, so that thousands of
	// instances cost almost nothing.
	rightsTick     = time.Second
	rightsAtOnce   = 20
	rightsParallel = 4
	// rightsLimit is the timeout of one inspection. It is repeated after [rightsRetry] if it failed
	// or found a problem, which an operator is likely to fix soon. Otherwise it is repeated after
	// [rightsEvery], because ACLs can change without a restart.
	rightsLimit = 2 * time.Second
	rightsRetry = time.Minute
	rightsEvery = time.Hour
)

// rights holds the ACL permissions and settings of an instance that a failover depends on. It is
// immutable once published.
type rights struct {
	denied []string
	// former is true if the instance accepts only the previous credentials.
	former bool
	// savesNothing is true if RDB saving is disabled.
	savesNothing bool
	// modules are the names of the loaded modules; nil if unknown.
	modules []string
	// until is when the next inspection is due.
	until time.Time
}

// watchRights periodically inspects every instance until ctx is canceled. It checks whether
// sentineld has the ACL permissions for a failover, whether the instance saves its data, and which
// modules are loaded. Every node does this in advance, because the next leader cannot query an
// instance that has already failed.
func (f *Fleet) watchRights(ctx context.Context) {
	tick := time.NewTicker(rightsTick)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			f.askRights(ctx)
		}
	}
}

// askRights inspects up to [rightsAtOnce] instances that are due, and waits for the results.
func (f *Fleet) askRights(ctx context.Context) {
	var due []*watch
	now := time.Now()
	for w := range f.all() {
		if len(due) < rightsAtOnce && w.wantsRights(now) {
			due = append(due, w)
		}
	}
	var each errgroup.Group
	each.SetLimit(rightsParallel)
	for _, w := range due {
		each.Go(func() error {
			w.askRights(ctx)
			return nil
		})
	}
	_ = each.Wait() // The goroutines return no errors.
}

// wantsRights reports whether the instance is responsive and is due for an inspection. A restart or
// a change of credentials makes it due immediately.
func (w *watch) wantsRights(now time.Time) bool {
	s := w.snapshot.Load()
	return !s.obs.Down && !s.obs.AuthRejected && s.obs.Info != nil && !s.obs.Info.Loading && (s.rights == nil || !now.Before(s.rights.until))
}

// askRights inspects the instance and publishes the result. It opens a separate connection, because
// the permission check leaves a connection unusable.
func (w *watch) askRights(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, rightsLimit)
	defer cancel()
	seen := w.snapshot.Load()
	known := &rights{until: time.Now().Add(rightsRetry)}
	// The connection has no name, because CLIENT SETNAME is one of the permissions to check.
	conn, err := w.f.o.Dialer.Dial(ctx, seen.plan.target, "")
	if err == nil {
		known.former, known.savesNothing = conn.FormerLogin(), conn.SavesNothing(ctx)
		known.modules = conn.Modules(ctx)
		known.denied, err = conn.FailoverRights(ctx)
		_ = conn.Close()
	}
	// The instance may just have died, and its modules are needed to choose its successor.
	if known.modules == nil {
		known.modules = seen.obs.Modules
	}
	if err == nil && !known.former && len(known.denied) == 0 {
		known.until = time.Now().Add(rightsEvery)
	}
	// If the instance has changed meanwhile, the next tick inspects it again.
	if now := w.snapshot.Load(); now.plan.sameWay(seen.plan) && now.obs.Info.RunID == seen.obs.Info.RunID {
		w.setRights(known)
	}
}

// setRights publishes an inspection result, and logs a warning if permissions are newly missing.
func (w *watch) setRights(r *rights) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(r.denied) > 0 && (w.rights == nil || len(w.rights.denied) == 0) {
		w.f.o.Log.Warn("sentineld's user is missing ACL permissions that a failover needs", "master", w.plan.group.Name, "instance", w.addr.String(), "denied", r.denied)
	}
	w.rights = r
	w.publish()
}
