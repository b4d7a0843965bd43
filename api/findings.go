package api

import (
	"strings"

	"github.com/raftsentinel/raftsentinel/doctor"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// FindingMessage converts a finding to its protobuf message.
func FindingMessage(f doctor.Finding) *sentinelv1.Finding {
	// Text from an instance can be any bytes, but protobuf strings must be valid UTF-8.
	valid := func(s string) string { return strings.ToValidUTF8(s, "?") }
	out := &sentinelv1.Finding{
		Severity: sentinelv1.Severity(f.Severity), Code: f.Code, Subject: f.Subject.String(), NodeId: f.Subject.Node,
		Master:   f.Subject.Master,
		Instance: addressMessage(f.Instance), What: valid(f.What), Text: valid(f.Text), Effect: f.Effect, Why: f.Why,
		Advice:   f.Advice,
		Settling: f.Settling, Remembered: f.Remembered,
	}
	for _, command := range f.Commands {
		out.Commands = append(out.Commands, valid(command))
	}
	return out
}

// verdictMessage converts a list of findings to the Verdict message of a status.
func verdictMessage(l *doctor.List, healthy bool) *sentinelv1.Verdict {
	c := l.Count()
	out := &sentinelv1.Verdict{
		Headline: l.Headline(healthy), Problems: uint32(c.Problems), Warnings: uint32(c.Warnings),
		NeedOperator: uint32(c.NeedOperator),
		Omitted:      map[string]uint32{},
	}
	for _, f := range l.Findings {
		out.Findings = append(out.Findings, FindingMessage(f))
	}
	for code, n := range l.Omitted {
		out.Omitted[code] = uint32(n)
	}
	return out
}

// findingsFromStatus extracts the findings from another node's status. A nil status gives an empty
// list. Nodes of v0.10.0 or older send no Verdict message, so their problems that concern a node
// are converted instead.
func findingsFromStatus(s *sentinelv1.GetStatusResponse) *doctor.List {
	v, l := s.GetVerdict(), &doctor.List{Omitted: map[string]int{}}
	if v == nil {
		for _, p := range s.GetProblemDetails() {
			if p.GetNode() != "" {
				l.Add(doctor.FindingsFromOlderNode(p.GetCode(), p.GetNode(), p.GetText()))
			}
		}
		return l
	}
	for _, f := range v.GetFindings() {
		l.Findings = append(l.Findings, doctor.Finding{
			Severity: doctor.Severity(f.GetSeverity()), Code: f.GetCode(),
			Subject:  doctor.Subject{Node: f.GetNodeId(), Master: f.GetMaster()},
			Instance: raftfsm.Addr{Host: f.GetInstance().GetHost(), Port: uint16(f.GetInstance().GetPort())},
			What:     f.GetWhat(), Text: f.GetText(),
			Effect: f.GetEffect(), Why: f.GetWhy(), Advice: f.GetAdvice(), Commands: f.GetCommands(),
			Settling: f.GetSettling(), Remembered: f.GetRemembered(),
		})
	}
	for code, n := range v.GetOmitted() {
		l.Omitted[code] = int(n)
	}
	l.OmittedSettling = l.Count().NeedOperator - int(v.GetNeedOperator())
	return l
}
