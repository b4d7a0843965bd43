package resp

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func port(a raftfsm.Addr) string { return strconv.Itoa(int(a.Port)) }

// look is what the reply about one instance is made from: the replicated state, and what this node sees.
type look struct {
	st  *raftfsm.State
	m   *raftfsm.Master
	a   raftfsm.Addr
	run string
	// seen is the zero Observation where this node does not probe it.
	seen api.Observation
	now  time.Time
}

func (s *Server) look(st *raftfsm.State, m *raftfsm.Master, in raftfsm.Instance) look {
	l := look{st: st, m: m, a: in.Addr, run: in.RunID, now: time.Now()}
	if s.o.Fleet != nil {
		l.seen, _ = s.o.Fleet.Observe(in.Addr)
	}
	return l
}

func (s *Server) lookAtMaster(st *raftfsm.State, m *raftfsm.Master) look {
	in, _ := m.Instance(m.Address)
	in.Addr = m.Address
	return s.look(st, m, in)
}

func (s *Server) master(_ context.Context, c *conn, args []string) reply {
	st, m, refusal := s.lookup(c, args[0])
	if refusal != nil {
		return refusal
	}
	return s.masterMap(st, m, s.others(st))
}

func (s *Server) masters(_ context.Context, c *conn, _ []string) reply {
	st, refusal := s.local(c)
	if refusal != nil {
		return refusal
	}
	out, others := array{}, s.others(st)
	for m := range st.Masters() {
		out = append(out, s.masterMap(st, m, others))
	}
	return out
}

// replicas leaves out those that ask not to be announced, as Redis does.
func (s *Server) replicas(_ context.Context, c *conn, args []string) reply {
	st, m, refusal := s.lookup(c, args[0])
	if refusal != nil {
		return refusal
	}
	out := array{}
	for _, in := range m.Replicas() {
		if l := s.look(st, m, in); l.announced() {
			out = append(out, l.replica())
		}
	}
	return out
}

func (s *Server) masterMap(st *raftfsm.State, m *raftfsm.Master, others int) reply {
	l := s.lookAtMaster(st, m)
	f := l.common(m.Name)
	f.num("config-epoch", int64(m.Epoch))
	f.num("num-slaves", int64(len(m.Replicas())))
	f.num("num-other-sentinels", int64(others))
	f.num("quorum", int64(m.Options.Quorum))
	f.num("failover-timeout", m.Options.FailoverTimeout.Milliseconds())
	f.num("parallel-syncs", int64(m.Options.ParallelSyncs))
	if p := m.Options.NotificationScript; p != "" {
		f.add("notification-script", p)
	}
	if p := m.Options.ClientReconfigScript; p != "" {
		f.add("client-reconfig-script", p)
	}
	return f
}

// common are the fields of masters and replicas, in Sentinel's order (sentinel.c, addReplySentinelRedisInstance).
func (l look) common(name string) fields {
	var f fields
	f.add("name", name)
	address := l.st.Announced(l.a)
	f.add("ip", address.Host)
	f.add("port", port(address))
	f.add("runid", l.run)
	f.add("flags", l.flags())
	f.num("link-pending-commands", l.pending())
	f.num("link-refcount", 1)
	if l.isFailingOver() {
		f.add("failover-state", "wait_promotion")
	}
	f.num("last-ping-sent", l.since(l.seen.LastPingSent))
	f.num("last-ok-ping-reply", l.since(l.seen.LastReply))
	f.num("last-ping-reply", l.since(l.seen.LastAnyReply))
	if l.sdown() {
		f.num("s-down-time", l.since(l.downSince()))
	}
	if l.odown() {
		f.num("o-down-time", l.since(time.UnixMilli(l.m.ODownAtMs)))
	}
	f.num("down-after-milliseconds", l.m.Options.DownAfter.Milliseconds())
	f.num("info-refresh", l.since(l.seen.InfoAt))
	f.add("role-reported", l.role())
	f.num("role-reported-time", l.since(l.seen.RoleSince))
	return f
}

