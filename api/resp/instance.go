package resp

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func portString(a raftfsm.Addr) string { return strconv.Itoa(int(a.Port)) }

// instanceView is what the reply about one instance is made from: the replicated state, and what this node sees.
type instanceView struct {
	st    *raftfsm.State
	m     *raftfsm.Master
	addr  raftfsm.Addr
	runID string
	// observed is the zero Observation where this node does not probe it.
	observed api.Observation
	now      time.Time
}

func (s *Server) viewInstance(st *raftfsm.State, m *raftfsm.Master, in raftfsm.Instance) instanceView {
	l := instanceView{st: st, m: m, addr: in.Addr, runID: in.RunID, now: time.Now()}
	if s.o.Fleet != nil {
		l.observed, _ = s.o.Fleet.Observe(in.Addr)
	}
	return l
}

func (s *Server) viewMaster(st *raftfsm.State, m *raftfsm.Master) instanceView {
	in, _ := m.Instance(m.Address)
	in.Addr = m.Address
	return s.viewInstance(st, m, in)
}

func (s *Server) master(_ context.Context, c *conn, args []string) reply {
	st, m, refusal := s.lookupMaster(c, args[0])
	if refusal != nil {
		return refusal
	}
	return s.masterReply(st, m, s.countOtherNodes(st))
}

func (s *Server) masters(_ context.Context, c *conn, _ []string) reply {
	st, refusal := s.localState(c)
	if refusal != nil {
		return refusal
	}
	out, others := array{}, s.countOtherNodes(st)
	for m := range st.Masters() {
		out = append(out, s.masterReply(st, m, others))
	}
	return out
}

// replicas leaves out those that ask not to be announced, as Redis does.
func (s *Server) replicas(_ context.Context, c *conn, args []string) reply {
	st, m, refusal := s.lookupMaster(c, args[0])
	if refusal != nil {
		return refusal
	}
	out := array{}
	for _, in := range m.Replicas() {
		if l := s.viewInstance(st, m, in); l.isAnnounced() {
			out = append(out, l.replicaReply())
		}
	}
	return out
}

func (s *Server) masterReply(st *raftfsm.State, m *raftfsm.Master, others int) reply {
	l := s.viewMaster(st, m)
	f := l.commonFields(m.Name)
	f.addInt("config-epoch", int64(m.Epoch))
	f.addInt("num-slaves", int64(len(m.Replicas())))
	f.addInt("num-other-sentinels", int64(others))
	f.addInt("quorum", int64(m.Options.Quorum))
	f.addInt("failover-timeout", m.Options.FailoverTimeout.Milliseconds())
	f.addInt("parallel-syncs", int64(m.Options.ParallelSyncs))
	if p := m.Options.NotificationScript; p != "" {
		f.add("notification-script", p)
	}
	if p := m.Options.ClientReconfigScript; p != "" {
		f.add("client-reconfig-script", p)
	}
	return f
}

// commonFields are the fields of masters and replicas, in Sentinel's order (sentinel.c, addReplySentinelRedisInstance).
func (l instanceView) commonFields(name string) fields {
	var f fields
	f.add("name", name)
	address := l.st.Announced(l.addr)
	f.add("ip", address.Host)
	f.add("port", portString(address))
	f.add("runid", l.runID)
	f.add("flags", l.flags())
	f.addInt("link-pending-commands", l.pendingPings())
	f.addInt("link-refcount", 1)
	if l.isFailingOver() {
		f.add("failover-state", "wait_promotion")
	}
	f.addInt("last-ping-sent", l.msSince(l.observed.LastPingSent))
	f.addInt("last-ok-ping-reply", l.msSince(l.observed.LastReply))
	f.addInt("last-ping-reply", l.msSince(l.observed.LastAnyReply))
	if l.sdown() {
		f.addInt("s-down-time", l.msSince(l.downSince()))
	}
	if l.odown() {
		f.addInt("o-down-time", l.msSince(time.UnixMilli(l.m.ODownAtMs)))
	}
	f.addInt("down-after-milliseconds", l.m.Options.DownAfter.Milliseconds())
	f.addInt("info-refresh", l.msSince(l.observed.InfoAt))
	f.add("role-reported", l.role())
	f.addInt("role-reported-time", l.msSince(l.observed.RoleSince))
	return f
}

func (l instanceView) replicaReply() reply {
	f := l.commonFields(l.st.Announced(l.addr).String())
	// Before the first INFO a replica has Redis's defaults, and follows nobody that is known.
	host, masterPort, priority, offset, up, down := "?", 0, 100, int64(0), false, time.Duration(0)
	if in := l.observed.Info; in != nil {
		offset, up = in.Offset, in.MasterLinkUp
		if in.Role == raftfsm.RoleReplica { // a master does not report its own
			priority = in.Priority
		}
		if in.MasterHost != "" {
			host, masterPort = in.MasterHost, in.MasterPort
		}
		if !up {
			down = in.MasterLinkDown
		}
	}
	f.addInt("master-link-down-time", max(0, down.Milliseconds()))
	f.add("master-link-status", choose(up, "ok", "err"))
	f.add("master-host", host)
	f.addInt("master-port", int64(max(0, masterPort)))
	f.addInt("slave-priority", int64(priority))
	f.addInt("slave-repl-offset", max(0, offset))
	f.add("replica-announced", choose(l.isAnnounced(), "1", "0"))
	return f
}

