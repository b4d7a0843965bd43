package notify

import (
	"log/slog"
	"strconv"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// readRetryInterval is how soon a node that cannot be read, or a disk that cannot be written, is tried again.
	readRetryInterval = time.Second
	// maxNotificationAge is the age at which a notification is not worth running: a node that was away need not report past trouble.
	maxNotificationAge = 10 * time.Minute
	// maxLoggedRefusals bounds the memory of what may not run.
	maxLoggedRefusals = 1024
)

// eventReader turns the events of the state into jobs, each of them once in the life of the data directory.
//
// Invariant: no job leaves the reader before the place behind its event is on disk. And the place on disk is never before
// the setting of a script: an event that a script could have run for moves the place on disk, whether it did or not.
type eventReader struct {
	node   Node
	permit func(master, path string) (string, error)
	log    *slog.Logger
	store  positionStore
	// position is the place, saved what the ledger has.
	position, saved position
	// lastState is the state that was read last: it knows masters that have been removed since.
	lastState      *raftfsm.State
	loggedRefusals map[[2]string]bool // master, path: logged
	// saveFailing: the ledger cannot be written, and that is logged.
	saveFailing bool
	// skippedLate counts the notifications of this reading that are not worth running any more. Their age is measured by the clock of the
	// node that proposed them, and clocks differ: only where nothing was read for as long on this node's own clock is it believed.
	skippedLate int
	readAt      time.Time
	wasAway     bool
}

// read gives the jobs of the events since the last call. ok is false where it should be tried again soon, because the node
// is still loading or the disk does not take the place.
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
		// A state that has not come as far as the place, as after a power failure, has no events behind it.
		events, complete := api.EventsAfter(r.lastState, st, r.position.after)
		if !complete && anyScripts(st) {
			r.log.Warn("events were compacted before this node received them; scripts run only for masters whose address changed while the node was running",
				"after_index", r.position.after.Index, "index", st.Index())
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
		r.log.Warn("skipping notifications that became too old while this node was unavailable", "count", r.skippedLate, "limit", maxNotificationAge)
	}
	r.position, r.lastState = to, st
	return jobs, true
}

// findMaster finds the master of an event, also where that has been removed just now.
func (r *eventReader) findMaster(st *raftfsm.State, name string) *raftfsm.Master {
	m, ok := st.Master(name)
	if !ok && r.lastState != nil {
		m, _ = r.lastState.Master(name)
	}
	return m
}

// save makes a place durable.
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

// close saves the place where the ledger lags behind, so that the next start misses nothing in the ring.
func (r *eventReader) close() {
	if r.saved.cluster != "" && r.saved != r.position {
		r.save(r.position)
	}
}

// jobsFor are the runs that an event of a master calls for.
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

// newJob is a run of a script of m, if it may run here.
func (r *eventReader) newJob(m *raftfsm.Master, path string, args ...string) *job {
	file, err := r.permit(m.Name, path)
	if err != nil {
		r.logRefusal(m.Name, path, err)
		return nil
	}
	return &job{master: m.Name, argv: append([]string{path}, args...), file: file}
}

// logRefusal logs, once for a master and path, that a script may not run here.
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
