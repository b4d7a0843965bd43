package detector

import (
	"fmt"
	"testing"
	"time"
)

// readings feeds INFO replies to the symptoms of one master.
type readings struct {
	t        *testing.T
	now      time.Time
	info     *Info
	symptoms *Symptoms
}

// read adds a reading with these fields after a delay, and reports whether it calls for a check.
func (r *readings) read(after time.Duration, fields string) bool {
	r.t.Helper()
	info, err := ParseInfo([]byte("role:master\nrun_id:first\n" + fields))
	if err != nil {
		r.t.Fatal(err)
	}
	before := r.now
	r.now = r.now.Add(after)
	r.symptoms, r.info = r.symptoms.Next(r.info, info, r.now), info
	return r.symptoms.ChangedSince(before)
}

func newReadings(t *testing.T) *readings { return &readings{t: t, now: time.Unix(1e9, 0)} }

func TestErrorCountersOpenConfirmAndCloseEpisodes(t *testing.T) {
	for field, kind := range map[string]Symptom{
		"errorstat_OOM:count=": OutOfMemory, "errorstat_NOREPLICAS:count=": NoReplicas,
		"errorstat_READONLY:count=": ReadOnly, "# Stats\nexpired_keys:3\nrejected_connections:": RejectedConnections,
	} {
		r := newReadings(t)
		for i, step := range []struct {
			after                  time.Duration
			fields                 string
			check, open, confirmed bool
			count                  int64
		}{
			{0, field + "500", false, false, false, 0}, // old errors
			{10 * time.Second, field + "500", false, false, false, 0},
			{10 * time.Second, field + "503", true, true, false, 3},
			{2 * time.Second, field + "504", true, true, true, 4},
			{2 * time.Second, field + "510", false, true, true, 10},
			{2 * time.Second, field + "0", false, true, true, 10}, // CONFIG RESETSTAT
			{8 * time.Second, field + "0", true, false, false, 0},
			{10 * time.Second, field + "1", true, true, false, 1},
			{time.Second, field + "7\n# Server\nrun_id:second", true, false, false, 0},
		} {
			check := r.read(step.after, step.fields)
			e := r.symptoms.Of(kind)
			if check != step.check || e.Open() != step.open || e.Confirmed() != step.confirmed ||
				e.Count != step.count ||
				r.symptoms.Unsettled() != step.open {
				t.Errorf("%s reading %d: got %+v and check %v, want %+v", field, i, e, check, step)
			}
		}
	}
}

func TestApplicationErrorsAreNotSymptoms(t *testing.T) {
	r := newReadings(t)
	r.read(0, "")
	r.read(10*time.Second, "errorstat_WRONGTYPE:count=9\nerrorstat_ERR:count=9\nevicted_keys:9\n"+
		"blocked_clients:4\nclients_in_timeout_table:4\npaused_actions:none\nmaster_failover_state:no-failover")
	if r.symptoms != nil {
		t.Errorf("got %+v; want no symptoms", r.symptoms)
	}
}

func TestWritePauseIsConfirmedByASecondReading(t *testing.T) {
	for _, field := range []string{
		"paused_actions:write", "master_failover_state:waiting-for-sync", "master_failover_state:failover-in-progress",
	} {
		r := newReadings(t)
		if r.read(0, field); r.symptoms.Of(WritesPaused).Confirmed() || !r.symptoms.Unsettled() {
			t.Errorf("%s: got %+v after one reading, want it read again first", field, r.symptoms)
		}
		if !r.read(2*time.Second, field) || !r.symptoms.Of(WritesPaused).Confirmed() {
			t.Errorf("%s: got %+v, want a confirmed pause", field, r.symptoms)
		}
		if !r.read(2*time.Second, "") || r.symptoms.Unsettled() {
			t.Errorf("%s: got %+v after the pause has ended", field, r.symptoms)
		}
	}
}

func TestBlockedClientsWithoutWritesTriggerACheck(t *testing.T) {
	r := newReadings(t)
	for _, step := range []struct {
		name, blocked, writes string
		check, unsettled      bool
	}{
		{"a busy queue", "0", "0", false, false},
		{"more workers wait", "3", "10", false, true},
		{"writes succeed", "3", "20", false, false},
		{"another worker waits", "4", "30", false, true},
		{"no write has succeeded since", "4", "30", true, false},
		{"the queue stays idle", "4", "30", false, false},
		{"a pause blocks a producer", "5", "30", true, false},
		{"the producer times out", "4", "30", false, false},
		{"the producer tries again", "5", "30", true, false},
		{"BGSAVE finishes", "5", "0", false, false},
		{"the pause ends", "4", "1", true, false},
	} {
		check := r.read(2*time.Second, "blocked_clients:"+step.blocked+"\nrdb_changes_since_last_save:"+step.writes)
		if check != step.check || r.symptoms.Unsettled() != step.unsettled {
			t.Errorf("%s: got check %v and %+v, want %+v", step.name, check, r.symptoms.Of(ClientsWaiting), step)
		}
	}
}

func TestParseInfoReadsLoadingProgress(t *testing.T) {
	r := newReadings(t)
	r.read(0, "loading:1\nloading_loaded_perc:41.97\nloading_eta_seconds:12")
	if r.info.LoadedPercent != 41 || r.info.LoadingLeft != 12*time.Second {
		t.Errorf("got %d%% and %v; want 41%% and 12s", r.info.LoadedPercent, r.info.LoadingLeft)
	}
}

func TestDenialsCountOnlyWhileNoWriteSucceeds(t *testing.T) {
	r := newReadings(t)
	for i, step := range []struct {
		wrongPass, noPerm, changes int
		confirmed                  bool
	}{{0, 0, 1, false}, {3, 0, 1, false}, {3, 2, 1, true}, {9, 2, 2, false}, {12, 2, 2, false}, {12, 2, 2, false}} {
		check := r.read(10*time.Second, fmt.Sprintf(
			"errorstat_WRONGPASS:count=%d\nerrorstat_NOPERM:count=%d\nrdb_changes_since_last_save:%d",
			step.wrongPass, step.noPerm, step.changes))
		if got := r.symptoms.Of(Denied).Confirmed(); got != step.confirmed || check || r.symptoms.Unsettled() {
			t.Errorf("reading %d: got confirmed %t, want %t without further readings", i, got, step.confirmed)
		}
	}
}
