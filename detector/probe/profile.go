package probe

import (
	"context"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// profileTimeout limits the reading of a profile on a new connection. It allows for a slow link.
	profileTimeout = 5 * time.Second
	// profileLoanTimeout limits the reading on the probe's connection, which suspends the probes.
	profileLoanTimeout = time.Second
)

// profiler is a watch's state for reading the [detector.Profile] of its instance.
type profiler struct {
	last               *detector.Profile
	requested, running bool
	// full is the last profile for which all commands were sent. The commands that were denied then
	// are not sent again for [inspectInterval], because each denial is added to the ACL LOG.
	full *detector.Profile
}

// RefreshProfile requests a new INFO and a new [detector.Profile] of the instance at a, and does not
// wait for them. [Fleet.Changed] fires when the reading has finished or failed.
func (f *Fleet) RefreshProfile(a raftfsm.Addr) {
	w, ok := f.watches.lookup(a)
	if !ok {
		return
	}
	w.mu.Lock()
	isNew := !w.profiler.requested && !w.profiler.running
	w.profiler.requested = w.profiler.requested || isNew
	w.mu.Unlock()
	if isNew {
		w.refresh()
	}
}

// startProfileReading starts to read the profile in the background, if that has been requested. The
// caller holds mu.
func (w *watch) startProfileReading() {
	if !w.profiler.requested {
		return
	}
	w.profiler.requested, w.profiler.running = false, true
	asked, full := w.plan, w.profiler.full
	tryAll := full == nil || w.info == nil || full.RunID != w.info.RunID || time.Since(full.At) >= inspectInterval
	withSettings, withUsers := tryAll || full.PasswordKnown, tryAll || full.Users != nil
	w.f.watchGoroutines.Go(func() {
		p, err := w.readProfile(asked, withSettings, withUsers)
		if err != nil {
			p = &detector.Profile{Err: redisconn.DescribeError(err)}
		}
		p.At = time.Now()
		w.mu.Lock()
		defer w.mu.Unlock()
		w.profiler.last, w.profiler.running = p, false
		if err == nil && withSettings && withUsers {
			w.profiler.full = p
		}
		w.publish()
		if w.ctx.Err() == nil {
			w.f.notifyChange(w.plan.group.Name)
		}
	})
}

// readProfile reads the profile on a new connection. If the instance accepts none, for example at
// maxclients, it borrows the probe's connection.
func (w *watch) readProfile(asked *plan, withSettings, withUsers bool) (p *detector.Profile, err error) {
	ctx, cancel := context.WithTimeout(w.ctx, profileTimeout)
	defer cancel()
	conn, err := w.f.opts.Dialer.Dial(ctx, asked.target, "")
	if err == nil {
		p, err = conn.Profile(ctx, withSettings, withUsers)
		_ = conn.Close()
	}
	if err == nil || ctx.Err() != nil {
		return p, err
	}
	loan, cancelLoan := context.WithTimeout(w.ctx, profileLoanTimeout)
	defer cancelLoan()
	conn, giveBack, loanErr := w.f.Lend(loan, w.addr)
	if loanErr != nil {
		return nil, err
	}
	defer giveBack()
	return conn.Profile(loan, withSettings, withUsers)
}
