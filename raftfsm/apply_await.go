package raftfsm

import (
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/frozen"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// Await records that a failover is delayed to give the failed master time to come back, because the
// best replica is missing writes that the master has on disk. The record survives leader changes
// and the master's attempts to restart.
type Await struct {
	// Replica is the replica that would be promoted.
	Replica Addr
	// SinceMs is when the master was first seen down after it last accepted writes. UntilMs is when
	// the replica will be promoted anyway; 0 means never. Both are Unix milliseconds on the clock
	// of the leader that made the decision.
	SinceMs, UntilMs int64
	// LacksMs is the replica's lag: the time between the first write that it missed and the
	// master's last response. It is 0 if the age of the replica's data is unknown.
	LacksMs int64
}

// setAwait records or updates the delay of a failover that gives the failed master time to come
// back; see [Await]. A command without a replica ends the delay, and emits no event.
func (d *draft) setAwait(c *raftlogv1.Await) applyStatus {
	m, status := d.requireMasterAt(c.GetMaster(), c.GetGeneration())
	if m == nil {
		return status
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

// awaitDetail returns the event text for a delayed failover: the replica's lag, and either the time
// of its promotion or that only a manual failover can promote it.
func (d *draft) awaitDetail(a *Await) string {
	lacks := time.Duration(a.LacksMs) * time.Millisecond
	if a.UntilMs == 0 && a.LacksMs == 0 && d.s.level >= lostWritesLevel {
		return fmt.Sprintf("%s has data of unknown age; only a manual failover can promote it", a.Replica)
	}
	if a.UntilMs == 0 {
		format := d.textForLevel(frozen.AwaitCommand,
			"%s is missing the last %v of writes; only a manual failover can promote it")
		return fmt.Sprintf(format, a.Replica, lacks)
	}
	format := d.textForLevel(frozen.AwaitDeadline, "%s is missing the last %v of writes and will be promoted at %s")
	return fmt.Sprintf(format, a.Replica, lacks, time.UnixMilli(a.UntilMs).UTC().Format(time.RFC3339))
}

// Proto returns the log command that records a, the delay of a failover, for the current generation
// of m. If a is nil, the command ends the delay.
func (a *Await) Proto(m *Master) *raftlogv1.Await {
	c := awaitRecord(a)
	if c == nil {
		c = &raftlogv1.Await{}
	}
	c.Master, c.Generation = m.Name, m.Generation
	return c
}

// awaitRecord returns a as a snapshot stores it, without a master or generation. nil stays nil.
func awaitRecord(a *Await) *raftlogv1.Await {
	if a == nil {
		return nil
	}
	return &raftlogv1.Await{Replica: a.Replica.Proto(), SinceMs: a.SinceMs, UntilMs: a.UntilMs, LacksMs: a.LacksMs}
}

// awaitOf converts a command or a snapshot record. It returns nil if r names no replica.
func awaitOf(r *raftlogv1.Await) *Await {
	if r.GetReplica() == nil {
		return nil
	}
	return &Await{
		Replica: AddrOf(r.GetReplica()), SinceMs: r.GetSinceMs(), UntilMs: r.GetUntilMs(), LacksMs: r.GetLacksMs(),
	}
}
