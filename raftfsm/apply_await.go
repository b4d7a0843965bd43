package raftfsm

import (
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/frozen"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// Await says until when a master that is down is waited for, because the replica that would take its place lacks writes that the master has on its disk.
// It outlives leaders and the master's attempts to start.
type Await struct {
	Replica Addr
	// SinceMs is when the master was first seen down since it took writes last, UntilMs when the replica is promoted without it; 0 = never. Both are Unix
	// milliseconds by the clock of the leader that decided.
	SinceMs, UntilMs int64
	// LacksMs is how long before its last answer the master took the first write that the replica lacks.
	LacksMs int64
}

// setAwait commits that a master is waited for, or that it serves again.
func (d *draft) setAwait(c *raftlogv1.Await) applyStatus {
	m, v := d.requireMasterAt(c.GetMaster(), c.GetGeneration())
	if m == nil {
		return v
	}
	next := awaitOf(c)
	switch {
	case next == nil && m.Await == nil, next != nil && m.Await != nil && *next == *m.Await:
		return accept()
	case next == nil:
		d.edit(m.Name).Await = nil
		return accept()
	}
	if _, member := m.Instance(next.Replica); !member || next.Replica == m.Address {
		return refuse(BadCandidate, "%s is not a replica of %s", next.Replica, m.Name)
	}
	e := d.edit(m.Name)
	e.Await = next
	d.emitOn(e, EventAwait, e.Address, Event{Detail: d.awaitDetail(next)})
	return accept()
}

func (d *draft) awaitDetail(a *Await) string {
	lacks := time.Duration(a.LacksMs) * time.Millisecond
	if a.UntilMs == 0 {
		format := d.textForLevel(frozen.AwaitCommand, "%s is missing the last %v of writes; only a manual failover can promote it")
		return fmt.Sprintf(format, a.Replica, lacks)
	}
	format := d.textForLevel(frozen.AwaitDeadline, "%s is missing the last %v of writes and will be promoted at %s")
	return fmt.Sprintf(format, a.Replica, lacks, time.UnixMilli(a.UntilMs).UTC().Format(time.RFC3339))
}

// Proto returns the command that commits a for the group m; a nil one ends the wait.
func (a *Await) Proto(m *Master) *raftlogv1.Await {
	c := awaitRecord(a)
	if c == nil {
		c = &raftlogv1.Await{}
	}
	c.Master, c.Generation = m.Name, m.Generation
	return c
}

func awaitRecord(a *Await) *raftlogv1.Await {
	if a == nil {
		return nil
	}
	return &raftlogv1.Await{Replica: a.Replica.Proto(), SinceMs: a.SinceMs, UntilMs: a.UntilMs, LacksMs: a.LacksMs}
}

func awaitOf(r *raftlogv1.Await) *Await {
	if r.GetReplica() == nil {
		return nil
	}
	return &Await{Replica: AddrOf(r.GetReplica()), SinceMs: r.GetSinceMs(), UntilMs: r.GetUntilMs(), LacksMs: r.GetLacksMs()}
}
