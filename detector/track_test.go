package detector

import (
	"strconv"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// step is one event of a scenario, with its time in milliseconds and the expected down state after
// it.
type step struct {
	at   int
	do   func(*Track, time.Time)
	want string // "up", "auth", "unknown", "down CAUSE since MS"
	due  int    // the deadline in ms; 0 = none
}

func sent(t *Track, now time.Time)          { t.RecordSent(now) }
func connected(t *Track, _ time.Time)       { t.RecordConnected() }
func dropped(t *Track, _ time.Time)         { t.RecordClosed() }
func restartTimers(t *Track, now time.Time) { t.RestartTimers(now) }
func localFailure(t *Track, now time.Time)  { t.RecordLocalError(now, "no descriptors") }
func nothing(*Track, time.Time)             {}
func pong(t *Track, now time.Time)          { t.RecordReply(now, ProbePing, ReplyPong) }
func loading(t *Track, now time.Time)       { t.RecordReply(now, ProbePing, ReplyLoading) }
func masterdn(t *Track, now time.Time)      { t.RecordReply(now, ProbePing, ReplyMasterDown) }
func busy(t *Track, now time.Time)          { t.RecordReply(now, ProbePing, ReplyBusy) }
func other(t *Track, now time.Time)         { t.RecordReply(now, ProbePing, ReplyOther) }
func auth(t *Track, now time.Time)          { t.RecordReply(now, ProbePing, ReplyAuth) }
func infoAuth(t *Track, now time.Time)      { t.RecordReply(now, ProbeInfo, ReplyAuth) }
func login(t *Track, now time.Time)         { t.RecordReply(now, ProbeLogin, ReplyAuth) }
func infoPong(t *Track, now time.Time)      { t.RecordReply(now, ProbeInfo, ReplyPong) }
func refused(t *Track, now time.Time)       { t.RecordBreak(now, raftfsm.CauseRefused) }
func reset(t *Track, now time.Time)         { t.RecordBreak(now, raftfsm.CauseReset) }
func unreach(t *Track, now time.Time)       { t.RecordBreak(now, raftfsm.CauseUnreachable) }
func processA(t *Track, now time.Time)      { t.RecordRunID(now, "a") }
func processB(t *Track, now time.Time)      { t.RecordRunID(now, "b") }
func processNo(t *Track, now time.Time)     { t.RecordRunID(now, "") }

func answered(kind ProbeKind, class ReplyClass) func(*Track, time.Time) {
	return func(t *Track, now time.Time) { t.RecordReply(now, kind, class) }
}

func TestTrackDecidesWhenAnInstanceIsDown(t *testing.T) {
	for _, tc := range []struct {
		name   string
		limits Limits
		steps  []step
	}{
		{name: "without events it is neither up nor down", steps: []step{{at: 9000, do: nothing, want: "unknown"}}},
		{name: "refused connections for crash-after mean down", limits: Limits{DownAfter: 30 * time.Second, Crash: 100 * time.Millisecond}, steps: []step{
			{at: 0, do: sent, want: "unknown", due: 30000},
			{at: 1, do: pong, want: "up"},
			{at: 5, do: reset, want: "up", due: 30005},
			{at: 10, do: refused, want: "up", due: 30005},
			{at: 60, do: unreach, want: "up", due: 30005},
			{at: 70, do: refused, want: "up", due: 30005},
			{at: 80, do: connected, want: "up", due: 30005},
			{at: 90, do: refused, want: "up", due: 30005},
			{at: 189, do: refused, want: "up", due: 30005},
			{at: 195, do: nothing, want: "up", due: 30005},
			{at: 196, do: refused, want: "down refused since 90"},
			{at: 197, do: sent, want: "down refused since 90"},
			{at: 200, do: unreach, want: "down refused since 90"},
			{at: 201, do: pong, want: "up"},
		}},
		{name: "a reply stops the down timer", steps: []step{
			{at: 0, do: sent, want: "unknown", due: 1000},
			{at: 1, do: pong, want: "up"},
			{at: 5000, do: nothing, want: "up"},
		}},
		{name: "a hang counts from the first unanswered probe, not from the last reply", steps: []step{
			{at: 0, do: sent, want: "unknown", due: 1000},
			{at: 1, do: pong, want: "up"},
			{at: 100, do: sent, want: "up", due: 1100},
			{at: 200, do: sent, want: "up", due: 1100},
			{at: 1099, do: nothing, want: "up", due: 1100},
			{at: 1100, do: nothing, want: "down timeout since 100"},
		}},
		{name: "a reply in the last millisecond counts", steps: []step{
			{at: 100, do: sent, want: "unknown", due: 1100},
			{at: 1099, do: pong, want: "up"},
			{at: 1101, do: nothing, want: "up"},
		}},
		{name: "a crash counts from the break, and the cause is the last evidence", steps: []step{
			{at: 0, do: sent, want: "unknown", due: 1000},
			{at: 1, do: pong, want: "up"},
			{at: 50, do: reset, want: "up", due: 1050},
			{at: 51, do: sent, want: "up", due: 1050},
			{at: 51, do: refused, want: "up", due: 1050},
			{at: 1049, do: nothing, want: "up", due: 1050},
			{at: 1050, do: nothing, want: "down refused since 50"},
		}},
		{name: "a break while a probe is unanswered counts from the probe", steps: []step{
			{at: 100, do: sent, want: "unknown", due: 1100},
			{at: 600, do: reset, want: "unknown", due: 1100},
			{at: 1100, do: nothing, want: "down reset since 100"},
		}},
		{name: "an INFO reply does not stop the timer that a PING error started", steps: []step{
			{at: 0, do: sent, want: "unknown", due: 1000},
			{at: 1, do: pong, want: "up"},
			{at: 100, do: sent, want: "up", due: 1100},
			{at: 101, do: answered(ProbePing, ReplyMisconf), want: "up", due: 1100},
			{at: 200, do: sent, want: "up", due: 1100},
			{at: 201, do: answered(ProbeInfo, ReplyPong), want: "up", due: 1100},
			{at: 1100, do: nothing, want: "down error since 100"},
			{at: 1201, do: answered(ProbeInfo, ReplyPong), want: "down error since 100"},
			{at: 1301, do: answered(ProbePing, ReplyPong), want: "up"},
		}},
		{name: "a connection alone does not count as a reply", steps: []step{
			{at: 0, do: refused, want: "unknown", due: 1000},
			{at: 500, do: connected, want: "unknown", due: 1000},
			{at: 1000, do: nothing, want: "down refused since 0"},
		}},
		{name: "closing a connection neither starts nor stops the timer", steps: []step{
			{at: 0, do: sent, want: "unknown", due: 1000},
			{at: 1, do: pong, want: "up"},
			{at: 2, do: dropped, want: "up"},
			{at: 10, do: sent, want: "up", due: 1010},
			{at: 20, do: dropped, want: "up", due: 1010},
			{at: 1010, do: nothing, want: "down timeout since 10"},
		}},
		{name: "down ends with the first acceptable reply", steps: []step{
			{at: 0, do: unreach, want: "unknown", due: 1000},
			{at: 1000, do: nothing, want: "down unreachable since 0"},
			{at: 1500, do: refused, want: "down unreachable since 0"},
			{at: 2000, do: sent, want: "down unreachable since 0"},
			{at: 2001, do: pong, want: "up"},
		}},
		{name: "loading and masterdown are acceptable", steps: []step{
			{at: 0, do: sent, want: "unknown", due: 1000},
			{at: 900, do: loading, want: "up"},
			{at: 1000, do: sent, want: "up", due: 2000},
			{at: 1900, do: masterdn, want: "up"},
			{at: 3000, do: nothing, want: "up"},
		}},
		{name: "busy and other errors do not count as replies", steps: []step{
			{at: 0, do: sent, want: "unknown", due: 1000},
			{at: 1, do: busy, want: "unknown", due: 1000},
			{at: 100, do: sent, want: "unknown", due: 1000},
			{at: 101, do: other, want: "unknown", due: 1000},
			{at: 1000, do: nothing, want: "down error since 0"},
			{at: 1100, do: busy, want: "down error since 0"},
			{at: 1200, do: pong, want: "up"},
		}},
		{name: "a rejected password shows that the instance is alive, even if it was down", steps: []step{
			{at: 0, do: sent, want: "unknown", due: 1000},
			{at: 1, do: auth, want: "auth"},
			{at: 3000, do: nothing, want: "auth"},
			{at: 3100, do: sent, want: "auth", due: 4100},
			{at: 4100, do: nothing, want: "down timeout since 3100"},
			{at: 4200, do: auth, want: "auth"},
			{at: 4300, do: pong, want: "up"},
		}},
		{name: "a PONG does not clear a denied INFO", steps: []step{
			{at: 0, do: infoAuth, want: "auth"}, {at: 100, do: pong, want: "auth"}, {at: 200, do: infoPong, want: "up"},
		}},
		{name: "a successful connection clears an authentication failure", steps: []step{
			{at: 0, do: login, want: "auth"},
			{at: 100, do: sent, want: "auth", due: 1100},
			{at: 101, do: connected, want: "unknown", due: 1100},
			{at: 102, do: infoPong, want: "up"},
		}},
		{name: "restarted timers count from the restart", steps: []step{
			{at: 100, do: sent, want: "unknown", due: 1100},
			{at: 1050, do: restartTimers, want: "unknown", due: 2050},
			{at: 2050, do: nothing, want: "down timeout since 1050"},
		}},
		{name: "restarted timers apply to crash-after too", limits: Limits{DownAfter: 30 * time.Second, Crash: 100 * time.Millisecond}, steps: []step{
			{at: 10, do: refused, want: "unknown", due: 30010},
			{at: 5000, do: restartTimers, want: "unknown", due: 35000},
			{at: 5099, do: refused, want: "unknown", due: 35000},
			{at: 5100, do: refused, want: "down refused since 5000"},
		}},
		{name: "restarting the timers starts no timer and clears no SDOWN", steps: []step{
			{at: 0, do: sent, want: "unknown", due: 1000},
			{at: 1, do: pong, want: "up"},
			{at: 500, do: restartTimers, want: "up"},
			{at: 600, do: refused, want: "up", due: 1600},
			{at: 1600, do: nothing, want: "down refused since 600"},
			{at: 9000, do: restartTimers, want: "down refused since 600"},
		}},
		{name: "a local error causes no SDOWN", steps: []step{
			{at: 0, do: pong, want: "up"},
			{at: 100, do: reset, want: "up", due: 1100},
			{at: 200, do: localFailure, want: "unseen"},
			{at: 1300, do: sent, want: "unseen", due: 2300},
			{at: 1400, do: localFailure, want: "unseen"},
			{at: 3000, do: sent, want: "unseen", due: 4000},
			{at: 3001, do: refused, want: "up", due: 4000},
			{at: 4000, do: refused, want: "down refused since 3000"},
			{at: 5000, do: localFailure, want: "down refused since 3000"},
			{at: 6000, do: pong, want: "up"},
		}},
		{name: "a restarted process must reply PONG in time", limits: Limits{DownAfter: time.Second, Reboot: 3 * time.Second}, steps: []step{
			{at: 0, do: processA, want: "unknown"},
			{at: 0, do: infoPong, want: "up"},
			{at: 100, do: processB, want: "up", due: 3100},
			{at: 100, do: loading, want: "up", due: 3100},
			{at: 2000, do: loading, want: "up", due: 3100},
			{at: 3100, do: loading, want: "down reboot since 100"},
			{at: 3200, do: loading, want: "down reboot since 100"},
			{at: 4000, do: pong, want: "up"},
		}},
		{name: "a restarted process that replies PONG in time is up", limits: Limits{DownAfter: time.Second, Reboot: 3 * time.Second}, steps: []step{
			{at: 0, do: processA, want: "unknown"},
			{at: 0, do: infoPong, want: "up"},
			{at: 50, do: processNo, want: "up"},
			{at: 100, do: processB, want: "up", due: 3100},
			{at: 2000, do: pong, want: "up"},
			{at: 9000, do: loading, want: "up"},
		}},
		{name: "without the option a restarted process may load indefinitely", steps: []step{
			{at: 0, do: processA, want: "unknown"},
			{at: 100, do: processB, want: "unknown"},
			{at: 100, do: loading, want: "up"},
			{at: 99999, do: loading, want: "up"},
		}},
		{name: "a restarted process that hangs is down by timeout first", limits: Limits{DownAfter: time.Second, Reboot: 3 * time.Second}, steps: []step{
			{at: 0, do: processA, want: "unknown"},
			{at: 1, do: processB, want: "unknown", due: 3001},
			{at: 1, do: loading, want: "up", due: 3001},
			{at: 100, do: sent, want: "up", due: 1100},
			{at: 1100, do: nothing, want: "down timeout since 100"},
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			limits := tc.limits
			if limits == (Limits{}) {
				limits.DownAfter = time.Second
			}
			var tr Track
			for i, s := range tc.steps {
				now := moment(s.at)
				s.do(&tr, now)
				tr.UpdateDownState(now, limits)
				if got := describe(&tr); got != s.want {
					t.Fatalf("step %d at %d ms: %s, want %s", i, s.at, got, s.want)
				}
				due, ok := tr.Deadline(limits)
				if ok != (s.due != 0) || ok && !due.Equal(moment(s.due)) {
					t.Fatalf("step %d at %d ms: deadline %v %v, want %d ms", i, s.at, due.Sub(moment(0)), ok, s.due)
				}
			}
		})
	}
}

// A restart is tracked until the new process has replied +PONG.
func TestTrackReportsARebootUntilTheFirstPong(t *testing.T) {
	var tr Track
	for i, s := range []struct {
		do   func(*Track, time.Time)
		want bool
	}{{processA, false}, {infoPong, false}, {processB, true}, {loading, true}, {pong, false}} {
		s.do(&tr, moment(i))
		if got := observationOf(&tr).Rebooted; got != s.want {
			t.Errorf("step %d: got %v; want %v", i, got, s.want)
		}
	}
}

func TestTrackAppliesAChangedDownAfter(t *testing.T) {
	var tr Track
	tr.RecordBreak(moment(0), raftfsm.CauseRefused)
	for _, s := range []struct {
		at, downAfter int
		want          bool
	}{{999, 1000, false}, {1000, 1000, true}, {1500, 30000, false}, {1500, 1500, true}, {30000, 30000, true}} {
		tr.UpdateDownState(moment(s.at), Limits{DownAfter: time.Duration(s.downAfter) * time.Millisecond})
		if tr.Down() != s.want {
			t.Errorf("unresponsive for %d ms with down-after %d ms: down %v, want %v",
				s.at, s.downAfter, tr.Down(), s.want)
		}
	}
}

func moment(ms int) time.Time {
	return time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).Add(time.Duration(ms) * time.Millisecond)
}

