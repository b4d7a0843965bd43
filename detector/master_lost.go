package detector

import (
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// A refused connection or a failed TLS handshake can be the fault of the node or of its network. The functions in
// this file decide whether the replicas confirm that the fault is the master's.

// ReplicasConfirmCrash reports whether the replicas confirm that the master is gone. At least one
// replica must respond, and every responding replica must have reported, after since, that its link
// is down, that it is now a master, or that it replicates from another member of the group.
// Quarantined replicas are ignored.
func ReplicasConfirmCrash(m *raftfsm.Master, observe func(raftfsm.Addr) (Observation, bool), since time.Time) bool {
	confirmed := false
	for _, in := range m.Replicas() {
		switch o, _ := observe(in.Addr); {
		case !isWitness(in, &o):
		case o.InfoAt.Before(since), needsMaster(m, o.Info) && o.Info.MasterLinkUp:
			return false
		default:
			confirmed = true
		}
	}
	return confirmed
}

// ReplicasConfirmBadTLS reports whether a master is down, given that every TLS handshake with it has failed since the
// given time. The replicas must have lost it too, for down-after, and a new connection to one of them must have
// succeeded. If that connection fails as well, the cause is the node's CA file or a certificate that all instances
// share, and a failover would help no client.
func ReplicasConfirmBadTLS(m *raftfsm.Master, observe func(raftfsm.Addr) (Observation, bool), since time.Time) bool {
	// A replica that accepts the master's certificate may take LinkSlack to reconnect.
	limit := max(m.Options.DownAfter, LinkSlack)
	if !ReplicasConfirmCrash(m, observe, since.Add(limit)) {
		return false
	}
	connects := false
	for _, in := range m.Replicas() {
		switch o, _ := observe(in.Addr); {
		case o.AuthRejected && in.Maintenance == nil && in.Quarantine == nil:
			return false // It is running, and may still receive writes that the other replicas are missing.
		case !isWitness(in, &o):
		case needsMaster(m, o.Info) && (o.Info.SyncInProgress || o.Info.disconnectedFor() < limit):
			return false
		default:
			connects = connects || o.ConnCheck.BeganAfter(since) && o.ConnCheck.Err == ""
		}
	}
	return connects
}

// isWitness reports whether the last INFO of a replica is evidence about its master.
func isWitness(in raftfsm.Instance, o *Observation) bool {
	return o.Connected && !o.Down && o.Info != nil && in.Quarantine == nil
}

// needsMaster reports whether an instance is a replica that replicates from no other replica of the group.
func needsMaster(m *raftfsm.Master, i *Info) bool {
	at, err := i.MasterAddr()
	_, member := m.Instance(at)
	return i.Role == raftfsm.RoleReplica && (err != nil || at == m.Address || !member)
}

// disconnectedFor returns for how long a replica whose link is down has had no link.
func (i *Info) disconnectedFor() time.Duration {
	if i.MasterLinkDown < 0 {
		return i.Uptime
	}
	return i.MasterLinkDown
}

// ConnCheck is the result of opening a new connection to an instance. The probe's connection does not show whether
// that works, because it outlives the expiry of a certificate and a change of the CA file.
type ConnCheck struct {
	// At is when the attempt began.
	At time.Time
	// Err describes the failure, and is "" if the attempt succeeded.
	Err string
}

// BeganAfter reports whether there is a check that began at or after t. c may be nil.
func (c *ConnCheck) BeganAfter(t time.Time) bool { return c != nil && !c.At.Before(t) }
