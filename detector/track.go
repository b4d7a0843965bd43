package detector

import (
	"cmp"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Limits are the timeouts after which an instance is considered down. Except for DownAfter, a value
// of 0 disables the timeout.
type Limits struct {
	// DownAfter is how long the instance may go without an acceptable reply. It must be positive.
	DownAfter time.Duration
	// Reboot is how long a restarted process may take to reply +PONG for the first time.
	Reboot time.Duration
	// Crash is how long the port may refuse connections.
	Crash time.Duration
	// Restart is how long the instance may take to serve again after a crash, even if it restarts
	// several times.
	Restart time.Duration
}

// ProbeKind is the type of a probe. ACL permissions may allow one type and deny another.
type ProbeKind uint8

// The probe types.
const (
	ProbePing ProbeKind = iota
	ProbeInfo
	ProbeLogin // The handshake and authentication of a new connection.
	probeKinds
)

// Track decides from probe results whether one instance is down. In the zero value, the instance is
// neither up nor down.
//
// A silence is a period without an acceptable reply. It starts when the first probe without such a
// reply was sent, or when the connection broke, whichever is earlier. A pause of the instance that
// is shorter than down-after therefore never makes it SDOWN, regardless of when the probes were
// sent.
type Track struct {
	// silence is the start of the current silence, or zero if there is none.
	silence time.Time
	// cause is the most recent kind of failure during the silence.
	cause raftfsm.Cause
	// latest is why the latest probe failed, and refusal is the error that PING gets now.
	latest  raftfsm.Cause
	refusal ReplyClass
	// pending is when the oldest probe that may still be answered was sent, or zero.
	pending   time.Time
	connected bool
	// gone and goneStill are the first and the latest time in an unbroken series of refused
	// connections. gone is zero if the port is not refusing connections.
	gone, goneStill time.Time
	// outage is the latest period without service. crashed is when, in an ongoing one, the port first refused
	// a connection or a new process first responded; zero if neither has happened. crashedStill is the last
	// refusal or LOADING reply: unlike a timeout, these prove that the instance does not serve.
	outage                Outage
	crashed, crashedStill time.Time
	// runID identifies the last process seen. rebooted is when a restart was first noticed, or zero
	// if the instance has replied +PONG since.
	runID    string
	rebooted time.Time
	// rejected records, for each probe type, whether its last reply was an authentication or ACL
	// error.
	rejected [probeKinds]bool
	// refused is true if the last PING got an error that shows that the instance does not work,
	// such as -MISCONF. INFO still succeeds in that state.
	refused bool

	// unseen is the local error that prevents probing, or "". unseenSince is when it began.
	unseen      string
	unseenSince time.Time

	down      bool
	downCause raftfsm.Cause
	downSince time.Time

	lastReply, lastAny, lastPong time.Time
	lastClass                    ReplyClass
}

// Sent records that a probe was sent or that a connection attempt began. It starts a silence unless
// one is in progress.
func (t *Track) Sent(now time.Time) {
	if t.silence.IsZero() {
		t.silence, t.cause = now, raftfsm.CauseTimeout
	}
	if t.pending.IsZero() {
		t.pending = now
	}
}

// Connected records that a connection was established and the credentials were not rejected. This
// does not end a silence, because the kernel also accepts connections for a hung process.
func (t *Track) Connected() { t.connected, t.rejected[ProbeLogin], t.gone = true, false, time.Time{} }

// Broken records that the connection broke or could not be established.
func (t *Track) Broken(now time.Time, cause raftfsm.Cause) {
	t.Dropped()
	t.unseen = ""
	if t.silence.IsZero() {
		t.silence = now
	}
	t.cause, t.latest, t.refusal = cause, cause, ReplyNone
	t.noteOutage(now)
	switch {
	case cause == raftfsm.CauseRefused:
		t.crashed, t.crashedStill = cmp.Or(t.crashed, now), now
		t.outage.Crash = t.outage.Ongoing && t.crashed.Sub(t.outage.Since) <= LinkSlack
		if t.gone.IsZero() {
			t.gone = now
		}
		t.goneStill = now
	case !t.down:
		// If the instance is down, a host that then becomes unreachable must not reset the crash
		// timer.
		t.gone = time.Time{}
	}
}

// noteOutage records that the instance did not serve at now.
func (t *Track) noteOutage(now time.Time) {
	if t.lastPong.IsZero() {
		return
	}
	if !t.outage.Ongoing {
		t.outage = Outage{Since: cmp.Or(t.silence, now), Ongoing: true}
	}
	t.outage.Last = now
}

// Dropped records that this node closed the connection. That is no evidence about the instance, so
// it neither starts nor ends a silence.
func (t *Track) Dropped() { t.connected, t.pending = false, time.Time{} }

// Unseen records that a local error, such as a lack of file descriptors, prevented a probe. That is
// no evidence about the instance, so the timers restart with the next probe. An instance that is
// already down stays down until there is new evidence.
func (t *Track) Unseen(now time.Time, why string) {
	t.Dropped()
	if t.unseen == "" {
		t.unseenSince = now
	}
	t.unseen = why
	if !t.down {
		t.Doubt(now)
		t.silence, t.gone, t.crashed = time.Time{}, time.Time{}, time.Time{}
	}
}

// Answered records a reply. An acceptable reply ends the silence, unless it is the reply to an INFO
// while PING is failing. An authentication error also ends the silence, because it proves that the
// process is alive. Any other error lets the silence continue.
func (t *Track) Answered(now time.Time, kind ProbeKind, class ReplyClass) {
	t.pending, t.gone, t.unseen = time.Time{}, time.Time{}, ""
	t.lastAny, t.lastClass = now, class
	if class == ReplyLoading || !t.silence.IsZero() && now.Sub(t.silence) > LinkSlack {
		t.noteOutage(now)
	}
	if class == ReplyLoading {
		t.crashedStill = now
	} else {
		t.outage.Ongoing, t.crashed = false, time.Time{}
	}
	switch {
	case class.Acceptable() && t.refused && kind == ProbeInfo:
	case class.Acceptable():
		t.refused = t.refused && kind != ProbePing
		t.lastReply = now
		t.silence, t.latest, t.refusal = time.Time{}, 0, ReplyNone
		t.rejected[kind] = false
		if class == ReplyPong {
			t.lastPong, t.rebooted = now, time.Time{}
		}
	case class == ReplyAuth:
		t.silence, t.rebooted = time.Time{}, time.Time{}
		t.latest, t.refusal = 0, ReplyNone
		t.rejected[kind] = true
	default:
		t.refused = t.refused || kind == ProbePing
		t.cause, t.latest, t.refusal = raftfsm.CauseError, raftfsm.CauseError, class
	}
}

// Refused reports whether PING is failing with an error, so that only a successful PING can end the
// silence.
func (t *Track) Refused() bool { return t.refused }

// Process records the run ID from an INFO reply. Call it before [Track.Answered]. A new run ID
// starts the timers for [Limits.Reboot] and [Limits.Restart], unless they are still running for an
// earlier process.
func (t *Track) Process(now time.Time, runID string) {
	if t.runID != "" && runID != "" && runID != t.runID {
		t.rebooted, t.crashed = cmp.Or(t.rebooted, now), cmp.Or(t.crashed, now)
	}
	if runID != "" {
		t.runID = runID
	}
}

// Doubt restarts all running timers at now, because this node was paused for part of the time that
// they measured. An instance that is already down stays down until a reply proves otherwise.
func (t *Track) Doubt(now time.Time) {
	if t.down {
		return
	}
	if !t.silence.IsZero() {
		t.silence = now
	}
	if !t.rebooted.IsZero() {
		t.rebooted = now
	}
	if !t.gone.IsZero() {
		t.gone = now
	}
	if !t.crashed.IsZero() {
		t.crashed = now
	}
}

// Gone returns the time since which the port has refused every connection. ok is false if the port
// is not refusing connections.
func (t *Track) Gone() (since time.Time, ok bool) { return t.gone, !t.gone.IsZero() }

// Crashed returns when the instance crashed, if it has not served since.
func (t *Track) Crashed() (since time.Time, ok bool) { return t.crashed, !t.crashed.IsZero() }

// Outage returns the latest period in which the instance did not serve. A timeout counts as an
// outage once the instance is down.
func (t *Track) Outage() Outage {
	if t.down && !t.outage.Ongoing && !t.lastPong.IsZero() {
		return Outage{Since: t.downSince, Last: t.downSince, Ongoing: true}
	}
	return t.outage
}

// Judge recomputes the down state under the given limits, and reports whether the state changed.
// The limits may differ from those of the previous call.
//
// A silence reaches its limit through the passage of time alone. A crash reaches its limit only if
// a connection is still refused after that time, because the process may have come back since the
// previous attempt.
func (t *Track) Judge(now time.Time, l Limits) bool {
	if t.connected && !t.pending.IsZero() && now.Sub(t.pending) >= SilentFor {
		t.latest, t.refusal = raftfsm.CauseTimeout, ReplyNone
	}
	since, cause := t.silence, t.cause
	down := !since.IsZero() && now.Sub(since) >= l.DownAfter
	if !down && !t.rebooted.IsZero() && l.Reboot > 0 && now.Sub(t.rebooted) >= l.Reboot {
		down, since, cause = true, t.rebooted, raftfsm.CauseReboot
	}
	if !down && !t.gone.IsZero() && l.Crash > 0 && t.goneStill.Sub(t.gone) >= l.Crash {
		down, since, cause = true, t.gone, raftfsm.CauseRefused
	}
	if !down && !t.crashed.IsZero() && l.Restart > 0 && t.crashedStill.Sub(t.crashed) >= l.Restart {
		down, since, cause = true, t.crashed, raftfsm.CauseReboot
	}
	if down == t.down {
		return false
	}
	t.down, t.downSince, t.downCause = down, time.Time{}, 0
	if down {
		t.downSince, t.downCause = since, cause
	}
	return true
}

// Deadline returns when [Track.Judge] will consider the instance down if no reply arrives. ok is
// false if no such timer is running or the instance is already down.
func (t *Track) Deadline(l Limits) (at time.Time, ok bool) {
	if t.down {
		return time.Time{}, false
	}
	if !t.silence.IsZero() {
		at, ok = t.silence.Add(l.DownAfter), true
	}
	if !t.rebooted.IsZero() && l.Reboot > 0 {
		if due := t.rebooted.Add(l.Reboot); !ok || due.Before(at) {
			at, ok = due, true
		}
	}
	return at, ok
}

// Silence returns the start of the current silence. ok is false if there is none.
func (t *Track) Silence() (since time.Time, ok bool) { return t.silence, !t.silence.IsZero() }

// Down returns the down state as of the last call to [Track.Judge].
func (t *Track) Down() bool { return t.down }

// Observation returns an observation of the instance at a, with the fields that t tracks.
func (t *Track) Observation(a raftfsm.Addr) Observation {
	return Observation{
		Unseen: t.unseen, UnseenSince: t.unseenSince,
		Addr: a,
		Down: t.down, Cause: t.downCause, DownSince: t.downSince,
		LatestCause: t.latest, Refusal: t.refusal,
		AuthRejected:   t.rejected != [probeKinds]bool{},
		Connected:      t.connected,
		LastReply:      t.lastReply,
		LastAnyReply:   t.lastAny,
		LastPong:       t.lastPong,
		Outage:         t.Outage(),
		LastReplyClass: t.lastClass,
		LastPingSent:   t.pending,
		Rebooted:       !t.rebooted.IsZero(),
	}
}