func (l look) replica() reply {
	f := l.common(l.st.Announced(l.a).String())
	// Before the first INFO a replica has Redis's defaults, and follows nobody that is known.
	host, masterPort, priority, offset, up, down := "?", 0, 100, int64(0), false, time.Duration(0)
	if in := l.seen.Info; in != nil {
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
	f.num("master-link-down-time", max(0, down.Milliseconds()))
	f.add("master-link-status", choose(up, "ok", "err"))
	f.add("master-host", host)
	f.num("master-port", int64(max(0, masterPort)))
	f.num("slave-priority", int64(priority))
	f.num("slave-repl-offset", max(0, offset))
	f.add("replica-announced", choose(l.announced(), "1", "0"))
	return f
}

func (l look) isMaster() bool { return l.a == l.m.Address }

// sdown is this node's own verdict, which needs no quorum. An instance that is out of service counts as down, so that clients do not use it.
func (l look) sdown() bool {
	return l.seen.Down && raftfsm.Counts(l.seen.Cause) || l.outOfService() || l.noMaster()
}

func (l look) outOfService() bool { return l.m.InMaintenance(l.a) || l.m.Quarantined(l.a) }

// noMaster reports whether a configuration file calls an instance a master that says that it is a replica.
func (l look) noMaster() bool {
	return l.isMaster() && l.m.Unverified && l.seen.Info != nil && l.seen.Info.Role == raftfsm.RoleReplica
}

func (l look) downSince() time.Time {
	switch in, _ := l.m.Instance(l.a); {
	case in.Maintenance != nil:
		return time.UnixMilli(in.Maintenance.SinceMs)
	case in.Quarantine != nil:
		return time.UnixMilli(in.Quarantine.SinceMs)
	}
	if !l.seen.Down && l.noMaster() {
		return l.seen.RoleSince
	}
	return l.seen.DownSince
}

func (l look) odown() bool { return l.isMaster() && l.m.IsODown() }

// failingOver holds until the switch: from then on the master is the new one.
func (l look) failingOver() bool { return l.m.Failover != nil && !l.m.Failover.Switched }

// isFailingOver reports whether a master is being replaced. As in a Sentinel, the new master is not, though its replicas may not follow yet: node-redis uses no
// master of which that is said.
func (l look) isFailingOver() bool { return l.isMaster() && l.failingOver() }

func (l look) isKind(k raftfsm.FailoverKind) bool {
	return l.m.Failover != nil && l.m.Failover.Kind == k
}

func (l look) announced() bool { return l.seen.Info == nil || !l.seen.Info.Unannounced }

// flags are in Sentinel's order. A healthy master has "master" alone.
func (l look) flags() string {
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
	set(!l.seen.Connected || l.seen.AuthRejected || l.outOfService() || l.staleMaster(), "disconnected")
	set(l.isFailingOver(), "failover_in_progress")
	set(!l.isMaster() && l.failingOver() && l.m.Failover.To == l.a, "promoted")
	set(l.reconf() == "reconf_inprog", "reconf_inprog")
	set(l.reconf() == "reconf_done", "reconf_done")
	set(l.isFailingOver() && l.isKind(raftfsm.KindForced), "force_failover")
	set(l.isFailingOver() && l.isKind(raftfsm.KindPlanned), "coordinated_failover")
	set(l.isMaster() && l.seen.Rebooted && l.m.Options.MasterRebootDownAfter > 0, "master_reboot")
	return strings.Join(out, ",")
}

// reconf is how far a replica is in following the new master; "" where there is no switch to follow, or where this node does not see
// that the replica has begun.
func (l look) reconf() string {
	if l.isMaster() || l.m.Failover == nil || !l.m.Failover.Switched {
		return ""
	}
	for _, step := range l.m.Failover.Steps {
		if step.Instance == l.a && (step.Name == raftfsm.StepRepoint || step.Name == raftfsm.StepDemote) {
			return "reconf_done"
		}
	}
	in := l.seen.Info
	if in == nil || in.Role != raftfsm.RoleReplica {
		return ""
	}
	follows := raftfsm.Addr{Host: in.MasterHost, Port: uint16(in.MasterPort)}
	if follows != l.m.Address && follows != l.st.Announced(l.m.Address) {
		return ""
	}
	return choose(in.MasterLinkUp, "reconf_done", "reconf_inprog")
}

// staleMaster reports whether the instance says that it is a master and is not the committed one: an old master that is back and not
// demoted yet. Its data is not that of the committed master.
func (l look) staleMaster() bool {
	return !l.isMaster() && l.seen.Info != nil && l.seen.Info.Role == raftfsm.RoleMaster
}

// role is the role that the instance reports, or the expected one before it has reported any.
func (l look) role() string {
	role := raftfsm.RoleUnknown
	if l.seen.Info != nil {
		role = l.seen.Info.Role
	}
	if role == raftfsm.RoleMaster || (role == raftfsm.RoleUnknown && l.isMaster()) {
		return "master"
	}
	return "slave"
}

func (l look) pending() int64 {
	if l.seen.LastPingSent.IsZero() {
		return 0
	}
	return 1
}

// since is an age in milliseconds; 0 for never, as in Redis.
func (l look) since(t time.Time) int64 { return age(l.now, t) }

func age(now, t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return max(0, now.Sub(t).Milliseconds())
}
