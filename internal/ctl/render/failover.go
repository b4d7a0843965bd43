package render

import (
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Failover is a failover with its votes, candidates and steps.
func Failover(f *sentinelv1.Failover) *Table {
	t := NewTable()
	t.Add("master", f.GetMaster())
	t.Add("epoch", f.GetEpoch())
	t.Add("kind", Kind(f))
	t.Add("from", client.HostPort(f.GetFrom()))
	t.Add("to", client.HostPort(f.GetTo()))
	t.Add("reason", f.GetReason())
	if f.GetActor() != "" {
		t.Add("requested by", f.GetActor())
	}
	if f.GetMaxWaitMs() > 0 {
		t.Add("time limit", Age(time.Duration(f.GetMaxWaitMs())*time.Millisecond))
	}
	t.Add("outcome", Outcome(f.GetOutcome()))
	if f.GetEndReason() != "" {
		t.Add("outcome reason", f.GetEndReason())
	}
	t.Add("started", Time(f.GetBegunAt()))
	t.Add("switched after", Took(f))
	t.Add("lost writes", Loss(f.GetLossKind(), f.GetLossBytes()))
	if f.GetKeptWrites() != "" {
		t.Add("saved writes", f.GetKeptWrites())
	}
	t.Add("leader", f.GetLeaderNodeId())
	t.Add("operation", f.GetOperationId())
	for _, v := range f.GetVotes() {
		t.Add("vote", fmt.Sprintf("%s: %s since %s, reported %s", v.GetNodeId(), Enum(v.GetCause()), Time(v.GetSince()), Time(v.GetReportedAt())))
	}
	for _, c := range f.GetCandidates() {
		t.Add("candidate", client.HostPort(c.GetAddress())+": "+Candidate(c))
	}
	for _, s := range f.GetSteps() {
		t.Add("step", Step(s))
	}
	return t
}

// Kind is why a failover ran, and whether a drill brought it about.
func Kind(f *sentinelv1.Failover) string {
	if f.GetDrill() {
		return Enum(f.GetKind()) + " (drill)"
	}
	return Enum(f.GetKind())
}

// Outcome is how a failover ended, or "open".
func Outcome(o sentinelv1.FailoverOutcome) string {
	if o == sentinelv1.FailoverOutcome_FAILOVER_OUTCOME_UNSPECIFIED {
		return "open"
	}
	return Enum(o)
}

// Loss is how much of the old master's writes a failover may have lost; empty where that does not apply.
func Loss(kind sentinelv1.LossKind, bytes int64) string {
	switch kind {
	case sentinelv1.LossKind_LOSS_KIND_EXACT:
		return Bytes(bytes)
	case sentinelv1.LossKind_LOSS_KIND_LOWER_BOUND:
		if bytes == 0 {
			return "unknown" // "at least 0 B" would read like nothing
		}
		return "at least " + Bytes(bytes)
	case sentinelv1.LossKind_LOSS_KIND_UNKNOWN:
		return "unknown"
	case sentinelv1.LossKind_LOSS_KIND_UNSPECIFIED:
	}
	return ""
}

// Took is the time from the decision to the committed switch.
func Took(f *sentinelv1.Failover) string {
	if f.GetSwitchedAt() == nil || f.GetBegunAt() == nil {
		return ""
	}
	return fmt.Sprintf("%d ms", f.GetSwitchedAt().AsTime().Sub(f.GetBegunAt().AsTime()).Milliseconds())
}

// Candidate is why a candidate was chosen or not.
func Candidate(c *sentinelv1.Candidate) string {
	if c.GetChosen() {
		return "selected, " + measured(c)
	}
	why := c.GetDetail()
	if why == "" {
		why = c.GetRejection()
	}
	return fmt.Sprintf("%s (%s)", why, measured(c))
}

// measured is what was measured of a candidate.
func measured(c *sentinelv1.Candidate) string {
	text := fmt.Sprintf("offset %d, priority %d", c.GetOffsetBytes(), c.GetPriority())
	if c.GetBehindBytes() >= 0 {
		text += ", " + Bytes(c.GetBehindBytes()) + " behind"
	}
	if c.GetBehindMs() >= 0 {
		text += ", last I/O " + Ago(c.GetBehindMs())
	}
	if c.GetAgeMs() >= 0 {
		text += ", measured " + Ago(c.GetAgeMs())
	}
	return text
}

// Step is one step of a failover: when it ended, what it was, how long it took.
func Step(s *sentinelv1.Step) string {
	text := fmt.Sprintf("+%.1f ms  %s", s.GetAtMs(), StepName(s))
	if s.GetInstance() != nil {
		text += " " + client.HostPort(s.GetInstance())
	}
	text += fmt.Sprintf(" (took %.1f ms)", s.GetTookMs())
	if s.GetDetail() != "" {
		text += ": " + s.GetDetail()
	}
	return text
}

// StepName is the name of a step for people. In the state, JSON and events it has the name that was stored first.
func StepName(s *sentinelv1.Step) string {
	switch s.GetName() {
	case "level":
		return "caught up"
	case "move":
		return "close clients"
	case "save":
		return "save configuration"
	}
	return s.GetName()
}
