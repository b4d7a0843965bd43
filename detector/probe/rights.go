package probe

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// rightsTick is how often a node looks for instances whose rights it does not know. It asks rightsAtOnce of them then,
	// rightsParallel at a time, so that thousands cost next to nothing.
	rightsTick     = time.Second
	rightsAtOnce   = 20
	rightsParallel = 4
	// rightsLimit bounds one question. One that failed is asked again after rightsRetry, and so is an instance that denies something, because somebody
	// will mend that. All are after rightsEvery: an access list may change without a restart.
	rightsLimit = 2 * time.Second
	rightsRetry = time.Minute
	rightsEvery = time.Hour
)

// rights are what a node knows of what its user may do at an instance. A value is immutable once published.
type rights struct {
	denied []string
	// former: it does not accept the login that was set, but the one before it.
	former bool
	// savesNothing: it writes no RDB file.
	savesNothing bool
	// modules are the names of the loaded modules; nil if unknown.
	modules []string
	// until is when they are to be asked for anew.
	until time.Time
}

// watchRights has every node know of every instance whether a failover may do there what it must, whether it saves its data, and which modules it has, before one is due: who
// leads next cannot ask what is dead by then. It asks over a connection of its own, which the question ends.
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

// askRights asks the instances that are due.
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
	_ = each.Wait() // none fails
}

// wantsRights reports whether to ask: never before an instance answers, and anew once its login or its process has changed.
func (w *watch) wantsRights(now time.Time) bool {
	s := w.snapshot.Load()
	return !s.obs.Down && !s.obs.AuthRejected && s.obs.Info != nil && !s.obs.Info.Loading && (s.rights == nil || !now.Before(s.rights.until))
}

func (w *watch) askRights(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, rightsLimit)
	defer cancel()
	seen := w.snapshot.Load()
	known := &rights{until: time.Now().Add(rightsRetry)}
	// It has no name: whether it may have one is part of the question.
	conn, err := w.f.o.Dialer.Dial(ctx, seen.plan.target, "")
	if err == nil {
		known.former, known.savesNothing = conn.FormerLogin(), conn.SavesNothing(ctx)
		known.modules = conn.Modules(ctx)
		known.denied, err = conn.FailoverRights(ctx)
		_ = conn.Close()
	}
	if known.modules == nil { // it may just have died, and its modules are needed to choose its successor
		known.modules = seen.obs.Modules
	}
	if err == nil && !known.former && len(known.denied) == 0 {
		known.until = time.Now().Add(rightsEvery)
	}
	if now := w.snapshot.Load(); now.plan.sameWay(seen.plan) && now.obs.Info.RunID == seen.obs.Info.RunID { // else it is asked at the next tick
		w.setRights(known)
	}
}

func (w *watch) setRights(r *rights) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(r.denied) > 0 && (w.rights == nil || len(w.rights.denied) == 0) {
		w.f.o.Log.Warn("sentineld's user is missing ACL permissions that a failover needs", "master", w.plan.group.Name, "instance", w.addr.String(), "denied", r.denied)
	}
	w.rights = r
	w.publish()
}
