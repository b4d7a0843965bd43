package status

import (
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/api/message"
	"github.com/raftsentinel/raftsentinel/doctor"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// ownEvidence returns this node's evidence, without that on the masters.
func (r *Reporter) ownEvidence(status doctor.NodeStatus, logins doctor.LoginFacts) doctor.NodeEvidence {
	e := doctor.NodeEvidence{
		Node: status.NodeID, Refusal: logins.Refusal(), Logins: logins.Summary(),
		Masters: map[string]doctor.MasterEvidence{},
	}
	if _, _, err := r.Node.Local(); err != nil {
		e.Refusal = err.Error()
	}
	return e
}

// addDoubts adds the findings with ClientsMayFail to a node's evidence, because the node's verdict may omit them.
func addDoubts(e doctor.NodeEvidence, found []doctor.Finding) {
	for _, f := range found {
		if !f.ClientsMayFail {
			continue
		}
		for _, name := range f.AffectedMasters() {
			if m, known := e.Masters[name]; known && m.Doubt == "" {
				m.Doubt = f.What
				e.Masters[name] = m
			}
		}
	}
}

// memberEvidence returns the evidence of the other members that are up. statuses holds their responses by Raft
// ID, and heard lists the members that the leader reaches.
func memberEvidence(
	st *raftfsm.State, self string, statuses map[string]*sentinelv1.GetStatusResponse, heard []string,
) (all []doctor.NodeEvidence) {
	for _, v := range st.Servers() {
		switch s, name := statuses[v.ID], st.NodeName(v.ID); {
		case v.ID == self:
		case s.GetEvidence() != nil:
			all = append(all, evidenceFromMessage(name, s.GetEvidence()))
		case s != nil:
			all = append(all, doctor.NodeEvidence{Node: name, Missing: "runs a version that sends no evidence"})
		case slices.Contains(heard, v.ID):
			all = append(all, doctor.NodeEvidence{Node: name, Missing: "does not respond to status requests"})
		}
	}
	return all
}

func evidenceMessage(e doctor.NodeEvidence) *sentinelv1.NodeEvidence {
	out := &sentinelv1.NodeEvidence{Refusal: e.Refusal, Logins: sentinelv1.Logins(e.Logins)}
	for name, m := range e.Masters {
		out.Masters = append(out.Masters, &sentinelv1.MasterEvidence{
			Name: name, Address: message.Address(m.Address), Reading: sentinelv1.Reading(m.Reading),
			AgeMs: m.Age.Milliseconds(), Reason: validText(m.Reason), Doubt: validText(m.Doubt),
		})
	}
	return out
}

func evidenceFromMessage(node string, e *sentinelv1.NodeEvidence) doctor.NodeEvidence {
	out := doctor.NodeEvidence{
		Node: node, Refusal: e.GetRefusal(), Logins: doctor.Logins(e.GetLogins()),
		Masters: make(map[string]doctor.MasterEvidence, len(e.GetMasters())),
	}
	for _, m := range e.GetMasters() {
		out.Masters[m.GetName()] = doctor.MasterEvidence{
			Address: message.Addr(m.GetAddress()), Reading: doctor.Reading(m.GetReading()),
			Age: time.Duration(m.GetAgeMs()) * time.Millisecond, Reason: m.GetReason(), Doubt: m.GetDoubt(),
		}
	}
	return out
}

// validText makes text from an instance, which can be any bytes, a valid protobuf string.
func validText(s string) string { return strings.ToValidUTF8(s, "?") }
