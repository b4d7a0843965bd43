package procedure

import (
	"cmp"
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/internal/backoff"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// result is what a step has found out or achieved that is not in the replicated state. A procedure only fills
// in its result, also if it fails halfway, and [Group.remember] applies it. A zero field changes nothing.
type result struct {
	// These fields replace their counterparts in [observed.Memory].
	search      *observed.Search
	writePause  *observed.WritePause
	move        *observed.Move
	oldMaster   *detector.Info
	savedEpoch  uint64
	applied     *observed.AppliedLimits
	syncRetryAt time.Time
	admitAt     time.Time
	resyncAt    time.Time

	// The entries of these maps are added to their counterparts.
	reach       map[raftfsm.Addr]observed.Reach
	repointedAt map[raftfsm.Addr]time.Time
	resyncs     map[raftfsm.Addr]observed.ForcedResync

	// notPromoted is the candidate whose promotion has failed, and whyNotPromoted is the reason.
	notPromoted    raftfsm.Addr
	whyNotPromoted string
	// saveFailed is set if the new master did not reply to CONFIG REWRITE.
	saveFailed bool
	// reconfigured lists the instances that were repointed or isolated, and notReconfigured those for which
	// that has failed.
	reconfigured, notReconfigured []raftfsm.Addr
	// limitsChanged is set if an instance was given other min-replicas settings for its promotion or demotion.
	limitsChanged bool
	// limitsRestored lists the instances that have their original min-replicas settings again, and limitsFailed
	// those whose settings could not be read or changed.
	limitsRestored, limitsFailed []raftfsm.Addr
}

func (r *result) failPromotion(a raftfsm.Addr, why string) { r.notPromoted, r.whyNotPromoted = a, why }

func (r *result) failLimits(a raftfsm.Addr) { r.limitsFailed = append(r.limitsFailed, a) }

// remember updates the leader's memory from the result of a step that has ended at the given time.
func (g *Group) remember(r result, now time.Time) {
	mem := &g.memory
	mem.Search = *cmp.Or(r.search, &mem.Search)
	mem.WritePause = *cmp.Or(r.writePause, &mem.WritePause)
	mem.Move = *cmp.Or(r.move, &mem.Move)
	mem.Reach = merged(mem.Reach, r.reach)

	if a := r.notPromoted; !a.IsZero() {
		failed := mem.Attempts.Failed[a] + 1
		mem.Attempts.Failed = observed.With(mem.Attempts.Failed, a, failed)
		mem.Attempts.LastFailedAt, mem.Attempts.LastError = now, fmt.Sprintf("%s: %s", a, r.whyNotPromoted)
		mem.Follow.RetryAt = observed.With(mem.Follow.RetryAt, a, now.Add(stepBackoff.Delay(failed)))
	}

	mem.Follow.OldMaster = cmp.Or(r.oldMaster, mem.Follow.OldMaster)
	mem.Follow.SavedEpoch = cmp.Or(r.savedEpoch, mem.Follow.SavedEpoch)
	mem.Follow.RepointedAt = merged(mem.Follow.RepointedAt, r.repointedAt)
	if r.saveFailed {
		mem.Follow.SaveFailures++
	}
	for _, a := range r.reconfigured {
		delete(g.repointFailures, a)
	}
	for _, a := range r.notReconfigured {
		g.repointFailures[a]++
		mem.Follow.RetryAt = observed.With(mem.Follow.RetryAt, a, now.Add(repointBackoff.Delay(g.repointFailures[a])))
	}

	mem.Fence.Applied = *cmp.Or(r.applied, &mem.Fence.Applied)
	if r.limitsChanged {
		mem.Fence.HasOwnLimits = nil
	}
	for _, a := range r.limitsRestored {
		mem.Fence.HasOwnLimits = observed.With(mem.Fence.HasOwnLimits, a, true)
	}
	for _, a := range r.limitsFailed {
		mem.Fence.RetryAt = observed.With(mem.Fence.RetryAt, a, now.Add(limitsRetry))
	}

	mem.Sync.RetryAt = cmp.Or(r.syncRetryAt, mem.Sync.RetryAt)
	mem.Sync.AdmitAt = cmp.Or(r.admitAt, mem.Sync.AdmitAt)
	mem.Sync.ResyncAt = cmp.Or(r.resyncAt, mem.Sync.ResyncAt)
	mem.Sync.Resyncs = merged(mem.Sync.Resyncs, r.resyncs)
}

// merged returns the entries of both maps, and modifies neither. Those of newer take precedence.
func merged[V any](older, newer map[raftfsm.Addr]V) map[raftfsm.Addr]V {
	for a, v := range newer {
		older = observed.With(older, a, v)
	}
	return older
}

var (
	// stepBackoff is the delay after consecutive failures of a step.
	stepBackoff = backoff.Policy{First: 10 * time.Millisecond, Max: 2 * time.Second}
	// repointBackoff is the delay after consecutive failures to reconfigure an instance.
	repointBackoff = backoff.Policy{First: 20 * time.Millisecond, Max: 10 * time.Second}
)
