package probe

import (
	"context"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// profiler is a prober's state for reading the [detector.Profile] of its instance.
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
	pr, ok := f.probers.lookup(a)
	if !ok {
		return
	}
	pr.mu.Lock()
	isNew := !pr.profiler.requested && !pr.profiler.running
	pr.profiler.requested = pr.profiler.requested || isNew
	pr.mu.Unlock()
	if isNew {
		pr.refresh()
	}
}

// startProfileReading starts to read the profile in the background, if that has been requested. The
// caller holds mu.
func (pr *prober) startProfileReading() {
	if !pr.profiler.requested {
		return
	}
	pr.profiler.requested, pr.profiler.running = false, true
	asked, full := pr.plan, pr.profiler.full
	tryAll := full == nil || pr.info == nil || full.RunID != pr.info.RunID || time.Since(full.At) >= inspectInterval
	withSettings, withUsers := tryAll || full.PasswordKnown, tryAll || full.Users != nil
	pr.f.proberGoroutines.Go(func() {
		p, err := pr.readProfile(asked, withSettings, withUsers)
		if err != nil {
			p = &detector.Profile{Err: redisconn.DescribeError(err)}
		}
		p.At = time.Now()
		pr.mu.Lock()
		defer pr.mu.Unlock()
		pr.profiler.last, pr.profiler.running = p, false
		if err == nil && withSettings && withUsers {
			pr.profiler.full = p
		}
		pr.publish()
		if pr.ctx.Err() == nil {
			pr.f.notifyChange(pr.plan.group.Name)
		}
	})
}

// readProfile reads the profile on a new connection. If the instance accepts none, for example at
// maxclients, it borrows the probe's connection.
func (pr *prober) readProfile(asked *plan, withSettings, withUsers bool) (p *detector.Profile, err error) {
	conn, err := pr.f.opts.Dialer.Dial(pr.ctx, asked.targetWithin(detector.InspectionTimeout), "")
	if err == nil {
		p, err = conn.Profile(pr.ctx, withSettings, withUsers)
		_ = conn.Close()
	}
	if err == nil || isTimeout(err) || pr.ctx.Err() != nil {
		return p, err
	}
	// A loan suspends the probes, so it gets the shorter limit.
	seen := pr.published.load().obs
	loan, cancelLoan := context.WithTimeout(pr.ctx, seen.Timeout(detector.ExchangeTimeout))
	defer cancelLoan()
	conn, giveBack, loanErr := pr.f.Lend(loan, pr.addr)
	if loanErr != nil {
		return nil, err
	}
	defer giveBack()
	return conn.Profile(loan, withSettings, withUsers)
}
