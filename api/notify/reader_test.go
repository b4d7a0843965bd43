package notify

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

// No script runs again after a restart, however the process exited. A switch that the node missed
// runs once if it is still current.
func TestScriptsDoNotRunAgainAfterARestart(t *testing.T) {
	withScripts(t, func(t *testing.T, th *scriptHarness) {
		th.node.monitorWithReplica("m", 1, "client-reconfig-script /s", "notification-script /n")
		_, stop := th.open()
		th.expect() // Events from before the first start run nothing.
		th.node.switchTo(self, "m", 2)
		runs := []string{
			"0 /n +adopt-master slave 10.0.0.1:2 10.0.0.1 2 @ m 10.0.0.1 1",
			"0 /n +new-epoch 1", "0 /n +switch-master m 10.0.0.1 1 10.0.0.1 2", "0 /s " + switch12,
		}
		synctest.Wait()
		th.mu.Lock()
		slices.Sort(th.starts) // they start together
		th.mu.Unlock()
		th.expect(runs...)
		atCrash := th.savedPosition()
		stop()
		_, stop = th.open()
		th.expect(runs...)
		stop()
		// A process that was killed has not saved anything more.
		if err := os.WriteFile(filepath.Join(th.dir, positionFile), []byte(atCrash), 0o600); err != nil {
			t.Fatal(err)
		}
		_, stop = th.open()
		th.expect(runs...)
		stop()
		// While the node is down, the master moves twice. The node returns too late for
		// notifications.
		th.node.switchTo("other", "m", 1)
		th.node.switchTo("other", "m", 2)
		time.Sleep(11 * time.Minute)
		_, stop = th.open()
		runs = append(runs, "660 /s m observer start 10.0.0.1 1 10.0.0.1 2")
		th.expect(runs...)
		if got := th.log.count("notifications that became too old"); got != 1 {
			t.Errorf("got %d log lines about old notifications, want 1", got)
		}
		stop()
		_, stop = th.open()
		th.expect(runs...)
		stop()
	})
}

// A node that has run no script yet also saves its position, so it runs those that it misses while
// it is down.
func TestPositionIsSavedBeforeAnyScriptHasRun(t *testing.T) {
	withScripts(t, func(t *testing.T, th *scriptHarness) {
		th.node.monitorWithReplica("m", 1, "client-reconfig-script /s")
		_, stop := th.open()
		stop()
		th.node.switchTo("other", "m", 2)
		_, stop = th.open()
		defer stop()
		th.expect("0 /s m observer start 10.0.0.1 1 10.0.0.1 2")
	})
}

// A power failure can roll back the node's log, but not the position of its scripts.
func TestScriptsDoNotRunAgainAfterALogRollback(t *testing.T) {
	withScripts(t, func(t *testing.T, th *scriptHarness) {
		th.node.monitorWithReplica("m", 1, "client-reconfig-script /s")
		before := th.node.State()
		_, stop := th.open()
		th.node.switchTo(self, "m", 2)
		th.expect("0 /s " + switch12)
		after := th.node.State()
		stop()
		th.node.Publish(before)
		_, stop = th.open()
		defer stop()
		th.node.Publish(after)
		th.expect("0 /s " + switch12)
		th.node.switchTo(self, "m", 1)
		th.expect("0 /s "+switch12, "0 /s "+switch21)
	})
}

// This tests where a node starts if it has no position, or one that does not apply.
func TestStartWithMissingOrUnusablePosition(t *testing.T) {
	for _, c := range []struct {
		name, saved, log string
	}{
		{"fresh", "", ""},
		{"of another cluster", `{"cluster_id":"other","index":1,"ordinal":0}`, ""},
		{"corrupt", `{"cluster_id":"c1","ind`, "saved event position is corrupt"},
	} {
		t.Run(c.name, func(t *testing.T) {
			withScripts(t, func(t *testing.T, th *scriptHarness) {
				if c.saved != "" {
					if err := os.WriteFile(filepath.Join(th.dir, positionFile), []byte(c.saved), 0o600); err != nil {
						t.Fatal(err)
					}
				}
				th.node.monitorWithReplica("m", 1, "client-reconfig-script /s", "notification-script /n")
				th.node.switchTo(self, "m", 2)
				th.node.Set(func(b *fakenode.Behavior) { b.LocalErr = errors.New("loading") })
				th.node.Publish(th.node.State())
				_, stop := th.open()
				defer stop()
				st := th.node.State()
				th.node.Publish(th.node.after(st, entry{self, adopt(st, "m", 1)}))
				time.Sleep(time.Minute)
				th.expect()
				th.node.Set(func(b *fakenode.Behavior) { b.LocalErr = nil })
				th.node.Publish(th.node.State())
				th.expect()
				th.node.commitAs(self, set("m", "notification-script "))
				th.node.switchTo(self, "m", 2)
				th.expect("60 /s " + switch12)
				if c.log != "" && th.log.count(c.log) != 1 {
					t.Errorf("%q is logged %d times, want once", c.log, th.log.count(c.log))
				}
			})
		})
	}
	t.Run("unreadable", func(t *testing.T) {
		dir := t.TempDir()
		if err := os.Mkdir(filepath.Join(dir, positionFile), 0o700); err != nil {
			t.Fatal(err)
		}
		_, err := NewScripts(ScriptOptions{
			Node: newTestNode(t, "c1"), Dir: dir, Permit: anyPath, Log: (&logBuffer{}).logger(),
		})
		if err == nil || !strings.Contains(err.Error(), "event position for scripts") {
			t.Errorf("NewScripts: got %v; want an error containing %q", err, "event position for scripts")
		}
	})
}

