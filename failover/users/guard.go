package users

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// ReplicationLogin is the masteruser and masterauth of an instance.
type ReplicationLogin struct {
	Instance raftfsm.Addr
	redisacl.Login
}

// essentialCommands are those without which the nodes could not fail over, or could not undo the change.
var essentialCommands = []string{
	"ping", "info", "replicaof", "acl|list", "acl|setuser", "acl|deluser", "acl|save", "config|get", "client|setname",
	"client|list", "client|kill",
}

// guard admits changes to a list of users one at a time, unless they would open the default user or
// lock out the nodes or a replica, or Redis could not read them back.
// It objects only to a change that breaks something that worked before.
type guard struct {
	// nodes has the logins that the nodes try, in that order.
	nodes       []redisacl.Login
	replication []ReplicationLogin
	base        redisacl.Users
	admitted    map[string]redisacl.Rules
}

func newGuard(o raftfsm.Options, base redisacl.Users, replication []ReplicationLogin) guard {
	nodes := []redisacl.Login{redisacl.NewLogin(o.AuthUser, o.AuthPass.Reveal())}
	if !o.AuthPass.IsZero() && (o.FormerAuthUser != "" || !o.FormerAuthPass.IsZero()) {
		nodes = append(nodes, redisacl.NewLogin(cmp.Or(o.FormerAuthUser, o.AuthUser), o.FormerAuthPass.Reveal()))
	}
	return guard{nodes, replication, base, map[string]redisacl.Rules{}}
}

func (g guard) rules(name string) redisacl.Rules {
	if rules, changed := g.admitted[name]; changed {
		return rules
	}
	return g.base.Rules(name)
}

// admit applies a change and returns "", or returns the objection to it. A user without rules is deleted.
func (g guard) admit(u redisacl.User) (objection string) {
	before, nodesBefore := g.rules(u.Name), g.rulesOfNodes()
	g.admitted[u.Name] = u.Rules
	objection = cmp.Or(
		objectToOpening(before, u), objectForNodes(nodesBefore, g.rulesOfNodes()), g.objectForReplication(before, u),
		objectToUnreadable(before, u))
	if objection != "" {
		g.admitted[u.Name] = before
	}
	return objection
}

// rulesOfNodes returns the rules of the user as which the nodes authenticate, or "" if they cannot.
func (g guard) rulesOfNodes() redisacl.Rules {
	for _, login := range g.nodes {
		if rules := g.rules(login.User); rules.Accepts(login) {
			return rules
		}
	}
	return ""
}

func objectToOpening(before redisacl.Rules, u redisacl.User) string {
	if u.Name == redisacl.DefaultUser && u.Rules.IsOpen() && !before.IsOpen() {
		return "anyone could connect without a password"
	}
	return ""
}

func objectToUnreadable(before redisacl.Rules, u redisacl.User) string {
	if reason := u.WhyUnreadable(); reason != (redisacl.User{Name: u.Name, Rules: before}).WhyUnreadable() {
		return reason
	}
	return ""
}

func objectForNodes(before, after redisacl.Rules) string {
	if before == after {
		return ""
	}
	if after == "" {
		return "the nodes could not authenticate with their auth-user and auth-pass"
	}
	for _, command := range essentialCommands {
		if before.Allows(command) && !after.Allows(command) {
			return "the nodes would lose the ACL permission +" + command
		}
	}
	return ""
}

func (g guard) objectForReplication(before redisacl.Rules, u redisacl.User) string {
	for _, r := range g.replication {
		if r.User == u.Name && before.AllowsReplication(r.Login) && !u.Rules.AllowsReplication(r.Login) {
			return fmt.Sprintf("%s could not replicate with its masteruser and masterauth", r.Instance)
		}
	}
	return ""
}

// grantsLogin reports whether a change makes a user accept a login of the nodes that it did not accept before.
func (g guard) grantsLogin(u redisacl.User) bool {
	return slices.ContainsFunc(g.nodes, func(l redisacl.Login) bool {
		return l.User == u.Name && u.Rules.Accepts(l) && !g.base.Rules(u.Name).Accepts(l)
	})
}

// order returns the changes in an order in which the nodes get a new login before they lose the old one.
// Deletions come last.
func (g guard) order(changes redisacl.Users) []redisacl.User {
	var logins, others, deletions []redisacl.User
	for _, u := range changes {
		switch {
		case g.grantsLogin(u):
			logins = append(logins, u)
		case u.Rules == "":
			deletions = append(deletions, u)
		default:
			others = append(others, u)
		}
	}
	return slices.Concat(logins, others, deletions)
}
