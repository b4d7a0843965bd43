package candidates

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// By default, only an operator may promote a replica whose data is outdated while the failed master may return with
// the newer data. That applies after a long disconnection, and to a leftover RDB file. It does not apply to a group
// that accepts lost writes, such as a cache, or in synchronous mode.

// minDisconnectionLimit is the lowest [disconnectionLimit].
const minDisconnectionLimit = 30 * time.Second

// maxLagOverestimate is by how much [MissingWrites] can exceed a disconnection: half of the time between two readings.
const maxLagOverestimate = 5 * time.Second

// disconnectionLimit returns the shortest disconnection that prevents the automatic promotion of a replica. The factor
// is that of Redis Sentinel.
func disconnectionLimit(o raftfsm.Options) time.Duration {
	return max(10*o.DownAfter, minDisconnectionLimit)
}

// OutdatedReason returns why only an operator may promote a replica in place of an objectively down master, as a
// sentence about the replica. It returns "" if its data is not outdated. max-failover-loss-milliseconds is not checked.
func OutdatedReason(v observed.View, replica raftfsm.Addr) string {
	if HasOnlyLeftoverFile(v, replica) {
		return fmt.Sprintf("%s has restarted without persistence, and has only an RDB file of unknown age", replica)
	}
	if period := longDisconnection(v, replica); period > 0 {
		return fmt.Sprintf("%s has not received the last %v of writes", replica, period.Round(time.Second))
	}
	return ""
}

// protectsMasterData reports whether the master is objectively down, and the group waits for its newer data.
func protectsMasterData(v observed.View) bool {
	master, _ := v.Observe(v.Master.Address)
	return v.Master.IsODown() && v.State.LimitsLostWrites(v.Master) && !lineage.CameBackEmpty(v, master.Info)
}

// longDisconnection returns for how long a replica had been disconnected when the master failed, if that reaches the
// [disconnectionLimit] and the master may still have writes that the replica has missed. Otherwise it returns 0.
// max-failover-loss-milliseconds replaces this limit.
func longDisconnection(v observed.View, replica raftfsm.Addr) time.Duration {
	m := v.Master
	master, _ := v.Observe(m.Address)
	o, _ := v.Observe(replica)
	if !protectsMasterData(v) || m.Options.MaxFailoverLoss > 0 || o.Info == nil {
		return 0
	}
	if hasExited(master) && master.IsVolatile() && !master.Writes.RDBIsAheadOf(o.Info.History()) {
		return 0
	}
	missing, known := MissingWrites(v, replica)
	shortTail := DropsOnlyShortTail(v, replica)
	if known && missing == 0 && shortTail {
		return 0
	}
	limit, measured := disconnectionLimit(m.Options), disconnectedAtFailure(master, o, missing)
	// A new leader may not have observed the disconnection, and each reading gives a slightly different period.
	if HasCommittedWait(v, replica) && m.Await.UntilMs == 0 && (measured >= limit || !shortTail) {
		if committed := time.Duration(m.Await.LacksMs) * time.Millisecond; committed >= limit {
			return committed
		}
	}
	if measured < limit {
		return 0
	}
	return measured
}

// hasExited reports whether the process of a failed instance is known to be gone, and not only unresponsive.
func hasExited(o *detector.Observation) bool {
	return o.Cause == raftfsm.CauseRefused || o.LatestCause == raftfsm.CauseRefused ||
		o.Outage.Ongoing && o.Outage.Crash
}

// disconnectedAtFailure returns for how long a replica had been disconnected at the master's last reply to this node.
// The result is a lower limit, which leaves out any outage of the master. missing is the result of [MissingWrites].
func disconnectedAtFailure(master, replica *detector.Observation, missing time.Duration) time.Duration {
	missing -= maxLagOverestimate
	if master.Start == nil || master.Start.At.IsZero() || master.LastPong.IsZero() {
		return missing
	}
	linkLost := replica.InfoAt
	switch i, s := replica.Info, replica.Start; {
	case i.MasterLinkUp:
	case i.MasterLinkDown >= 0:
		linkLost = replica.InfoAt.Add(-i.MasterLinkDown)
	case s.Before.Linked && s.Loaded.ReplID == i.ReplID && s.Loaded.Offset == i.Offset:
		// It was connected until it restarted. Its missing writes only show the age of its file.
		linkLost, missing = s.Exited, 0
	default:
		linkLost = later(replica.InfoAt.Add(-i.Uptime), replica.RoleSince)
	}
	// Redis reports a stalled link as up until repl-timeout, so the missing writes may show a longer period.
	return max(master.LastPong.Sub(later(linkLost, master.Start.At)), missing)
}

// later returns the later of two times.
func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// HasOnlyLeftoverFile reports whether a replica without persistence has restarted from an RDB file, while the master is
// objectively down and may have persistence. A full resync leaves such a file, and nothing updates it afterwards.
func HasOnlyLeftoverFile(v observed.View, replica raftfsm.Addr) bool {
	o, _ := v.Observe(replica)
	return o.IsVolatile() && hasOnlyRDBFile(v, replica)
}

// MayHaveOnlyLeftoverFile reports whether [HasOnlyLeftoverFile] depends on save points that this node is about to
// read. The result is false after failover-timeout.
func MayHaveOnlyLeftoverFile(v observed.View, replica raftfsm.Addr) bool {
	o, _ := v.Observe(replica)
	return o.SettingsPending && !v.Predicted && hasOnlyRDBFile(v, replica) &&
		v.Now.Sub(later(o.Start.At, v.NoMasterSince())) < observed.FailoverTimeout(v.Master.Options)
}

// hasOnlyRDBFile is [HasOnlyLeftoverFile] regardless of the replica's save points.
func hasOnlyRDBFile(v observed.View, replica raftfsm.Addr) bool {
	master, _ := v.Observe(v.Master.Address)
	i, _ := v.Info(replica)
	if i == nil || i.AOF || i.Keys <= 0 || i.Written > 0 || master.IsVolatile() || !protectsMasterData(v) {
		return false
	}
	in, _ := v.Master.Instance(replica)
	neverConnected := i.Role == raftfsm.RoleReplica && i.MasterLinkDown < 0 && !hasServedAsMaster(v, i.RunID)
	return neverConnected || IsMasterByRestart(in, i)
}

// hasServedAsMaster reports whether the process with the given run ID has been the committed master.
func hasServedAsMaster(v observed.View, runID string) bool {
	return slices.ContainsFunc(v.Master.Lineage, func(b raftfsm.Branch) bool { return b.RunID == runID })
}
