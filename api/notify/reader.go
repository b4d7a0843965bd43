package notify

import (
	"log/slog"
	"strconv"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// readRetryInterval is the delay before a retry if the state cannot be read or the position
	// cannot be saved.
	readRetryInterval = time.Second
	// maxNotificationAge is the age above which a notification is skipped. A node that was
	// unavailable need not report old problems.
	maxNotificationAge = 10 * time.Minute
	// maxLoggedRefusals limits how many refused scripts are remembered.
	maxLoggedRefusals = 1024
)

// eventReader turns the events of the state into jobs. It handles each event at most once, even
// across restarts, as long as the data directory is kept.
//
// It keeps two invariants. First, it returns a job only after the position past the job's event is
// on disk. Second, the saved position is never before the point at which a script was configured:
// every event of a master that has a script advances the saved position, even if the event starts
// no job.
type eventReader struct {
	node   Node
	permit func(master, path string) (string, error)
	log    *slog.Logger
	store  positionStore
	// position is the current position, and saved is the one in the store.
	position, saved position
	// lastState is the state that was read last. It still has the masters that were removed since.
	lastState      *raftfsm.State
	loggedRefusals map[[2]string]bool // The keys are master and path.
	// saveFailing is true if the last save failed. It suppresses repeated log lines.
	saveFailing bool
	// skippedLate counts the notifications that the current read skipped as too old. An event's
	// time comes from the clock of the node that proposed it, and clocks differ. The age is
	// therefore trusted only if wasAway is true: by this node's own clock, the previous read is
	// also more than maxNotificationAge ago.
	skippedLate int
	readAt      time.Time
	wasAway     bool
}

// read returns the jobs for the events since the last call, after saving the new position to disk.
// If there is no position for this cluster yet, it skips all existing events. ok is false if the
// caller should retry soon, because the state is unavailable or the position could not be saved.
func (r *eventReader) read() (jobs []*job, ok bool) {
	st, _, err := r.node.Local()
	if err != nil {
		return nil, false
	}
	to, save := r.position, false
	r.skippedLate, r.wasAway, r.readAt = 0, time.Since(r.readAt) > maxNotificationAge, time.Now()
	if !r.position.belongsTo(st) {
		to, save = endPosition(st), anyScripts(st)
	} else {
		// After a power failure, the state may be behind the position. It then yields no events.
		events, complete := api.EventsAfter(r.lastState, st, r.position.after)
		if !complete && anyScripts(st) {
			r.log.Warn(
				"events were compacted before this node received them; scripts run only for masters whose address changed while the node was running",
				"after_index",
				r.position.after.Index,
				"index",
				st.Index(),
			)
		}
		for e := range events {
			to.after = e.Cursor
			if m := r.findMaster(st, e.Master); m != nil && hasScripts(m) {
				save = true
				jobs = append(jobs, r.jobsFor(st, m, e)...)
			}
		}
	}
	if save && !r.save(to) {
		return nil, false
	}
	if r.skippedLate > 0 {
		r.log.Warn("skipping notifications that became too old while this node was unavailable", "count", r.skippedLate,
			"limit", maxNotificationAge)
	}
	r.position, r.lastState = to, st
	return jobs, true
}

// findMaster returns the named master, even if it was removed since the last read, or nil.
func (r *eventReader) findMaster(st *raftfsm.State, name string) *raftfsm.Master {
	m, ok := st.Master(name)
	if !ok && r.lastState != nil {
		m, _ = r.lastState.Master(name)
	}
	return m
}

// save writes a position to the store and reports success. It logs only the first of consecutive
// failures.
func (r *eventReader) save(p position) bool {
	err := r.store.save(p)
	if err != nil && !r.saveFailing {
		r.log.Error("failed to save the event position; scripts will not run until it can be saved", "error", err)
	}
	if r.saveFailing = err != nil; err == nil {
		r.saved = p
	}
	return err == nil
}

// close saves the position if the saved one is older, so that the next start does not mistake
// events that were read and then compacted for lost ones. It does nothing if no position was ever
// saved.
func (r *eventReader) close() {
	if r.saved.cluster != "" && r.saved != r.position {
		r.save(r.position)
	}
}

// jobsFor returns the notification jobs for one event of a master, and a client-reconfig job if the
// event is a switch. It omits scripts that may not run on this node.
func (r *eventReader) jobsFor(st *raftfsm.State, m *raftfsm.Master, e raftfsm.Event) []*job {
	out := r.notificationJobs(st, m, e)
	e = e.Announced()
	path := m.Options.ClientReconfigScript
	if path == "" || e.Kind != raftfsm.EventSwitch {
		return out
	}
	role := "observer"
	if e.Actor == r.node.Self() {
		role = "leader"
	}
	port := func(a raftfsm.Addr) string { return strconv.Itoa(int(a.Port)) }
	if j := r.newJob(m, path, m.Name, role, "start", e.From.Host, port(e.From), e.To.Host, port(e.To)); j != nil {
		j.announces = &announcement{e.Epoch, e.To}
		out = append(out, j)
	}
	return out
}

// notificationJobs returns a job for each warning-level notice of an event. If the event became too
// old while this node was unavailable, it counts the notices in skippedLate instead.
func (r *eventReader) notificationJobs(st *raftfsm.State, m *raftfsm.Master, e raftfsm.Event) []*job {
	path := m.Options.NotificationScript
	if path == "" {
		return nil
	}
	var out []*job
	late := r.wasAway && time.Since(time.UnixMilli(e.AtMs)) > maxNotificationAge
	for _, n := range api.Notices(st, r.node.Self(), e) {
		switch {
		case !n.Warning:
		case late:
			r.skippedLate++
		default:
			if j := r.newJob(m, path, n.Channel, n.Payload); j != nil {
				out = append(out, j)
			}
		}
	}
	return out
}

// newJob returns a job for a script of m. If the script may not run on this node, newJob logs the
// refusal and returns nil.
func (r *eventReader) newJob(m *raftfsm.Master, path string, args ...string) *job {
	file, err := r.permit(m.Name, path)
	if err != nil {
		r.logRefusal(m.Name, path, err)
		return nil
	}
	return &job{master: m.Name, argv: append([]string{path}, args...), file: file}
}

// logRefusal logs that a script may not run on this node, once for each master and path.
func (r *eventReader) logRefusal(master, path string, why error) {
	key := [2]string{master, path}
	if r.loggedRefusals[key] {
		return
	}
	if len(r.loggedRefusals) >= maxLoggedRefusals {
		clear(r.loggedRefusals)
	}
	r.loggedRefusals[key] = true
	r.log.Warn("script is not allowed on this node; add it to the configuration file, or move it into scripts-dir",
		"master", master, "path", path, "reason", why)
}
