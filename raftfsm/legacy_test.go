package raftfsm_test

import (
	"bytes"
	"fmt"
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// legacyIn lists the legacy masters, names and proxies of a state, as a snapshot preserves them.
func legacyIn(t *testing.T, s *raftfsm.State) string {
	t.Helper()
	s = must2(raftfsm.ReadSnapshot(bytes.NewReader(snapshotBytes(t, s))))
	var found []any
	for m := range s.Masters() {
		if s.IsLegacyMaster(m) {
			found = append(found, m.Name)
		}
		if got := s.IsLegacyProxy(raftfsm.Proxy{Name: m.Name}, true); got != s.IsLegacyMaster(m) {
			t.Errorf("a proxy from a file is legacy: %t; want the same as for its master %s", got, m.Name)
		}
		for _, command := range []string{"role", "wait"} {
			if m.Options.RenameCommand[command] != "" && s.IsLegacyName(m, command) {
				found = append(found, command)
			}
		}
	}
	for _, p := range s.Proxies() {
		if s.IsLegacyProxy(p, false) {
			found = append(found, p.Port)
		}
	}
	return fmt.Sprint(found)
}

func TestOnlyMastersProxiesAndNamesFromBeforeLevel15AreLegacy(t *testing.T) {
	fill := func(l *log) *log {
		l.ok(monitor("m", 1, "rename-command", "role old", "rename-command", "wait old2"))
		l.ok(setProxy("m", "", 6400, raftfsm.ProxyMaster))
		return l
	}
	check := func(step string, s *raftfsm.State, want string) {
		t.Helper()
		if got := legacyIn(t, s); got != want {
			t.Errorf("%s: got %s; want %s", step, got, want)
		}
	}
	check("new cluster", fill(newLog(t)).state, "[]")

	const all = "[m role wait 6400]"
	l := fill(newLogAt(t, 14))
	oldBackup := l.backup()
	check("during the upgrade", l.state, all)
	check("recovered", raftfsm.Recover(l.state, l.index+1, "c2", nil, 1), all)
	l.ok(raise(15))
	check("upgraded", l.state, all)

	l.ok(monitor("n", 2, "rename-command", "wait new"))
	l.ok(setProxy("m", "", 6401, raftfsm.ProxyMaster))
	check("additions", l.state, all)
	l.ok(setProxy("m", "", 6400, ""))
	l.ok(setProxy("m", "", 6400, raftfsm.ProxyMaster))
	l.ok(set("m", "rename-command", "wait new"))
	check("a proxy added again, and a changed name", l.state, "[m role]")

	for want, backup := range map[string]*raftfsm.Backup{"[m role wait]": oldBackup, "[m role]": l.backup()} {
		other := newLog(t)
		other.ok(restore(backup, "era-2", false))
		check("restored", other.state, want)
	}

	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: "m"}}})
	l.ok(monitor("m", 1))
	check("a master added again", l.state, "[]")
}
