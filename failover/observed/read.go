package observed

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Info returns the last INFO that this node read from an instance, however old, or nil if there is
// none or this node considers the instance down. The result fresh reports whether the INFO is no
// older than [View.MaxInfoAge].
func (v View) Info(a raftfsm.Addr) (i *detector.Info, fresh bool) {
	o, ok := v.Observe(a)
	if !ok || o.Down || o.Info == nil {
		return nil, false
	}
	return o.Info, v.Now.Sub(o.InfoAt) <= v.MaxInfoAge()
}

// MaxInfoAge returns the maximum age of a fresh INFO. It is two probe periods plus ReadingDelay, or
// [IdleInfoAge] if AllowOldInfo is set.
func (v View) MaxInfoAge() time.Duration {
	if v.AllowOldInfo {
		return IdleInfoAge
	}
	return 2*v.ProbePeriod() + v.ReadingDelay
}

// maxRecentInfoAge is the age of a fresh INFO with the default down-after.
const maxRecentInfoAge = 2 * detector.LongestProbePeriod

// HasRecentInfo reports whether the last INFO of an instance is good enough to begin a step that protects data or stops
// writes. Such a step reads the instance again, and must not wait for a fresh INFO: with a short down-after, every
// reading of a busy node may be too old by the time it is evaluated.
func (v View) HasRecentInfo(a raftfsm.Addr) bool {
	i, fresh := v.Info(a)
	o, _ := v.Observe(a)
	responds := i != nil && o.Connected && !o.AuthRejected && !o.IsOverdue(v.Now)
	return fresh || responds && v.Now.Sub(o.InfoAt) <= maxRecentInfoAge+v.ReadingDelay
}

// roundTripsPerReading is the number of round trips until a requested INFO arrives, because an
// earlier probe may still be in flight.
const roundTripsPerReading = 2

// ReadingDelay returns the value of [View.ReadingDelay] for the group m.
func ReadingDelay(m *raftfsm.Master, observe func(raftfsm.Addr) (detector.Observation, bool)) time.Duration {
	var longest time.Duration
	for _, in := range m.Instances {
		o, _ := observe(in.Addr)
		longest = max(longest, o.Allowance())
	}
	return roundTripsPerReading * longest
}

// ExpectsInfo reports whether an instance will probably return an INFO as soon as it is asked: it returned the last
// one, and neither its last reply nor the pending one is slow, apart from the round trip and this node's own stalls.
// If its INFO is old, this node has been too busy or too far away, and that must not count against the instance.
func (v View) ExpectsInfo(a raftfsm.Addr) bool {
	o, _ := v.Observe(a)
	isHealthy := v.Responds(a) && o.Connected && o.Info != nil && !o.InfoFailed && o.LatestCause == 0
	lastReply, pendingReply := o.PingTime-o.PingStall-o.Allowance(), o.UnresponsiveFor(v.Now)-o.PendingStall
	return isHealthy && lastReply < v.ProbePeriod() && pendingReply < v.ProbePeriod()+v.ReadingDelay
}

// IdleInfoAge is the maximum age of an INFO that may show a group to be healthy. In an idle group,
// INFO is read every 10 s, and at least every 19 s.
const IdleInfoAge = 20 * time.Second

// ProbePeriod returns the interval between two PINGs to an instance.
func (v View) ProbePeriod() time.Duration { return detector.ProbePeriod(v.Master.Options.DownAfter) }

// ReadUnderCurrentMaster reports whether the last INFO of an instance was read in this leadership,
// and after the last change of the committed master.
func (v View) ReadUnderCurrentMaster(a raftfsm.Addr) bool {
	o, _ := v.Observe(a)
	return !o.InfoAt.Before(v.Memory.Master.Since)
}

// Responds reports whether an instance has ever replied to this node, is not considered down by it,
// and does not reject its credentials. The last reply may be old: see [View.RespondedRecently].
func (v View) Responds(a raftfsm.Addr) bool {
	o, ok := v.Observe(a)
	return ok && !o.Down && !o.AuthRejected && !o.LastReply.IsZero()
}

// Unresponsive reports whether an instance that used to reply to this node has not replied for half
// of down-after. It is not the opposite of [View.Responds]: both are true until the instance is
// considered down.
func (v View) Unresponsive(a raftfsm.Addr) bool {
	o, ok := v.Observe(a)
	return ok && !o.AuthRejected && !o.LastReply.IsZero() && v.Now.Sub(o.LastReply) >= v.Master.Options.DownAfter/2
}

// RespondedRecently reports whether an instance is not down and has replied to this node within
// [VoteGracePeriod] or two probe periods, whichever is longer.
func (v View) RespondedRecently(a raftfsm.Addr) bool {
	o, ok := v.Observe(a)
	recent := max(VoteGracePeriod, 2*v.ProbePeriod(), 2*o.ProbePeriod)
	return ok && !o.Down && !o.LastReply.IsZero() && v.Now.Sub(o.LastReply) < recent
}

// VoteGracePeriod is how long the leader distrusts down votes from before its leadership if it does
// not consider the master down itself. A restarted node renews its old votes before it has probed
// anything. After this period, it has withdrawn the ones that are wrong.
const VoteGracePeriod = 2 * time.Second

// NoWritesSinceStart reports whether the process that returned the INFO has accepted no write since
// it started.
func (v View) NoWritesSinceStart(a raftfsm.Addr, i *detector.Info) bool {
	o, _ := v.Observe(a)
	withReading := *o
	withReading.Info = i
	return withReading.Untouched()
}

// ReplicaLine returns the line for a replica in the master's INFO. It returns false if the master
// lists no replica with that address.
func ReplicaLine(master *detector.Info, a raftfsm.Addr) (detector.ReplicaLine, bool) {
	i := slices.IndexFunc(master.Replicas, func(l detector.ReplicaLine) bool { return l.Addr == a })
	if i < 0 {
		return detector.ReplicaLine{}, false
	}
	return master.Replicas[i], true
}

// CopiedAddresses returns the address of each replica that the master lists under its own address, or
// under the address of another replica. The master may also list an abandoned connection under the same
// address. Such an entry is ignored because of its lag: a live replica acknowledges every second.
func CopiedAddresses(m *raftfsm.Master, master *detector.Info) (copied []raftfsm.Addr) {
	isLive := func(l detector.ReplicaLine) bool { return l.State == Online && l.Lag <= time.Second }
	for i, line := range master.Replicas {
		same := func(l detector.ReplicaLine) bool { return l.Addr == line.Addr && isLive(l) }
		if isLive(line) && (line.Addr == m.Address || slices.ContainsFunc(master.Replicas[:i], same)) {
			copied = append(copied, line.Addr)
		}
	}
	return copied
}

// Online is the state that a master reports for a replica that receives its replication stream.
const Online = "online"