func (l instanceView) isMaster() bool { return l.addr == l.m.Address }

// sdown is this node's own verdict, which needs no quorum. An instance that is out of service counts as down, so that clients do not use it.
func (l instanceView) sdown() bool {
	return l.observed.Down && raftfsm.Counts(l.observed.Cause) || l.outOfService() || l.isMisconfiguredMaster()
}

func (l instanceView) outOfService() bool {
	return l.m.InMaintenance(l.addr) || l.m.Quarantined(l.addr)
}

// isMisconfiguredMaster reports whether a configuration file calls an instance a master that says that it is a replica.
func (l instanceView) isMisconfiguredMaster() bool {
	return l.isMaster() && l.m.Unverified && l.observed.Info != nil && l.observed.Info.Role == raftfsm.RoleReplica
}

func (l instanceView) downSince() time.Time {
	switch in, _ := l.m.Instance(l.addr); {
	case in.Maintenance != nil:
		return time.UnixMilli(in.Maintenance.SinceMs)
	case in.Quarantine != nil:
		return time.UnixMilli(in.Quarantine.SinceMs)
	}
	if !l.observed.Down && l.isMisconfiguredMaster() {
		return l.observed.RoleSince
	}
	return l.observed.DownSince
}

func (l instanceView) odown() bool { return l.isMaster() && l.m.IsODown() }

// awaitsSwitch holds until the switch: from then on the master is the new one.
func (l instanceView) awaitsSwitch() bool { return l.m.Failover != nil && !l.m.Failover.Switched }

// isFailingOver reports whether a master is being replaced. As in a Sentinel, the new master is not, though its replicas may not follow yet: node-redis uses no
// master of which that is said.
func (l instanceView) isFailingOver() bool { return l.isMaster() && l.awaitsSwitch() }

func (l instanceView) hasFailoverKind(k raftfsm.FailoverKind) bool {
	return l.m.Failover != nil && l.m.Failover.Kind == k
}

func (l instanceView) isAnnounced() bool {
	return l.observed.Info == nil || !l.observed.Info.Unannounced
}

// flags are in Sentinel's order. A healthy master has "master" alone.
func (l instanceView) flags() string {
	var out []string
	set := func(on bool, name string) {
		if on {
			out = append(out, name)
		}
	}
	set(l.sdown(), "s_down")
	set(l.odown(), "o_down")
	set(l.isMaster(), "master")
	set(!l.isMaster(), "slave")
	// Clients skip a disconnected instance. They must not use one that is out of service, nor read from a second master beside the committed one,
	// whether it answers or not.
	set(!l.observed.Connected || l.observed.AuthRejected || l.outOfService() || l.isStaleMaster(), "disconnected")
	set(l.isFailingOver(), "failover_in_progress")
	set(!l.isMaster() && l.awaitsSwitch() && l.m.Failover.To == l.addr, "promoted")
	set(l.reconfFlag() == "reconf_inprog", "reconf_inprog")
	set(l.reconfFlag() == "reconf_done", "reconf_done")
	set(l.isFailingOver() && l.hasFailoverKind(raftfsm.KindForced), "force_failover")
	set(l.isFailingOver() && l.hasFailoverKind(raftfsm.KindPlanned), "coordinated_failover")
	set(l.isMaster() && l.observed.Rebooted && l.m.Options.MasterRebootDownAfter > 0, "master_reboot")
	return strings.Join(out, ",")
}

// reconfFlag is how far a replica is in following the new master; "" where there is no switch to follow, or where this node does not see
// that the replica has begun.
func (l instanceView) reconfFlag() string {
	if l.isMaster() || l.m.Failover == nil || !l.m.Failover.Switched {
		return ""
	}
	for _, step := range l.m.Failover.Steps {
		if step.Instance == l.addr && (step.Name == raftfsm.StepRepoint || step.Name == raftfsm.StepDemote) {
			return "reconf_done"
		}
	}
	in := l.observed.Info
	if in == nil || in.Role != raftfsm.RoleReplica {
		return ""
	}
	follows := raftfsm.Addr{Host: in.MasterHost, Port: uint16(in.MasterPort)}
	if follows != l.m.Address && follows != l.st.Announced(l.m.Address) {
		return ""
	}
	return choose(in.MasterLinkUp, "reconf_done", "reconf_inprog")
}

// isStaleMaster reports whether the instance says that it is a master and is not the committed one: an old master that is back and not
// demoted yet. Its data is not that of the committed master.
func (l instanceView) isStaleMaster() bool {
	return !l.isMaster() && l.observed.Info != nil && l.observed.Info.Role == raftfsm.RoleMaster
}

// role is the role that the instance reports, or the expected one before it has reported any.
func (l instanceView) role() string {
	role := raftfsm.RoleUnknown
	if l.observed.Info != nil {
		role = l.observed.Info.Role
	}
	if role == raftfsm.RoleMaster || (role == raftfsm.RoleUnknown && l.isMaster()) {
		return "master"
	}
	return "slave"
}

func (l instanceView) pendingPings() int64 {
	if l.observed.LastPingSent.IsZero() {
		return 0
	}
	return 1
}

// msSince is an age in milliseconds; 0 for never, as in Redis.
func (l instanceView) msSince(t time.Time) int64 { return ageMs(l.now, t) }

func ageMs(now, t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return max(0, now.Sub(t).Milliseconds())
}