func describe(t *Track) string {
	o := observationOf(t)
	switch {
	case o.Down:
		return "down " + raftfsm.CauseName(o.Cause) + " since " +
			strconv.FormatInt(o.DownSince.Sub(moment(0)).Milliseconds(), 10)
	case o.LocalError != "":
		return "unseen"
	case o.AuthRejected:
		return "auth"
	case o.LastReply.IsZero():
		return "unknown"
	}
	return "up"
}

// A master that keeps dying while it loads does not reset master-reboot-down-after-period.
func TestRebootLimitSpansProcesses(t *testing.T) {
	var track Track
	now, limits := time.Unix(1000, 0), Limits{DownAfter: time.Minute, Reboot: 8 * time.Second}
	track.RecordRunID(now, "first")
	track.RecordReply(now, ProbeInfo, ReplyPong)
	for n, runID := range []string{"second", "third", "fourth"} {
		track.RecordBreak(now, raftfsm.CauseReset)
		track.RecordRunID(now, runID)
		track.RecordReply(now, ProbeInfo, ReplyLoading)
		now = now.Add(3 * time.Second)
		if track.UpdateDownState(now, limits); track.Down() != (n == 2) {
			t.Errorf("down is %t after %d s", track.Down(), 3*(n+1))
		}
	}
}

// observationOf returns a new observation with the fields of [Track.Describe].
func observationOf(t *Track) (o Observation) {
	t.Describe(&o)
	return o
}

func TestOnlyAnOrderlyCloseAtItsStartMarksAnOutageAsClosed(t *testing.T) {
	began := time.Unix(1000, 0)
	for name, c := range map[string]struct {
		eofAfter time.Duration // negative if there is no EOF
		want     bool
	}{
		"the process exits":                 {0, true},
		"a firewall resets the connection":  {-1, false},
		"the process exits after a silence": {time.Minute, false},
	} {
		var track Track
		pong(&track, began)
		sent(&track, began)
		brokeAt := began.Add(max(c.eofAfter, 0))
		reset(&track, brokeAt)
		if c.eofAfter >= 0 {
			track.RecordEOF(brokeAt)
		}
		refused(&track, brokeAt)
		if got := track.Outage().Closed; got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
