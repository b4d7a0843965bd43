package observed

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Info returns the INFO that this node last read of an instance that it does not hold down; fresh reports whether it is young
// enough to act on.
func (v View) Info(a raftfsm.Addr) (i *detector.Info, fresh bool) {
	o, ok := v.Observe(a)
	if !ok || o.Down || o.Info == nil {
		return nil, false
	}
	return o.Info, v.Now.Sub(o.InfoAt) <= v.MaxInfoAge()
}

// MaxInfoAge returns how old INFO may be to decide by: two probe periods.
func (v View) MaxInfoAge() time.Duration {
	if v.AllowOldInfo {
		return IdleInfoAge
	}
	return 2 * v.ProbePeriod()
}

// IdleInfoAge is how old a reading may be to find a group in order by: INFO is read every 10 s where nothing happens, and every 15 s at least.
const IdleInfoAge = 20 * time.Second

// ProbePeriod is between two PINGs to an instance.
func (v View) ProbePeriod() time.Duration { return detector.ProbePeriod(v.Master.Options.DownAfter) }

// ReadUnderCurrentMaster reports whether the last INFO of an instance came in this leadership, and since the committed master is this one.
func (v View) ReadUnderCurrentMaster(a raftfsm.Addr) bool {
	o, _ := v.Observe(a)
	return !o.InfoAt.Before(v.Memory.Master.Since)
}

// Responds reports whether this node gets replies from an instance.
func (v View) Responds(a raftfsm.Addr) bool {
	o, ok := v.Observe(a)
	return ok && !o.Down && !o.AuthRejected && !o.LastReply.IsZero()
}

// Unresponsive reports whether an instance that answered this node has not done so for half of down-after.
func (v View) Unresponsive(a raftfsm.Addr) bool {
	o, ok := v.Observe(a)
	return ok && !o.AuthRejected && !o.LastReply.IsZero() && v.Now.Sub(o.LastReply) >= v.Master.Options.DownAfter/2
}

// RespondedRecently reports whether an instance gave this node an acceptable reply a moment ago.
func (v View) RespondedRecently(a raftfsm.Addr) bool {
	o, ok := v.Observe(a)
	return ok && !o.Down && !o.LastReply.IsZero() && v.Now.Sub(o.LastReply) < max(VoteGracePeriod, 2*v.ProbePeriod())
}

// VoteGracePeriod is how long votes from before this leadership are doubted where this node does not hold the master down itself. A
// node that was restarted stands by its old votes before it has probed anything; by then it has taken them back.
const VoteGracePeriod = 2 * time.Second

// NoWritesSinceStart reports whether the process that an INFO is of has taken no write since it started.
func (v View) NoWritesSinceStart(a raftfsm.Addr, i *detector.Info) bool {
	o, _ := v.Observe(a)
	o.Info = i
	return o.Untouched()
}

// ReplicaLine returns what the master says of a replica, where it lists it by its address.
func ReplicaLine(master *detector.Info, a raftfsm.Addr) (detector.ReplicaLine, bool) {
	i := slices.IndexFunc(master.Replicas, func(l detector.ReplicaLine) bool { return l.Addr == a })
	if i < 0 {
		return detector.ReplicaLine{}, false
	}
	return master.Replicas[i], true
}

// Online is what a master says of a replica that it sends its stream to.
const Online = "online"
