package raftfsm

import raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"

// SafeRestartSetup is the last change that sentinelctl has made to the way in which an instance starts.
type SafeRestartSetup = raftlogv1.SafeRestartSetup

// These are the values of [SafeRestartSetup].
const (
	SafeRestartUnknown = raftlogv1.SafeRestartSetup_SAFE_RESTART_SETUP_UNSPECIFIED
	SafeRestartEnabled = raftlogv1.SafeRestartSetup_SAFE_RESTART_SETUP_ENABLED
	// SafeRestartDisabled overrides [Instance.SafeStartRunID] until the next start. Clearing that field would not
	// last, because the nodes keep reporting how the running process started.
	SafeRestartDisabled = raftlogv1.SafeRestartSetup_SAFE_RESTART_SETUP_DISABLED
)

// recordSafeRestart sets [Instance.SafeRestartSetup].
func (d *draft) recordSafeRestart(c *raftlogv1.RecordSafeRestart) applyStatus {
	m, status := d.requireMaster(c.GetMaster())
	if m == nil {
		return status
	}
	addr := AddrOf(c.GetInstance())
	in, known := m.Instance(addr)
	if !known {
		return refuse(NotFound, "%s is not an instance of master %s", addr, m.Name)
	}
	setup := SafeRestartDisabled
	if c.GetEnabled() {
		setup = SafeRestartEnabled
	}
	if in.SafeRestartSetup != setup {
		in.SafeRestartSetup = setup
		d.putInstance(d.edit(m.Name), in)
	}
	return accept()
}

// lastSafeStart computes [Instance.SafeStartRunID].
func (m *Master) lastSafeStart(was, now Instance, startedSafely bool) string {
	switch {
	case startedSafely:
		return now.RunID
	case m.showsUnsafeStart(was, now), was.RunID != now.RunID && was.SafeRestartSetup == SafeRestartDisabled:
		return ""
	}
	return was.SafeStartRunID
}

// safeRestartSetupAfter computes [Instance.SafeRestartSetup] after new facts. An unsafe start disproves
// [SafeRestartEnabled], and any start replaces [SafeRestartDisabled] with its own evidence. The first reading
// of an instance may be of a process from before the setup.
func (m *Master) safeRestartSetupAfter(was, now Instance, startedSafely bool) SafeRestartSetup {
	restarted := was.RunID != "" && was.RunID != now.RunID
	if restarted && (was.SafeRestartSetup == SafeRestartDisabled || !startedSafely && m.showsUnsafeStart(was, now)) {
		return SafeRestartUnknown
	}
	return was.SafeRestartSetup
}

// showsUnsafeStart reports whether facts without a safe start show that the instance has no safe restarts. With
// safe restarts, no process starts as a master, and a master restarts as a replica of the unused address. A
// replica that restarts with its own replicaof directive is no evidence either way, even if a failover has
// promoted it before its restart was recorded.
func (m *Master) showsUnsafeStart(was, now Instance) bool {
	promoted := m.Failover != nil && m.Failover.To == was.Addr && was.Role == RoleReplica
	return was.RunID != now.RunID && (was.Role == RoleMaster || now.Role == RoleMaster) && !promoted
}
