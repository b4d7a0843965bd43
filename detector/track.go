package detector

import (
	"cmp"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Limits are how patiently an instance is judged.
type Limits struct {
	// DownAfter is how long it may give no acceptable reply; above 0.
	DownAfter time.Duration
	// Reboot is how long a process that replaced another may take to its first +PONG; 0 = no limit of its own.
	Reboot time.Duration
	// Crash is how long its port may refuse connections; 0 = no limit of its own.
	Crash time.Duration
	// Restart is how long it may take from a crash until it serves again, across processes; 0 = no limit of its own.
	Restart time.Duration
}

// ProbeKind is what a probe asked. A user may have the right to one thing and not to another.
type ProbeKind uint8

// The kinds.
const (
	ProbePing ProbeKind = iota
	ProbeInfo
	ProbeLogin // what opens a connection
	probeKinds
)

// Track judges one instance by what its probes met. The zero value has seen nothing and holds it neither up nor down.
//
// Silence is counted from the sending of the first probe that got no acceptable reply, or from the moment the connection
// broke, whichever came first. A pause of the instance shorter than down-after therefore never counts, however the probes
// fall into it.
type Track struct {
	// silence is since when no acceptable reply came; zero while nothing is amiss.
	silence time.Time
	// cause is the last evidence within the silence.
	cause raftfsm.Cause
	// latest is why the latest probe failed, and refusal is the error that PING gets now.
	latest  raftfsm.Cause
	refusal ReplyClass
	// pending is the sending of the oldest probe whose reply may still come; zero for none.
	pending   time.Time
	connected bool
	// gone is since when its port has refused every connection, and goneStill when it last did; zero where it does not.
	gone, goneStill time.Time
	// outage is the latest period without service. crashed is when, in an ongoing one, the port first refused
	// a connection or a new process first responded; zero if neither has happened. crashedStill is the last
	// refusal or LOADING reply: unlike a timeout, these prove that the instance does not serve.
	outage                Outage
	crashed, crashedStill time.Time
	// runID of the process last seen, and since when its successors owe a +PONG; zero for never replaced.
	runID    string
	rebooted time.Time
	// rejected are the kinds of probes whose password or rights were rejected last.
	rejected [probeKinds]bool
	// refused: the last PING got an error that says that the instance does not do its work, such as -MISCONF. It answers INFO all the same.
	refused bool

	// unseen is why this node cannot look, and unseenSince since when; "" where it can.
	unseen      string
	unseenSince time.Time

	down      bool
	downCause raftfsm.Cause
	downSince time.Time

	lastReply, lastAny, lastPong time.Time
	lastClass                    ReplyClass
}

// Sent records that a probe, or the attempt to connect for one, set out.
func (t *Track) Sent(now time.Time) {
	if t.silence.IsZero() {
		t.silence, t.cause = now, raftfsm.CauseTimeout
	}
	if t.pending.IsZero() {
		t.pending = now
	}
}

// Connected records that a connection stands and our password was not rejected on it. It is no evidence of life: the kernel
// of a hung process accepts too.
func (t *Track) Connected() { t.connected, t.rejected[ProbeLogin], t.gone = true, false, time.Time{} }

// Broken records that the connection broke or could not be made.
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
	case !t.down: // a host that falls silent after its master is no sign of life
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

// Dropped records that this node gave the connection up. That says nothing of the instance: an open silence goes on, and
// none is opened.
func (t *Track) Dropped() { t.connected, t.pending = false, time.Time{} }

// Unseen records that this node could not look at the instance for a reason of its own, such as a want of descriptors. That says nothing of the instance:
// the next probe begins the count anew. A verdict that has been reached stands until there is evidence again.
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

// Answered records a reply. An acceptable one ends the silence, but for an INFO after a PING that was refused; a rejected password ends it too, because the dead reject
// nothing; any other leaves it as it was.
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

// Refused reports whether only a PING can end the silence.
func (t *Track) Refused() bool { return t.refused }

// Process records the run id that an INFO showed, before the reply itself is recorded. Another one than before starts the
// clocks of [Limits.Reboot] and [Limits.Restart], unless they still run for an earlier process.
func (t *Track) Process(now time.Time, runID string) {
	if t.runID != "" && runID != "" && runID != t.runID {
		t.rebooted, t.crashed = cmp.Or(t.rebooted, now), cmp.Or(t.crashed, now)
	}
	if runID != "" {
		t.runID = runID
	}
}

// Doubt begins the count again at now, because this node itself was not there for part of it. A verdict that has been
// reached stands until first-hand evidence takes it back.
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

// Gone is since when its port has refused every connection; ok is false where it does not.
func (t *Track) Gone() (since time.Time, ok bool) { return t.gone, !t.gone.IsZero() }

// Crashed returns when the instance crashed, if it has not served since.
func (t *Track) Crashed() (since time.Time, ok bool) { return t.crashed, !t.crashed.IsZero() }

// Outage returns the latest period in which the instance did not serve. A timeout begins one once the instance is down.
func (t *Track) Outage() Outage {
	if t.down && !t.outage.Ongoing && !t.lastPong.IsZero() {
		return Outage{Since: t.downSince, Last: t.downSince, Ongoing: true}
	}
	return t.outage
}

// Judge brings the verdict up to date and reports whether it changed. Under changed limits it judges what is at hand anew.
//
// Silence counts by itself. A crash counts only once the port refuses a connection at the end of its time too: the process may be back since the last.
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

// Deadline is when [Track.Judge] will find the instance down if nothing more is heard; ok is false where nothing is
// amiss, or it is down already.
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

// Silence is since when no acceptable reply came; ok is false while nothing is amiss.
func (t *Track) Silence() (since time.Time, ok bool) { return t.silence, !t.silence.IsZero() }

// Down returns the verdict as of the last [Track.Judge].
func (t *Track) Down() bool { return t.down }

// Observation is what the track knows of the instance at a.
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