// A snapshot that skips events does not replay old ones. A current switch is announced even if its
// event was skipped.
func TestSnapshotAnnouncesOnlyTheCurrentSwitch(t *testing.T) {
	for _, c := range []struct {
		name  string
		later bool // the switch is among the events that are left
	}{{"switch compacted", false}, {"switch retained", true}} {
		t.Run(c.name, func(t *testing.T) {
			withScripts(t, func(t *testing.T, th *scriptHarness) {
				th.node.monitorWithReplica("m", 1, "client-reconfig-script /s", "notification-script /n")
				th.node.commitAs(self, monitor("busy", 21))
				_, stop := th.open()
				st := th.node.State()
				move := func() { st = th.node.after(st, entry{"other", adopt(st, "m", 2)}) }
				if !c.later {
					move()
				}
				for i := range raftfsm.RingSize {
					st = th.node.after(st, entry{self, set("busy", fmt.Sprint("failover-timeout ", 1000+i))})
				}
				if c.later {
					move()
				}
				time.Sleep(time.Hour)
				th.node.Publish(st)
				th.expect("3600 /s m observer start 10.0.0.1 1 10.0.0.1 2")
				if got := th.log.count("events were compacted before this node received them"); got != 1 {
					t.Errorf("got %d log lines about compacted events, want 1", got)
				}
				stop()
				_, stop = th.open() // The gap is not reported twice.
				th.expect("3600 /s m observer start 10.0.0.1 1 10.0.0.1 2")
				if got := th.log.count("events were compacted before this node received them"); got != 1 {
					t.Errorf("got %d log lines about compacted events, want 1", got)
				}
				stop()
			})
		})
	}
}

// The position is written only for masters that have a script, and before the script starts. No
// script starts while it cannot be written.
func TestPositionIsSavedBeforeAScriptStarts(t *testing.T) {
	withScripts(t, func(t *testing.T, th *scriptHarness) {
		path := filepath.Join(th.dir, positionFile)
		th.node.monitorWithReplica("plain", 1)
		_, stop := th.open()
		defer stop()
		th.node.switchTo(self, "plain", 2)
		synctest.Wait()
		if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("written without a script: %v; want %v", err, os.ErrNotExist)
		}
		atStart := ""
		th.setBehavior(func([]string) (time.Duration, exitStatus) {
			atStart = readFile(path)
			return 0, exitStatus{}
		})
		th.node.monitorWithReplica("m", 11, "client-reconfig-script /s")
		th.node.switchTo(self, "m", 12)
		synctest.Wait()
		if want := fmt.Sprintf(`{"cluster_id":"c1","index":%d,`,
			th.node.State().Index()); !strings.HasPrefix(atStart, want) {
			t.Errorf("at the script's start the file contained %s, want %s...", atStart, want)
		}
		started, _ := th.count()
		before := readFile(path)
		th.node.switchTo(self, "plain", 1)
		synctest.Wait()
		if got := readFile(path); got != before {
			t.Errorf("the position changed for a master without a script: got %s; want %s", got, before)
		}
		if err := os.Mkdir(path+".new", 0o700); err != nil { // Make the position unwritable.
			t.Fatal(err)
		}
		th.node.switchTo(self, "m", 11)
		time.Sleep(time.Minute)
		if runs, _ := th.count(); runs != started {
			t.Error("a script was started before its position was saved")
		}
		if got := th.log.count("failed to save the event position"); got != 1 {
			t.Errorf("got %d log lines about the failure, want 1", got)
		}
		if err := os.Remove(path + ".new"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		if runs, _ := th.count(); runs != started+1 {
			t.Errorf("%d scripts were started, want 1", runs-started)
		}
	})
}

// Without a directory, nothing is written, and still no script runs twice.
func TestScriptsRunOnceWithoutADataDirectory(t *testing.T) {
	withScripts(t, func(t *testing.T, th *scriptHarness) {
		th.dir = ""
		th.node.monitorWithReplica("m", 1, "client-reconfig-script /s")
		_, stop := th.open()
		th.node.switchTo(self, "m", 2)
		th.expect("0 /s " + switch12)
		th.node.commitAs(self, set("m", "failover-timeout 1"))
		th.expect("0 /s " + switch12)
		stop()
	})
}

// TestEventFromANodeWithASlowClockIsNotSkipped checks that a new event is not skipped as too old
// when its proposer's clock is behind.
func TestEventFromANodeWithASlowClockIsNotSkipped(t *testing.T) {
	withScripts(t, func(t *testing.T, th *scriptHarness) {
		th.node.monitorWithReplica("m", 1, "notification-script /n")
		_, stop := th.open()
		defer stop()
		before, _ := th.count()
		c := set("m", "down-after-milliseconds 6000")
		c.Header = &raftlogv1.Header{Proposer: self, ProposedAtMs: time.Now().Add(-11 * time.Minute).UnixMilli()}
		next, res := raftfsm.Apply(th.node.State(), th.node.State().Index()+1, c)
		if err := res.Err(); err != nil {
			t.Fatal(err)
		}
		th.node.Publish(next)
		synctest.Wait()
		if after, _ := th.count(); after != before+1 || th.log.count("notifications that became too old") != 0 {
			t.Errorf("got %d runs; want one, and no notification skipped as too old", after-before)
		}
	})
}
