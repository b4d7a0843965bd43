package api

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func isCrashAfter(v *raftlogv1.OptionValue) bool { return v.GetName() == raftfsm.CrashAfterOption }

// applyDefaultCrashAfter writes the default of crash-after-milliseconds into the entry of a new master, and returns the state to try the entry on. A master with an
// epoch or replicas comes from another control plane and gets none. Neither does one of a cluster that does not know the option.
func (s *adminService) applyDefaultCrashAfter(ctx context.Context, st *raftfsm.State, m *raftlogv1.Monitor, o raftfsm.Options) *raftfsm.State {
	named := slices.ContainsFunc(m.GetOptions(), isCrashAfter)
	if named && o.CrashAfter == 0 && st.FeatureLevel() < raftfsm.CrashAfterLevel { // 0 is what it has there
		m.Options = slices.DeleteFunc(m.Options, isCrashAfter)
	}
	after := o.CrashAfterOfNew()
	imported := m.GetEpoch() != 0 || len(m.GetReplicas()) > 0
	if _, known := st.Master(m.GetName()); known || named || after == 0 || imported {
		return st
	}
	st = s.awaitLevel(ctx, st, raftfsm.CrashAfterLevel)
	if _, known := st.Master(m.GetName()); !known && st.FeatureLevel() >= raftfsm.CrashAfterLevel {
		m.Options = append(m.Options, raftfsm.OptionValue(raftfsm.CrashAfterOption, strconv.FormatInt(after.Milliseconds(), 10)))
	}
	return st
}

// awaitLevel waits a moment for a feature level that no node is known to lack: a cluster takes changes a little before it has its level.
func (s *adminService) awaitLevel(ctx context.Context, st *raftfsm.State, level uint32) *raftfsm.State {
	ctx, cancel := context.WithTimeout(ctx, s.levelWait)
	defer cancel()
	for {
		changed := s.node.Changed()
		if now := s.node.State(); now.Index() > st.Index() {
			st = now
		}
		if supported := st.SupportedLevel(); st.FeatureLevel() >= level || supported != 0 && supported < level {
			return st
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return st
		}
	}
}

// crashAfterWarning tells somebody who raises down-after above its default, and does not name crash-after-milliseconds, that a crash counts as soon as before.
func crashAfterWarning(m *raftfsm.Master, wanted raftfsm.Options, values []*raftlogv1.OptionValue) []string {
	raised := !m.Options.Patient() && wanted.Patient()
	crashIsFaster := wanted.CrashAfter != 0 && wanted.CrashAfter < wanted.DownAfter
	if !raised || !crashIsFaster || slices.ContainsFunc(values, isCrashAfter) {
		return nil
	}
	return []string{fmt.Sprintf("if %s crashes, it is still considered down after only %d ms; to apply down-after-milliseconds to crashes too, run: sentinelctl set %s",
		m.Name, wanted.CrashAfter.Milliseconds(), text.Args(m.Name, raftfsm.CrashAfterOption+"=0"))}
}
