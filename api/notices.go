package api

import (
	"crypto/sha1" //nolint:gosec // Clients expect a 40-digit ID. It is not used for security.
	"encoding/hex"
	"slices"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// SentinelID returns the ID of a node in the Sentinel protocol: 40 hex digits derived from its node
// ID.
func SentinelID(nodeID string) string {
	sum := sha1.Sum([]byte(nodeID)) //nolint:gosec // see the import
	return hex.EncodeToString(sum[:])
}

// Notice is a message that Redis Sentinel would publish and possibly pass to notification scripts.
type Notice struct {
	Channel, Payload string
	// Master is the name of the master that the message is about, or "".
	Master string
	// Warning is true if the message has Sentinel's warning level, so notification scripts run for
	// it. Other messages are only published.
	Warning bool
}

// Notices returns the messages that a Redis Sentinel would publish for an event, in Sentinel's
// order (see sentinelEvent in sentinel.c). self is the Raft ID of the publishing node. Addresses
// are the announced ones.
//
// Sentinel passes through states that sentineld does not have, such as the election for a failover.
// Clients may wait for the messages of those states, so they are published with the corresponding
// event. An SDOWN or authentication event is published only by the node that reported it.
func Notices(st *raftfsm.State, self string, e raftfsm.Event) []Notice {
	out := translateEvent(st, self, e.Announced())
	if m, ok := st.Master(e.Master); ok &&
		(m.Quarantined(e.Instance) || e.Kind == raftfsm.EventQuarantineEnd && m.InMaintenance(e.Instance)) {
		// These messages would make clients read from a replica that is out of service.
		out = slices.DeleteFunc(out, func(n Notice) bool {
			return n.Channel == raftfsm.EventSDownEnd || n.Channel == raftfsm.EventSlave
		})
	}
	return out
}

// translateEvent returns the Sentinel messages for an event whose addresses are already the
// announced ones.
func translateEvent(st *raftfsm.State, self string, e raftfsm.Event) []Notice {
	var out []Notice
	add := func(channel, payload string) {
		out = append(out, Notice{
			Channel: channel, Payload: payload, Master: e.Master, Warning: !nonWarningChannels[channel],
		})
	}
	switch e.Kind {
	case raftfsm.EventSDown, raftfsm.EventSDownEnd, raftfsm.EventAuth, raftfsm.EventAuthEnd:
		if e.Node == self {
			add(e.Kind, Payload(e))
		}
	case raftfsm.EventNode, raftfsm.EventNodeGone:
		return NodeNotices(st, self, e, func(m *raftfsm.Master) raftfsm.Addr { return st.Announced(m.Address) })
	case raftfsm.EventTryFailover:
		add(e.Kind, Payload(e))
		add("+elected-leader", Payload(e))
		add("+failover-state-select-slave", Payload(e))
	case raftfsm.EventSelected:
		add(e.Kind, Payload(e))
		add("+failover-state-send-slaveof-noone", Payload(e))
		add("+failover-state-wait-promotion", Payload(e))
	case raftfsm.EventPromoted:
		// Sentinel learns of a promotion when the replica reports the master role.
		add("-role-change", joinFields(instanceDetails(e), "new reported role is master"))
		add(e.Kind, Payload(e))
		add("+failover-state-reconf-slaves", joinFields("master", e.Master, hostPort(e.MasterAddr)))
	case raftfsm.EventReconfDone:
		add("+slave-reconf-sent", Payload(e))
		add("+slave-reconf-inprog", Payload(e))
		add(e.Kind, Payload(e))
	case raftfsm.EventFailoverAbort:
		add(e.Kind, Payload(e))
		if channel := abortChannel(st, e); channel != "" {
			add(channel, instanceDetails(e))
		}
	case raftfsm.EventFailoverTimeout:
		add(e.Kind, Payload(e))
		add(raftfsm.EventFailoverEnd, Payload(e))
	case raftfsm.EventSwitch:
		// A Sentinel that did not run the failover learns of it from the one that did.
		if by, known := st.Node(e.Actor); known && e.Actor != self {
			add("+config-update-from",
				joinFields("sentinel", SentinelID(by.NodeID), hostPort(by.RESP), "@", e.Master, hostPort(e.From)))
		}
		add(e.Kind, Payload(e))
	case raftfsm.EventMaintenance, raftfsm.EventMaintenanceEnd:
		add(e.Kind, Payload(e))
		// Clients stop reading from a replica at +sdown and resume at -sdown. Maintenance is
		// intentional, so these messages run no script.
		down := map[string]string{
			raftfsm.EventMaintenance: raftfsm.EventSDown, raftfsm.EventMaintenanceEnd: raftfsm.EventSDownEnd,
		}
		out = append(out, Notice{Channel: down[e.Kind], Payload: instanceDetails(e), Master: e.Master})
	case raftfsm.EventQuarantine:
		add(e.Kind, Payload(e))
		// As for maintenance, +sdown is only for clients that read from replicas.
		out = append(out, Notice{Channel: raftfsm.EventSDown, Payload: instanceDetails(e), Master: e.Master})
	case raftfsm.EventQuarantineEnd:
		add(e.Kind, Payload(e))
		if e.Role == raftfsm.RoleReplica { // +switch-master announces a promoted instance
			out = append(out, Notice{Channel: raftfsm.EventSDownEnd, Payload: instanceDetails(e), Master: e.Master})
		}
	case raftfsm.EventRoleChange:
		if e.ReportsOwnRole() {
			add(e.Kind, Payload(e))
		} else {
			add("-role-change", Payload(e))
		}
	default:
		add(e.Kind, Payload(e))
	}
	return out
}

// abortChannel returns the channel on which Sentinel announces an aborted failover. A switchover
// uses Valkey's channel. The result is "" if the master is no longer monitored.
func abortChannel(st *raftfsm.State, e raftfsm.Event) string {
	m, watched := st.Master(e.Master)
	switch {
	case !watched:
		return ""
	case slices.ContainsFunc(m.History, func(f *raftfsm.Failover) bool {
		return f.Epoch == e.Epoch && f.Kind == raftfsm.KindPlanned
	}):
		return "-failover-abort-master-timeout"
	}
	return "-failover-abort-slave-timeout"
}

// NodeNotices returns the messages about another node that has joined or left. Like Sentinel, it
// returns one message for each master. addressOf returns the address that clients get for a master,
// or the zero address to omit that master.
func NodeNotices(
	st *raftfsm.State,
	self string,
	e raftfsm.Event,
	addressOf func(*raftfsm.Master) raftfsm.Addr,
) []Notice {
	if e.Node == self {
		return nil
	}
	var out []Notice
	for m := range st.Masters() {
		addr := addressOf(m)
		if addr.IsZero() {
			continue
		}
		out = append(out, Notice{
			Channel: e.Kind, Master: m.Name,
			Payload: joinFields("sentinel", SentinelID(e.Detail), hostPort(e.Instance), "@", m.Name, hostPort(addr)),
		})
	}
	return out
}

// nonWarningChannels has the channels whose messages do not run notification scripts.
var nonWarningChannels = map[string]bool{
	"+slave": true, "-slave": true, "+sentinel": true, "-sentinel": true, "+reboot": true,
	"+failover-state-send-slaveof-noone": true,
	"+failover-state-wait-promotion":     true, "+slave-reconf-sent": true, "+slave-reconf-inprog": true,
	"+slave-reconf-done": true,
	"+convert-to-slave":  true, "+fix-slave-config": true, "+role-change": true, "-role-change": true,
	"+failover-step": true, "+detach": true, "-detach": true, "+redis-users": true,
	"+feature-level": true, "+new-defaults": true, "+founded": true,
}

// Payload returns the message that Redis Sentinel would publish on the channel e.Kind (see
// sentinelEvent in sentinel.c). For most events this is the instance, "@" and its master. Events
// that only sentineld has use the same format, followed by their detail.
func Payload(e raftfsm.Event) string {
	switch e.Kind {
	case raftfsm.EventSwitch:
		return strings.Join([]string{e.Master, hostPort(e.From), hostPort(e.To)}, " ")
	case raftfsm.EventNewEpoch:
		return strconv.FormatUint(e.Epoch, 10)
	case raftfsm.EventNode, raftfsm.EventNodeGone:
		return joinFields("sentinel", e.Detail, hostPort(e.Instance))
	case raftfsm.EventDrain, raftfsm.EventDrainEnd, raftfsm.EventNodeRepaired:
		// The detail is the node's name and the reason.
		return joinFields("sentinel", e.Detail)
	case raftfsm.EventZoneDrain, raftfsm.EventZoneDrainEnd:
		// The detail is the zone's name and the reason.
		return joinFields("zone", e.Detail)
	case raftfsm.EventRoleChange:
		// The detail names the role that the instance reports.
		return joinFields(instanceDetails(e), e.Detail)
	case raftfsm.EventSDown, raftfsm.EventSDownEnd, raftfsm.EventODownEnd, raftfsm.EventUnmonitor, raftfsm.EventReset,
		raftfsm.EventSlave, raftfsm.EventReboot, raftfsm.EventTryFailover, raftfsm.EventSelected, raftfsm.EventPromoted,
		raftfsm.EventReconfDone, raftfsm.EventConvert, raftfsm.EventFix, raftfsm.EventFailoverEnd,
		raftfsm.EventFailoverTimeout:
		// Clients parse these by position, so they would read a detail as part of an address.
		return instanceDetails(e)
	}
	if e.Master == "" {
		return joinFields(e.Node, e.Detail)
	}
	return joinFields(instanceDetails(e), e.Detail)
}

// instanceDetails formats an instance like Sentinel's "%@": its type, name and address. For a
// replica, "@" and its master follow.
func instanceDetails(e raftfsm.Event) string {
	if e.Role != raftfsm.RoleReplica {
		return joinFields("master", e.Master, hostPort(e.Instance))
	}
	return joinFields("slave", e.Instance.String(), hostPort(e.Instance), "@", e.Master, hostPort(e.MasterAddr))
}

// hostPort returns the host and port separated by a space, or "" for the zero address.
func hostPort(a raftfsm.Addr) string {
	if a.IsZero() {
		return ""
	}
	return a.Host + " " + strconv.Itoa(int(a.Port))
}

// joinFields joins the non-empty parts with spaces. It overwrites the parts slice.
func joinFields(parts ...string) string {
	out := parts[:0]
	for _, p := range parts {
		if p != "" {
			out = append(out, p)
		}
	}
	return strings.Join(out, " ")
}
