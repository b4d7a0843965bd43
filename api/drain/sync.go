package drain

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// joinPollInterval is the interval between two checks of the in-sync set.
const joinPollInterval = 100 * time.Millisecond

// awaitMembers is [Cluster.Group], but first waits while the drain needs a replica that is about to
// join the in-sync set. In synchronous mode, only the members of that set are promotable. A wait
// that expires is not an error, because the later steps refuse to drain an instance that is needed.
func (d *Drain) awaitMembers(ctx context.Context, name string) (*raftfsm.Master, []raftfsm.Addr, error) {
	limit := time.Now().Add(doctor.UsualJoinTime)
	for {
		m, promotable, err := d.Cluster.Group(ctx, name)
		if err != nil || m == nil || !d.needsJoiningReplica(m, promotable) || time.Now().After(limit) {
			return m, promotable, err
		}
		select {
		case <-ctx.Done():
			return m, promotable, nil // The next step reports the cancellation.
		case <-time.After(joinPollInterval):
		}
	}
}

// needsJoiningReplica reports whether the in-sync set would have no member after the drain, and a
// replica can still join it.
func (d *Drain) needsJoiningReplica(m *raftfsm.Master, promotable []raftfsm.Addr) bool {
	if m.Sync == nil {
		return false
	}
	remaining, joining := 0, false
	if master, _ := m.Instance(m.Address); d.Scope.Has(master) {
		remaining-- // One member becomes the master.
	}
	for _, in := range m.Replicas() {
		switch {
		case !slices.Contains(promotable, in.Addr):
			joining = joining || candidates.MayJoinSyncSet(m, in, new(d.Cluster.Observe(in.Addr))) &&
				!m.NeedsManualFailover(in.Addr) && !m.RecordedUnsuitability(in.Addr).NeedsOperator()
		case !d.Scope.Has(in):
			remaining++
		}
	}
	return remaining < 1 && joining
}

// strictRefusal returns why an instance must stay in service if the group is in strict mode, has no
// member, and that instance could become one, if necessary with cross-zone-failover auto. Otherwise
// it returns "".
func (d *Drain) strictRefusal(m *raftfsm.Master, a raftfsm.Addr, promotable []raftfsm.Addr) string {
	in, _ := m.Instance(a)
	// An unsuitable member is not promotable, but it keeps the replies going.
	hasUnsuitableMember := slices.ContainsFunc(m.Sync.Members(), func(r raftfsm.SyncReplica) bool {
		return !m.RecordedUnsuitability(r.Addr).IsZero()
	})
	if m.Options.SyncReplication != raftfsm.SyncStrict || len(promotable) > 0 || hasUnsuitableMember ||
		!candidates.MayJoinSyncSet(m, in, new(d.Cluster.Observe(a))) {
		return ""
	}
	if m.NeedsManualFailover(a) {
		return fmt.Sprintf("no replica of %s is in sync, so with %s strict its clients get no replies. "+
			"Only replicas in the master's zone can join the in-sync set. %s",
			m.Name, raftfsm.SyncOption, candidates.CrossZoneAdvice)
	}
	return fmt.Sprintf("no replica of %s is in sync, so with %s strict its clients get no replies until %s or "+
		"another replica has caught up; see sentinelctl replicas %s", m.Name, raftfsm.SyncOption, a, text.Args(m.Name))
}
