package status

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/api/message"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/doctor/incident"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// FindingMessage converts a finding to its protobuf message.
func FindingMessage(f doctor.Finding) *sentinelv1.Finding {
	out := &sentinelv1.Finding{
		Severity: sentinelv1.Severity(f.Severity), Code: f.Code, Subject: f.Subject.String(), NodeId: f.Subject.Node,
		Master: f.Subject.Master, Instance: message.Address(f.Instance),
		What: validText(f.What), Text: validText(f.Text), Effect: f.Effect, Why: f.Why,
		Advice: f.Advice, BriefAdvice: f.Brief, Settling: f.Settling, Remembered: f.Remembered,
		ClientsFailing: new(f.ClientsFailing), AffectedMasters: f.Masters, PeerNodeId: f.Peer, Cause: f.Cause,
		Unhealthy: f.Unhealthy, ClientsMayFail: f.ClientsMayFail,
	}
	for _, command := range f.Commands {
		out.Commands = append(out.Commands, validText(command))
	}
	return out
}

// VerdictMessage converts a list of findings to the Verdict message of a status.
func VerdictMessage(l *doctor.List, healthy bool) *sentinelv1.Verdict {
	c := l.Count()
	out := &sentinelv1.Verdict{
		Problems: uint32(c.Problems), Warnings: uint32(c.Warnings), NeedOperator: uint32(c.NeedOperator),
		Omitted: map[string]uint32{}, Service: sentinelv1.Service(l.Services.Worst),
		ServedMasters: l.Services.Served, UnknownMasters: l.Services.Unknown, FailingMasters: l.Services.Failing,
	}
	for _, f := range l.Findings {
		out.Findings = append(out.Findings, FindingMessage(f))
	}
	for code, n := range l.Omitted {
		out.Omitted[code] = uint32(n)
	}
	for _, f := range l.CommonCauses {
		out.CommonCauses = append(out.CommonCauses, FindingMessage(f))
	}
	out.Headline = l.Headline(healthy, incident.Count(incident.Group(out)))
	return out
}

// listFromVerdict is the inverse of VerdictMessage, without the common causes, which each queried node
// finds itself. A nil verdict gives an empty list.
func listFromVerdict(v *sentinelv1.Verdict) *doctor.List {
	l := &doctor.List{Omitted: map[string]int{}}
	for _, f := range v.GetFindings() {
		l.Findings = append(l.Findings, doctor.Finding{
			Severity: doctor.Severity(f.GetSeverity()), Code: f.GetCode(),
			Subject:  doctor.Subject{Node: f.GetNodeId(), Master: f.GetMaster()},
			Instance: message.Addr(f.GetInstance()),
			What:     f.GetWhat(), Text: f.GetText(),
			Effect: f.GetEffect(), Why: f.GetWhy(), Advice: f.GetAdvice(), Commands: f.GetCommands(),
			Settling: f.GetSettling(), Remembered: f.GetRemembered(), Brief: f.GetBriefAdvice(),
			ClientsFailing: f.GetClientsFailing(), Masters: f.GetAffectedMasters(), Peer: f.GetPeerNodeId(),
			Unhealthy: f.GetUnhealthy(), ClientsMayFail: f.GetClientsMayFail(),
		})
	}
	listed := l.FailingMasters()
	for _, name := range v.GetFailingMasters() {
		if _, isListed := slices.BinarySearch(listed, name); !isListed {
			l.OmittedFailing = append(l.OmittedFailing, name)
		}
	}
	for code, n := range v.GetOmitted() {
		l.Omitted[code] = int(n)
	}
	l.OmittedSettling = l.Count().NeedOperator - int(v.GetNeedOperator())
	return l
}
