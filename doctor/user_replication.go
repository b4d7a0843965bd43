package doctor

import (
	"github.com/raftsentinel/raftsentinel/failover/users"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// userProblemFindings has the code and the message for each kind of problem with the replication of users.
var userProblemFindings = map[users.ProblemKind]struct{ code, format string }{
	users.Withheld:      {"users_withheld", "differs from the committed users in %s"},
	users.Rejected:      {"users_rejected", "does not have the committed rules of %s"},
	users.TooMany:       {"users_too_many", "has %s"},
	users.NotSaved:      {"users_not_saved", "cannot save its users: %s"},
	users.Inaccessible:  {"users_inaccessible", "does not take part in the replication of users: %s"},
	users.HasRoles:      {"users_roles_unsupported", "has ACL roles, which are not supported: %s"},
	users.Unreadable:    {"users_unreadable", "may fail to restart after it has saved %s"},
	users.KeepsCommands: {"users_commands_kept", "runs a newer release, and keeps its own command rules for %s"},
}

// CheckUserReplication returns one finding for each instance and kind among the problems of a group.
func CheckUserReplication(m *raftfsm.Master, problems []users.Problem) []Finding {
	const maxDetailBytes = 200
	type topic struct {
		instance raftfsm.Addr
		kind     users.ProblemKind
	}
	var topics []topic
	details := map[topic][]string{}
	for _, p := range problems {
		p.Detail = text.Shorten(p.Detail, maxDetailBytes)
		t := topic{p.Instance, p.Kind}
		if details[t] == nil {
			topics = append(topics, t)
		}
		details[t] = append(details[t], p.String())
	}
	rep := &reporter{report: &report{examination: true}, subject: Subject{Master: m.Name}, master: m}
	for _, t := range topics {
		f := userProblemFindings[t.kind]
		rep.addForInstance(t.instance, f.code, f.format, text.JoinFirstFew(details[t], ", "))
	}
	return rep.report.findings
}
