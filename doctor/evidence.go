package doctor

import (
	"cmp"
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/fence"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Evidence is everything that the nodes have seen of the steps that a client takes.
type Evidence struct {
	// Masters names the masters to judge.
	Masters []string
	// Nodes has the evidence of each node that is up, beginning with the queried node.
	Nodes []NodeEvidence
	// Local is set if the other nodes were not queried, or if the queried node cannot know which nodes are members.
	Local bool
}

// NodeEvidence is the evidence of one node.
type NodeEvidence struct {
	Node string
	// Missing is the reason why the node has sent no evidence. The other fields are then empty.
	Missing string
	// Refusal is the reason why the node answers no lookups, or "" if it does.
	Refusal string
	Logins  Logins
	Masters map[string]MasterEvidence
}

// Logins summarizes the logins of Sentinel clients on one node.
type Logins uint8

const (
	// NoLogins means that no Sentinel client has tried to log in recently.
	NoLogins Logins = iota
	// LoginsAccepted means that some Sentinel clients log in, or are logged in.
	LoginsAccepted
	// LoginsRefused means that every login is refused, but only of clients that have never logged in.
	LoginsRefused
	// LoginsRevoked means that every login is refused, including those of clients that used to log in.
	LoginsRevoked
)

// MasterEvidence is one node's evidence on one master.
type MasterEvidence struct {
	// Address is the address that the node gives to clients.
	Address raftfsm.Addr
	Reading Reading
	// Age is the age of the reading.
	Age time.Duration
	// Reason explains any reading other than AcceptsWrites. It is a phrase that follows the address.
	Reason string
	// Doubt is the reason why clients may fail although the master works, or "" if nothing shows that.
	Doubt string
}

// Reading is the result of a node's probes of a master.
type Reading uint8

const (
	// NoReading means that the node has no fresh reading.
	NoReading Reading = iota
	// AcceptsWrites means that the instance responds as a master, and shows no sign of rejecting writes.
	AcceptsWrites
	// Inconclusive means that the master responds, but may be rejecting writes.
	Inconclusive
	// RejectsWrites means that the instance responds, but serves no writes.
	RejectsWrites
	// Unreachable means that the instance has not responded for several seconds.
	Unreachable
)

// hasReply reports whether the reading comes from a recent reply of the master.
func (r Reading) hasReply() bool { return r != NoReading && r != Unreachable }

// ReadMaster returns this node's evidence on a master. It uses only the readings that the node already has.
func ReadMaster(w MasterView) MasterEvidence {
	m, o := w.Master, w.Seen(w.Master.Address)
	e := MasterEvidence{Address: m.Address}
	switch {
	case o.AuthRejected:
		e.Reason = o.RejectionReason()
	case o.IsDownByTLS():
		e.Reading, e.Reason = Unreachable, o.RejectionReason()
	case o.LocalError != "":
		e.Reason = "cannot be probed: " + o.LocalError
	case o.IsUnreachable(w.Now), o.Down && o.CurrentCause() != raftfsm.CauseReboot && o.Refusal == detector.ReplyNone:
		e.Reading, e.Reason = Unreachable, "does not respond"+faultSuffix(o)
	case o.Refusal != detector.ReplyNone:
		e.Reading, e.Age = RejectsWrites, w.Now.Sub(o.LastAnyReply)
		e.Reason = "replies with an error (" + cmp.Or(o.Refusal.Fault(), o.Fault) + ")"
	case !o.Connected:
		e.Reason = "has no connection to the nodes" + faultSuffix(o)
	case o.Info == nil, w.Now.Sub(o.InfoAt) > detector.MaxInfoAge:
		e.Reason = "has not been read recently"
	case isSwitchPending(m):
		e.Reading, e.Reason = Inconclusive, "is being replaced"
	default:
		e.Reading, e.Reason = judgeInfo(m, o)
		e.Age = w.Now.Sub(o.InfoAt)
	}
	e.Doubt = w.describeDoubt(e.Reading)
	return e
}

// writeErrors are the symptoms with which a master rejects writes, and their error codes.
var writeErrors = []struct {
	symptom detector.Symptom
	code    string
}{{detector.OutOfMemory, "OOM"}, {detector.NoReplicas, "NOREPLICAS"}}

// judgeInfo returns whether a fresh INFO shows a master that accepts writes, and otherwise the reason.
func judgeInfo(m *raftfsm.Master, o detector.Observation) (reading Reading, reason string) {
	switch i := o.Info; {
	case i.Loading:
		return RejectsWrites, "is loading its data"
	case i.Role != raftfsm.RoleMaster:
		return RejectsWrites, "is a replica, and rejects writes (READONLY)"
	case fence.RejectsWrites(m, i):
		return RejectsWrites, "has too few replicas, and rejects writes (NOREPLICAS)"
	case o.Symptoms.Of(detector.WritesPaused).Confirmed():
		return RejectsWrites, "has paused writes"
	case isNearMaxClients(i.Clients, o.Symptoms):
		return RejectsWrites, "has reached maxclients, and rejects new connections"
	case !i.Release().CountsAllErrors() && fence.MayRejectWrites(m, i):
		return Inconclusive, "is missing a replica, and may be rejecting writes (NOREPLICAS)"
	}
	for _, e := range writeErrors {
		switch episode := o.Symptoms.Of(e.symptom); {
		case !episode.Confirmed():
		case episode.Last.Before(o.InfoAt): // The latest reading shows no new error.
			return Inconclusive, "has recently rejected writes (" + e.code + ")"
		default:
			return RejectsWrites, "rejects writes (" + e.code + ")"
		}
	}
	if o.Symptoms.Of(detector.Denied).Confirmed() {
		return Inconclusive, "keeps rejecting passwords or commands (WRONGPASS or NOPERM), and no write succeeds"
	}
	return AcceptsWrites, ""
}

// isSecondMaster reports whether an instance other than the recorded master responds, and was last seen as a
// master. Only a demotion disconnects its clients, so they may still use it. An instance in maintenance mode
// does not count, because a data restore promotes such an instance on purpose.
func (w MasterView) isSecondMaster(in raftfsm.Instance) bool {
	if in.Addr == w.Master.Address || in.Maintenance != nil || !w.isMaster(in) || !w.Master.IsMember(in.Addr) {
		return false
	}
	o := w.Seen(in.Addr)
	return (o.Connected || o.AuthRejected || o.IsDownByTLS()) && !o.LastAnyReply.IsZero() && !o.IsUnreachable(w.Now)
}

// describeDoubt returns the reason why clients may fail even if some node finds that the master accepts writes, or
// "" if nothing shows that. reading is this node's reading of the master.
func (w MasterView) describeDoubt(reading Reading) string {
	m := w.Master
	for _, in := range m.Instances {
		switch o := w.Seen(in.Addr); {
		case w.isSecondMaster(in):
			return in.Addr.String() + " is also a master, and may have clients" + faultSuffix(o)
		case in.Addr != m.Address && w.hasNoLeader() && o.IsUnreachable(w.Now) &&
			o.CurrentCause() != raftfsm.CauseRefused:
			return fmt.Sprintf("node %s reaches neither a leader nor %s, which may have been promoted", w.Node, in.Addr)
		}
	}
	if reading == Unreachable && m.Options.AnnounceProxy == raftfsm.AnnounceOwnProxy {
		return fmt.Sprintf("node %s sends clients to its own proxy, but cannot reach %s", w.Node, m.Address)
	}
	// INFO does not distinguish a write pause from an idle job queue. Only the leader's examination does.
	if w.Ready != nil && !w.IsLeader && w.Seen(m.Address).Symptoms.Of(detector.ClientsWaiting).Confirmed() {
		return fmt.Sprintf("clients are waiting on %s, and only a leader checks whether writes are paused", m.Address)
	}
	return ""
}
