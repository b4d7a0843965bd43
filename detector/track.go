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
	// BadTLS is set if failed TLS handshakes make the instance count as down: see [ReplicasConfirmBadTLS].
	BadTLS bool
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
	// silenceSince is the start of the current silence, or zero if there is none.
	silenceSince time.Time
	// silenceCause is the most recent kind of failure during the silence.
	silenceCause raftfsm.Cause
	// latestCause is why the latest probe failed, and refusal is the error that PING gets now.
	latestCause raftfsm.Cause
	refusal     ReplyClass
	// pendingSince is when the oldest probe that may still be answered was sent, or zero.
	pendingSince time.Time
	// refusingSince and lastRefusedAt are the first and the latest time in an unbroken series of
	// refused connections. refusingSince is zero if the port is not refusing connections.
	refusingSince, lastRefusedAt time.Time
	// outage is the latest period without service. crashedAt is when, during an ongoing outage, the
	// port first refused a connection or a new process first responded; zero if neither has
	// happened. crashConfirmedAt is the time of the last refused connection or LOADING reply:
	// unlike a timeout, these prove that the instance does not serve.
	outage                      Outage
	crashedAt, crashConfirmedAt time.Time
	// runID identifies the last process seen. rebootedAt is when a restart was first noticed, or
	// zero if the instance has replied +PONG since.
	runID      string
	rebootedAt time.Time
	// authRejected records, for each probe type, whether its last reply was an authentication or
	// ACL error.
	authRejected [probeKinds]bool
	connected    bool
	// pingFailing is true if the last PING got an error that shows that the instance does not work,
	// such as -MISCONF. INFO still succeeds in that state.
	pingFailing bool
	// tlsFailingSince is the first time in an unbroken series of failed TLS handshakes, or zero.
	tlsFailingSince time.Time

	// localError is the local error that prevents probing, or "". localErrorSince is when it began.
	localError      string
	localErrorSince time.Time

	down      bool
	downCause raftfsm.Cause
	downSince time.Time

	lastReply, lastAnyReply, lastPong time.Time
	lastClass                         ReplyClass
}

// RecordSent records that a probe was sent or that a connection attempt began. Unless one is in
// progress, it starts a silence: the period without an acceptable reply that counts toward
// down-after.
func (t *Track) RecordSent(now time.Time) {
	if t.silenceSince.IsZero() {
		t.silenceSince, t.silenceCause = now, raftfsm.CauseTimeout
	}
	if t.pendingSince.IsZero() {
		t.pendingSince = now
	}
}

// RecordConnected records that a connection was established and the credentials were not rejected.
// This does not end a silence, because the kernel also accepts connections for a hung process.
func (t *Track) RecordConnected() {
	t.connected, t.authRejected[ProbeLogin], t.refusingSince = true, false, time.Time{}
	t.endTLSFailures()
}

// RecordBreak records that the connection broke or could not be established. It starts a silence
// unless one is in progress, and a refused connection also starts the crash timers. The down state
// changes only in [Track.UpdateDownState].
func (t *Track) RecordBreak(now time.Time, cause raftfsm.Cause) {
	t.RecordClosed()
	t.localError = ""
	t.endTLSFailures()
	if t.silenceSince.IsZero() {
		t.silenceSince = now
	}
	t.silenceCause, t.latestCause, t.refusal = cause, cause, ReplyNone
	t.noteOutage(now)
	switch {
	case cause == raftfsm.CauseRefused:
		t.crashedAt, t.crashConfirmedAt = cmp.Or(t.crashedAt, now), now
		t.outage.Crash = t.outage.Ongoing && t.crashedAt.Sub(t.outage.Since) <= LinkSlack
		if t.refusingSince.IsZero() {
			t.refusingSince = now
		}
		t.lastRefusedAt = now
	case !t.down:
		// If the instance is down, a host that then becomes unreachable must not reset the crash
		// timer.
		t.refusingSince = time.Time{}
	}
}

// RecordEOF records that the break at now was an orderly close by the instance. Call it after [Track.RecordBreak].
func (t *Track) RecordEOF(now time.Time) {
	if t.outage.Ongoing && now.Sub(t.outage.Since) <= LinkSlack {
		t.outage.Closed = true
	}
}

// noteOutage starts or extends an outage at now. It does nothing if this node has never seen the
// instance serve.
func (t *Track) noteOutage(now time.Time) {
	if t.lastPong.IsZero() {
		return
	}
	if !t.outage.Ongoing {
		t.outage = Outage{Since: cmp.Or(t.silenceSince, now), Ongoing: true}
	}
	t.outage.Last = now
}

