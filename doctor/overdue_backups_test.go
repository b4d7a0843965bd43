package doctor

import (
	"slices"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// findingsAfter returns the findings about backups and rotations in a cluster with the master m.
func findingsAfter(t *testing.T, commands ...*raftlogv1.Command) []Finding {
	t.Helper()
	st := raftfsm.New()
	for _, c := range append([]*raftlogv1.Command{{Op: &raftlogv1.Command_Monitor{Monitor: &raftlogv1.Monitor{
		Name: "m", Address: at("r1").Proto(), Options: []*raftlogv1.OptionValue{raftfsm.OptionValue("quorum", "1")},
	}}}}, commands...) {
		var res raftfsm.Result
		if st, res = raftfsm.Apply(st, st.Index()+1, c); res.Err() != nil {
			t.Fatal(res.Err())
		}
	}
	m, _ := st.Master("m")
	found := CheckMaster(MasterView{
		Now: now, State: st, Master: m, Ready: &failover.Readiness{},
		Seen: func(raftfsm.Addr) detector.Observation { return detector.Observation{} },
	})
	return slices.DeleteFunc(append(CheckStateBackup(st, now), found...), func(f Finding) bool {
		_, isAboutBackup := backupEntries[f.Code]
		return !isAboutBackup && f.Code != "rotation_unfinished"
	})
}

// overdueBackupFindings returns the findings after three daily backups, of which the last has the given age.
func overdueBackupFindings(t *testing.T, age time.Duration) []Finding {
	t.Helper()
	var commands []*raftlogv1.Command
	for _, master := range []string{"", "m"} {
		for _, earlier := range []time.Duration{48 * time.Hour, 24 * time.Hour, 0} {
			commands = append(commands, &raftlogv1.Command{Op: &raftlogv1.Command_RecordBackup{
				RecordBackup: &raftlogv1.RecordBackup{Master: master, Host: "h", AtMs: ago(age + earlier)},
			}})
		}
	}
	return findingsAfter(t, commands...)
}

func rotationFindings(t *testing.T) []Finding {
	t.Helper()
	return findingsAfter(t, &raftlogv1.Command{Op: &raftlogv1.Command_RecordRotation{
		RecordRotation: &raftlogv1.RecordRotation{Master: "m", User: "app", AtMs: ago(time.Hour)},
	}})
}

func TestDailyBackupIsOverdueAfterTwoDays(t *testing.T) {
	if found := overdueBackupFindings(t, 47*time.Hour); len(found) > 0 {
		t.Errorf("got %+v after one missed backup; want no finding", found)
	}
	var got []string
	for _, f := range overdueBackupFindings(t, 49*time.Hour) {
		got = append(got, f.Text)
	}
	details := " is overdue: it last succeeded at " + formatDate(now.Add(-49*time.Hour)) +
		" on h, and its longest interval was 24h0m0s"
	want := []string{"the backup of the cluster state" + details, "master m: the data backup" + details}
	if !slices.Equal(got, want) {
		t.Errorf("got %q; want %q", got, want)
	}
}
