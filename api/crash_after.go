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

// applyDefaultCrashAfter adds the default crash-after-milliseconds to the command m for a new
// master, and returns the state on which to try the command. It may block in
// [adminService.awaitLevel].
//
// No default is added if m sets the option, if the cluster does not support the option, or if the
// master has an epoch or replicas, which means that it is imported from another control plane. If
// the option is unsupported, an explicit 0 is removed from m.
func (s *adminService) applyDefaultCrashAfter(
	ctx context.Context,
	st *raftfsm.State,
	m *raftlogv1.Monitor,
	o raftfsm.Options,
) *raftfsm.State {
	named := slices.ContainsFunc(m.GetOptions(), isCrashAfter)
	// At this level the option is unsupported and always 0.
	if named && o.CrashAfter == 0 && st.FeatureLevel() < raftfsm.CrashAfterLevel {
		m.Options = slices.DeleteFunc(m.Options, isCrashAfter)
	}
	after := o.InitialCrashAfter()
	imported := m.GetEpoch() != 0 || len(m.GetReplicas()) > 0
	if _, known := st.Master(m.GetName()); known || named || after == 0 || imported {
		return st
	}
	st = s.awaitLevel(ctx, st, raftfsm.CrashAfterLevel)
	if _, known := st.Master(m.GetName()); !known && st.FeatureLevel() >= raftfsm.CrashAfterLevel {
		m.Options = append(m.Options,
			raftfsm.OptionValue(raftfsm.CrashAfterOption, strconv.FormatInt(after.Milliseconds(), 10)))
	}
	return st
}

// awaitLevel waits up to levelWait for the cluster to reach a feature level, and returns the latest
// state. It returns immediately if a node is known not to support the level. The wait is needed
// because a cluster accepts changes shortly before it has raised its level.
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

// crashAfterWarning returns a warning if an update raises down-after-milliseconds above its default
// without setting crash-after-milliseconds. A crash is then still detected after the shorter time,
// which the operator may not expect.
func crashAfterWarning(m *raftfsm.Master, wanted raftfsm.Options, values []*raftlogv1.OptionValue) []string {
	raised := !m.Options.HasRaisedDownAfter() && wanted.HasRaisedDownAfter()
	crashIsFaster := wanted.CrashAfter != 0 && wanted.CrashAfter < wanted.DownAfter
	if !raised || !crashIsFaster || slices.ContainsFunc(values, isCrashAfter) {
		return nil
	}
	return []string{
		fmt.Sprintf(
			"if %s crashes, it is still considered down after only %d ms; to apply down-after-milliseconds to crashes too, run: sentinelctl set %s",
			m.Name,
			wanted.CrashAfter.Milliseconds(),
			text.Args(m.Name, raftfsm.CrashAfterOption+"=0"),
		),
	}
}