// RecordClosed records that this node closed the connection. That is no evidence about the
// instance, so it neither starts nor ends a silence.
func (t *Track) RecordClosed() { t.connected, t.pendingSince = false, time.Time{} }

// RecordLocalError records that a local error, such as a lack of file descriptors, prevented a
// probe. That is no evidence about the instance, so the timers restart with the next probe. An
// instance that is already down stays down until there is new evidence.
func (t *Track) RecordLocalError(now time.Time, why string) {
	t.RecordClosed()
	if t.localError == "" {
		t.localErrorSince = now
	}
	t.localError = why
	if !t.down {
		t.RestartTimers(now)
		t.silenceSince, t.refusingSince, t.crashedAt = time.Time{}, time.Time{}, time.Time{}
	}
}

// RecordReply records a reply. An acceptable reply ends the silence, unless it is the reply to an
// INFO while PING is failing. An authentication error also ends the silence, because it proves that
// the process is alive. Any other error lets the silence continue. The down state changes only in
// [Track.UpdateDownState].
func (t *Track) RecordReply(now time.Time, kind ProbeKind, class ReplyClass) {
	t.pendingSince, t.refusingSince, t.localError = time.Time{}, time.Time{}, ""
	t.lastAnyReply, t.lastClass, t.tlsFailingSince = now, class, time.Time{}
	if class == ReplyLoading || !t.silenceSince.IsZero() && now.Sub(t.silenceSince) > LinkSlack {
		t.noteOutage(now)
	}
	if class == ReplyLoading {
		t.crashConfirmedAt = now
	} else {
		t.outage.Ongoing, t.crashedAt = false, time.Time{}
	}
	switch {
	case class.Acceptable() && t.pingFailing && kind == ProbeInfo:
	case class.Acceptable():
		t.pingFailing = t.pingFailing && kind != ProbePing
		t.lastReply = now
		t.silenceSince, t.latestCause, t.refusal = time.Time{}, 0, ReplyNone
		t.authRejected[kind] = false
		if class == ReplyPong {
			t.lastPong, t.rebootedAt = now, time.Time{}
		}
	case class == ReplyAuth:
		t.silenceSince, t.rebootedAt = time.Time{}, time.Time{}
		t.latestCause, t.refusal = 0, ReplyNone
		t.authRejected[kind] = true
	default:
		t.pingFailing = t.pingFailing || kind == ProbePing
		t.silenceCause, t.latestCause, t.refusal = raftfsm.CauseError, raftfsm.CauseError, class
	}
}

// RecordTLSFailure records a TLS handshake that failed although the instance responded. Like an authentication error,
// it ends the silence, because the fault may be this node's. [Limits.BadTLS] decides whether the instance is down.
func (t *Track) RecordTLSFailure(now time.Time) {
	since := cmp.Or(t.tlsFailingSince, now)
	t.RecordReply(now, ProbeLogin, ReplyAuth)
	t.tlsFailingSince = since
}

// endTLSFailures ends a series of failed handshakes. If they have made the instance count as down, they become a
// silence, so that the instance stays down until it replies.
func (t *Track) endTLSFailures() {
	if t.down && !t.tlsFailingSince.IsZero() {
		t.silenceSince = t.downSince
	}
	t.tlsFailingSince = time.Time{}
}

// TLSFailingSince returns the time since which every TLS handshake has failed. ok is false if the last connection
// attempt had another result.
func (t *Track) TLSFailingSince() (since time.Time, ok bool) {
	return t.tlsFailingSince, !t.tlsFailingSince.IsZero()
}

// PingFailing reports whether PING is failing with an error, so that only a successful PING can end
// the silence.
func (t *Track) PingFailing() bool { return t.pingFailing }

// RecordRunID records the run ID from an INFO reply. Call it before [Track.RecordReply]. A new run
// ID starts the timers for [Limits.Reboot] and [Limits.Restart], unless they are still running for
// an earlier process.
func (t *Track) RecordRunID(now time.Time, runID string) {
	if t.runID != "" && runID != "" && runID != t.runID {
		t.rebootedAt, t.crashedAt = cmp.Or(t.rebootedAt, now), cmp.Or(t.crashedAt, now)
	}
	if runID != "" {
		t.runID = runID
	}
}

// RestartTimers restarts all running timers at now, because this node was paused for part of the
// time that they measured. It does nothing if the instance is already down.
func (t *Track) RestartTimers(now time.Time) {
	if t.down {
		return
	}
	if !t.silenceSince.IsZero() {
		t.silenceSince = now
	}
	if !t.rebootedAt.IsZero() {
		t.rebootedAt = now
	}
	if !t.refusingSince.IsZero() {
		t.refusingSince = now
	}
	if !t.crashedAt.IsZero() {
		t.crashedAt = now
	}
}

