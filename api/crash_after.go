package api

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func isCrashAfter(v *raftlogv1.OptionValue) bool { return v.GetName() == raftfsm.CrashAfterOption }

// applyDefaultCrashAfter adds the default crash-after-milliseconds to the command m for a new
// master. No default is added if m sets the option, or if the master has an epoch or replicas, which
// means that it is imported from another control plane.
func applyDefaultCrashAfter(st *raftfsm.State, m *raftlogv1.Monitor, o raftfsm.Options) {
	named := slices.ContainsFunc(m.GetOptions(), isCrashAfter)
	after := o.InitialCrashAfter()
	imported := m.GetEpoch() != 0 || len(m.GetReplicas()) > 0
	if _, known := st.Master(m.GetName()); known || named || after == 0 || imported {
		return
	}
	m.Options = append(m.Options,
		raftfsm.OptionValue(raftfsm.CrashAfterOption, strconv.FormatInt(after.Milliseconds(), 10)))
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
