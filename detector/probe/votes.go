package probe

import (
	"context"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/backoff"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/watchdog"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// stance is this node's view of an instance, which determines its vote.
type stance uint8

const (
	stanceNone stance = iota // There is no evidence yet.
	stanceUp
	stanceDown
	// The instance is alive but rejects sentineld. This is reported, but never counts toward the
	// quorum.
	stanceAuth
)

// stanceOf derives this node's stance from an observation. An instance that has given an acceptable
// reply counts as up until it is SDOWN or rejects sentineld.
func stanceOf(o *detector.Observation) stance {
	switch {
	case o.Down:
		return stanceDown
	case o.AuthRejected:
		return stanceAuth
	case !o.LastReply.IsZero():
		return stanceUp
	}
	return stanceNone
}

// voteReporter keeps this node's votes in the replicated state equal to its current observations.
// It is level-triggered: if a report is lost, rejected or expires, the difference remains and is
// proposed again.
type voteReporter struct {
	dirtyGroups
	f    *Fleet
	loop watchdog.Loop
	// Only the reporter's goroutine uses the fields below.
	brakeState detector.Brake
	// lastCensus is the cached census, which was taken at lastCensusAt.
	lastCensus   detector.Census
	lastCensusAt time.Time
}

// The range of the backoff between failed proposals.
const (
	minRetryDelay = 20 * time.Millisecond
	maxRetryDelay = 250 * time.Millisecond
)

func newVoteReporter(f *Fleet) *voteReporter {
	return &voteReporter{dirtyGroups: newDirtyGroups(), f: f}
}

// run proposes vote changes until ctx is canceled. One proposal is in flight at a time, and it
// contains all pending changes.
func (r *voteReporter) run(ctx context.Context) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	delays := backoff.Policy{First: minRetryDelay, Max: maxRetryDelay}.Start()
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.woken:
		case <-timer.C:
		}
		for ctx.Err() == nil {
			r.loop.Step()
			report, withheld := r.pendingReport(r.f.opts.Cluster.State())
			if report == nil {
				delays.Reset()
				timer.Stop()
				if withheld {
					timer.Reset(brakeRecheckInterval)
				}
				break
			}
			r.loop.Rest()
			if !r.propose(ctx, report) {
				timer.Reset(delays.Next())
				break
			}
		}
		r.loop.Rest()
	}
}

// propose submits this node's vote changes to the Raft log, and returns true if they were
// committed and accepted. Otherwise it logs the failure at debug level, and the caller should back off.
func (r *voteReporter) propose(ctx context.Context, report *raftlogv1.Report) bool {
	c := &raftlogv1.Command{Header: newHeader(r.f.opts.Cluster), Op: &raftlogv1.Command_Report{Report: report}}
	res, err := r.f.opts.Cluster.Propose(ctx, c)
	switch {
	case err != nil:
		r.f.opts.Log.Debug("report not committed; retrying", "down", len(report.GetDown()), "up", len(report.GetUp()),
			"error", err)
		return false
	case res.Code != raftfsm.OK:
		r.f.opts.Log.Debug("report rejected; re-evaluating", "error", res.Err())
		return false
	}
	return true
}

// pendingReport returns the report that brings this node's votes on the marked groups in line with
// its observations, or nil if there is nothing to report or the node has not registered yet. Groups
// without a difference are unmarked. It also updates the brake. If the brake is engaged, new votes
// that would count toward a quorum are left out, and withheld is true.
func (r *voteReporter) pendingReport(s *raftfsm.State) (report *raftlogv1.Report, withheld bool) {
	self := r.f.opts.Cluster.RaftID()
	node, registered := s.Node(self)
	if !registered {
		return nil, false // The groups stay marked, and the registration will wake the reporter.
	}
	report = &raftlogv1.Report{Node: self, Base: node.ReportBase}
	for _, name := range r.take() {
		m, ok := s.Master(name)
		if !ok {
			continue
		}
		before := len(report.GetDown()) + len(report.GetUp())
		r.addVoteChanges(m, self, report)
		if len(report.GetDown())+len(report.GetUp()) > before {
			r.mark(name)
		}
	}
	counts := func(v *raftlogv1.Verdict) bool { return raftfsm.CountsAsDown(v.GetCause()) }
	switch {
	case !slices.ContainsFunc(report.GetDown(), counts):
		r.releaseBrake()
	case r.updateBrake(s):
		report.Down, withheld = slices.DeleteFunc(report.GetDown(), counts), true
	}
	if len(report.GetDown())+len(report.GetUp()) == 0 {
		return nil, withheld
	}
	return report, withheld
}

// addVoteChanges adds the vote changes of one group to the report. It skips instances whose
// snapshot is from another generation of the group, because those are about to get a new plan,
// which marks the group again.
func (r *voteReporter) addVoteChanges(m *raftfsm.Master, self string, report *raftlogv1.Report) {
	for _, in := range m.Instances {
		pr, ok := r.f.probers.lookup(in.Addr)
		if !ok {
			continue
		}
		seen := pr.published.load()
		if seen.plan.group.Name != m.Name || seen.plan.group.Generation != m.Generation {
			continue
		}
		i := slices.IndexFunc(m.Votes, func(v raftfsm.Vote) bool { return v.Node == self && v.Instance == in.Addr })
		v := &raftlogv1.Verdict{Master: m.Name, Instance: in.Addr.Proto(), Generation: m.Generation}
		if in.Maintenance != nil {
			// An instance in maintenance gets no votes. Withdraw a vote that was in flight when the
			// maintenance began.
			if i >= 0 {
				report.Up = append(report.Up, v)
			}
			continue
		}
		switch stanceOf(&seen.obs) {
		case stanceNone:
			continue
		case stanceUp:
			if i >= 0 {
				report.Up = append(report.Up, v)
			}
			continue
		case stanceDown:
			v.Cause, v.SinceMs = seen.obs.Cause, unixMilli(seen.obs.DownSince)
			if isExitedMember(m, seen.obs) {
				v.Cause = raftfsm.CauseRefused
			}
		case stanceAuth:
			v.Cause, v.SinceMs = raftfsm.CauseAuth, unixMilli(seen.obs.LastAnyReply)
		}
		if i < 0 || raftfsm.CountsAsDown(m.Votes[i].Cause) != raftfsm.CountsAsDown(v.GetCause()) ||
			isExitedMember(m, seen.obs) && m.Votes[i].Cause != v.GetCause() {
			report.Down = append(report.Down, v)
		}
	}
}

// isExitedMember reports whether a member of the in-sync set is down and refuses connections. Its vote must
// then have that cause even if it hung at first, because a restarted master waits for a member that may
// still be running.
func isExitedMember(m *raftfsm.Master, o detector.Observation) bool {
	return o.Down && o.CurrentCause() == raftfsm.CauseRefused && m.Sync.HasMember(o.Addr)
}

// unixMilli converts a monotonic time to Unix milliseconds, using the current wall clock.
func unixMilli(t time.Time) int64 { return time.Now().UnixMilli() - time.Since(t).Milliseconds() }
