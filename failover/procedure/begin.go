package procedure

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// predial opens a named connection to the likely candidate in advance. No command that changes
// anything is sent on it until leadership is confirmed. A failure is only logged, and does not
// count as a failed promotion.
func (x *execution) predial(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr) error {
	c, err := x.Dial(ctx, m, a)
	if err != nil {
		x.group.redialAt[a] = x.clock.Now().Add(detector.ProbePeriod(m.Options.DownAfter))
		x.log.Warn("no control connection to the likely candidate", "master", m.Name, "instance",
			a.String(), "error", err)
		return nil
	}
	x.group.keepConn(a, c)
	return nil
}

// beginFailover commits the start of an automatic failover or a failback, or the replacement of an
// open failover, and notes in the group that this leader opened it. It sends nothing to Redis.
func (x *execution) beginFailover(ctx context.Context, b steps.Begin) error {
	x.log.Info("failover begins", "master", x.group.name, "from", b.From.String(), "to", b.To.String(),
		"reason", b.Reason,
		"replaces", b.Replaces, "candidates", DescribeCandidates(b.Candidates), "old_offset", b.OldOffset)
	x.o.OnPoint(BeforeBegin)
	at := x.clock.Now()
	id, err := newOperationID()
	if err != nil {
		return err
	}
	res, err := x.Propose(ctx, BeginCommand(x.group.name, id, "", b))
	if err != nil {
		return err
	}
	x.group.ClaimFailover(res.Epoch, at)
	x.o.OnPoint(AfterBegin)
	return nil
}

// newOperationID returns 128 random bits as the ID of a failover that no operator requested.
func newOperationID() (string, error) {
	var b [16]byte
	if _, err := rand.Read(b[:]); err != nil {
		return "", fmt.Errorf("operation id: %w", err)
	}
	return hex.EncodeToString(b[:]), nil
}

// BeginCommand returns the log command for a Begin step. The actor is "" if no operator requested
// the failover.
func BeginCommand(master, operation, actor string, b steps.Begin) *raftlogv1.Command {
	c := &raftlogv1.BeginFailover{
		Master: master, Generation: b.Generation, OperationId: operation, Kind: b.Kind, From: b.From.Proto(),
		Candidate: b.To.Proto(),
		Replaces:  b.Replaces, MaxWaitMs: b.MaxWait.Milliseconds(), Reason: sanitize(b.Reason), OldOffset: b.OldOffset,
		OldOffsetAgeMs: b.OldOffsetAgeMs, OldReplId: sanitize(b.OldReplID),
		LostRunId: b.LostRunID, DroppedMs: b.Dropped.Proto(), NoData: b.NoData, FirstReason: sanitize(b.FirstReason),
		InSync: b.InSync, Failback: b.Failback,
	}
	for _, x := range b.Candidates {
		x.Detail, x.RunID = sanitize(x.Detail), sanitize(x.RunID)
		c.Candidates = append(c.Candidates, x.Proto())
	}
	return &raftlogv1.Command{
		Header: &raftlogv1.Header{Actor: actor},
		Op:     &raftlogv1.Command_BeginFailover{BeginFailover: c},
	}
}

// DescribeCandidates formats candidates for a log line.
func DescribeCandidates(cs []raftfsm.Candidate) []string {
	out := make([]string, len(cs))
	for i, c := range cs {
		why := "chosen"
		if !c.Chosen {
			why = c.Rejection + ": " + c.Detail
		}
		out[i] = fmt.Sprintf("%s offset %d behind %d priority %d age %d ms: %s", c.Addr, c.Offset, c.BehindBytes,
			c.Priority, c.AgeMs, why)
	}
	return out
}