// RefusingSince returns the time since which the port has refused every connection. ok is false if
// the port is not refusing connections.
func (t *Track) RefusingSince() (since time.Time, ok bool) {
	return t.refusingSince, !t.refusingSince.IsZero()
}

// CrashedAt returns when the instance crashed, if it has not served since.
func (t *Track) CrashedAt() (since time.Time, ok bool) { return t.crashedAt, !t.crashedAt.IsZero() }

// Outage returns the latest period in which the instance did not serve, or the zero Outage if there
// was none or this node never saw the instance serve. A timeout counts as an outage once the
// instance is down.
func (t *Track) Outage() Outage {
	if t.down && !t.outage.Ongoing && !t.lastPong.IsZero() {
		return Outage{Since: t.downSince, Last: t.downSince, Ongoing: true}
	}
	return t.outage
}

// UpdateDownState recomputes the down state under the given limits, and reports whether the state
// changed. The limits may differ from those of the previous call.
//
// A silence reaches its limit through the passage of time alone. A crash reaches its limit only if
// a connection is still refused after that time, because the process may have come back since the
// previous attempt.
func (t *Track) UpdateDownState(now time.Time, l Limits) bool {
	if t.connected && !t.pendingSince.IsZero() && now.Sub(t.pendingSince) >= UnresponsiveAfter {
		t.latestCause, t.refusal = raftfsm.CauseTimeout, ReplyNone
	}
	since, cause := t.silenceSince, t.silenceCause
	down := !since.IsZero() && now.Sub(since) >= l.DownAfter
	if !down && !t.rebootedAt.IsZero() && l.Reboot > 0 && now.Sub(t.rebootedAt) >= l.Reboot {
		down, since, cause = true, t.rebootedAt, raftfsm.CauseReboot
	}
	if !down && !t.refusingSince.IsZero() && l.Crash > 0 && t.lastRefusedAt.Sub(t.refusingSince) >= l.Crash {
		down, since, cause = true, t.refusingSince, raftfsm.CauseRefused
	}
	if !down && !t.crashedAt.IsZero() && l.Restart > 0 && t.crashConfirmedAt.Sub(t.crashedAt) >= l.Restart {
		down, since, cause = true, t.crashedAt, raftfsm.CauseReboot
	}
	if !down && !t.tlsFailingSince.IsZero() && l.BadTLS {
		down, since, cause = true, t.tlsFailingSince, raftfsm.CauseError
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

// Deadline returns when [Track.UpdateDownState] will consider the instance down if no reply
// arrives. ok is false if no such timer is running or the instance is already down.
func (t *Track) Deadline(l Limits) (at time.Time, ok bool) {
	if t.down {
		return time.Time{}, false
	}
	if !t.silenceSince.IsZero() {
		at, ok = t.silenceSince.Add(l.DownAfter), true
	}
	if !t.rebootedAt.IsZero() && l.Reboot > 0 {
		if due := t.rebootedAt.Add(l.Reboot); !ok || due.Before(at) {
			at, ok = due, true
		}
	}
	return at, ok
}

// SilenceSince returns the start of the current silence. ok is false if there is none.
func (t *Track) SilenceSince() (since time.Time, ok bool) {
	return t.silenceSince, !t.silenceSince.IsZero()
}

// Down returns the down state as of the last call to [Track.UpdateDownState].
func (t *Track) Down() bool { return t.down }

// Describe sets the down state, connection state and reply times of o to those that t tracks. It
// leaves the fields that come from INFO or an inspection.
func (t *Track) Describe(o *Observation) {
	o.LocalError, o.LocalErrorSince = t.localError, t.localErrorSince
	o.Down, o.Cause, o.DownSince = t.down, t.downCause, t.downSince
	o.LatestCause, o.Refusal = t.latestCause, t.refusal
	o.TLSFailingSince = t.tlsFailingSince
	o.AuthRejected = t.authRejected != [probeKinds]bool{} && !o.IsDownByTLS()
	o.Connected, o.Rebooted = t.connected, !t.rebootedAt.IsZero()
	o.LastReply, o.LastAnyReply, o.LastReplyClass = t.lastReply, t.lastAnyReply, t.lastClass
	o.LastPong, o.LastPingSent = t.lastPong, t.pendingSince
	o.Outage = t.Outage()
}
