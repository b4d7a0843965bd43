package users

import (
	"maps"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/internal/release"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Process is the leader's memory of the users of one Redis process. It may be lost at any time, which
// only repeats some writes. Its methods never modify it.
type Process struct {
	Addr    raftfsm.Addr
	RunID   string
	Release release.Release
	// had has the users whose absence shows that they were deleted on the process, and not by the leader.
	had redisacl.Users
	// last is the list of the process after its last plan. It is nil before the first.
	last redisacl.Users
	// outcomes has the users that the process listed differently after they were written, by name.
	outcomes map[string]outcome
	// unconfirmed has the names of the users that may have been written since last was listed.
	unconfirmed map[string]bool
}

// outcome is how a process listed a user after it was sent the rules in wanted.
type outcome struct {
	wanted redisacl.Rules
	raftfsm.UserDeviation
}

// Plan is what a process must be sent so that it has the committed users.
type Plan struct {
	// Writes must be sent in this order.
	Writes []Write
	// Reverted has the names of the written users that were changed directly on the process.
	Reverted []string
	// IsPartial is set if the writes only give the nodes a new login, and another plan must follow. The process
	// may reject that login, and the remaining writes may remove the old one.
	IsPartial bool
	// listed is the list from which the plan was made.
	listed redisacl.Users
	// settled has the outcomes of the users that need no write although they differ.
	settled map[string]outcome
	// withheld has the users that must not be written.
	withheld []Problem
	// deleted has the users that were deleted on the master before it became the source. They are not written, and
	// so count as changes afterwards.
	deleted redisacl.Users
	// kept has the users that keep their own command rules, with the rules that they should have.
	kept redisacl.Users
}

// Write is a user that must be sent to a process. A user without rules is deleted.
type Write struct {
	redisacl.User
	exists bool
}

// Arguments returns the arguments of the ACL command that performs the write.
func (w Write) Arguments() []string {
	if w.Rules == "" {
		return []string{"DELUSER", w.Name}
	}
	return append([]string{"SETUSER", w.Name}, w.Rules.Arguments()...)
}

// FallbackArguments returns the arguments of the ACL command to send if the write was rejected, or nil.
// It replaces only the passwords, and disables a disabled user, so that a revocation still takes effect.
func (w Write) FallbackArguments() []string {
	switch {
	case !w.exists || w.Rules == "" || w.Rules.IsOpen():
		return nil
	case !w.Rules.IsEnabled():
		return append([]string{"SETUSER", w.Name, "off", "resetpass"}, w.Rules.Hashes()...)
	}
	return append([]string{"SETUSER", w.Name, "resetpass"}, w.Rules.Hashes()...)
}

// Plan compares the list of a process that is not the source with the committed users.
func (p Process) Plan(m *raftfsm.Master, listed redisacl.Users) Plan {
	plan := Plan{listed: listed, settled: map[string]outcome{}}
	var differing redisacl.Users
	for pair := range redisacl.Pairs(listed, m.RedisUsers.Users) {
		if pair.Old == "" && p.Addr == m.Address && p.had.Contains(pair.Name) {
			plan.deleted = append(plan.deleted, redisacl.User{Name: pair.Name, Rules: pair.New})
			continue
		}
		if pair.Old == pair.New {
			continue
		}
		if wanted := p.wantedRules(m, pair); wanted != pair.New {
			pair.New, plan.kept = wanted, append(plan.kept, redisacl.User{Name: pair.Name, Rules: wanted})
		}
		switch o, written := p.outcomes[pair.Name]; {
		case pair.Old == pair.New:
		case written && o.wanted == pair.New && o.Digest == digest(pair.Old):
			plan.settled[pair.Name] = o
		case p.Release.IsRedis(7, 0) && haveSameMeaning(pair.Old, pair.New):
			// Each process lists commands in its own order. A write would cause a needless ACL SAVE.
			x := raftfsm.UserDeviation{Name: pair.Name, Digest: digest(pair.Old)}
			plan.settled[pair.Name] = outcome{pair.New, x}
		default:
			differing = append(differing, redisacl.User{Name: pair.Name, Rules: pair.New})
		}
	}
	// The logins for replication are not checked. An outdated masterauth must not keep a revoked password alive.
	g := newGuard(m.Options, listed, nil)
	grantsLogin := false
	for _, u := range g.order(differing) {
		if plan.IsPartial = grantsLogin && !g.grantsLogin(u); plan.IsPartial {
			break
		}
		has := listed.Rules(u.Name)
		if objection := g.admit(u); objection != "" {
			plan.withheld = append(plan.withheld, Problem{Withheld, p.Addr, u.Name, objection})
			continue
		}
		grantsLogin = g.grantsLogin(u)
		plan.Writes = append(plan.Writes, Write{u, has != ""})
		if p.last != nil && p.last.Rules(u.Name) != has && !p.unconfirmed[u.Name] {
			plan.Reverted = append(plan.Reverted, u.Name)
		}
	}
	return plan
}

// After returns the memory after a plan has been carried out. rejections has the error reply to each of
// its writes, or "". listed is the list of the process afterwards.
func (p Process) After(plan Plan, rejections []string, listed redisacl.Users) Process {
	p.last, p.outcomes, p.unconfirmed = plan.withWritesFrom(listed), maps.Clone(plan.settled), nil
	if p.had = p.last; len(plan.deleted) > 0 {
		p.had = p.had.With(plan.deleted)
	}
	for i, w := range plan.Writes {
		// If an accepted user has other credentials, it was changed again after the write. That is no deviation.
		if has := listed.Rules(w.Name); has != w.Rules && (rejections[i] != "" || haveSameCredentials(has, w.Rules)) {
			p.outcomes[w.Name] = outcome{w.Rules, raftfsm.UserDeviation{
				Name: w.Name, Digest: digest(has), Rejection: strings.ToValidUTF8(rejections[i], "?"),
			}}
		}
	}
	return p
}

// AfterFailure returns the memory after an unknown part of a plan has been carried out. The next plan does not
// mistake those writes for direct changes on the process.
func (p Process) AfterFailure(plan Plan) Process {
	unconfirmed, deleted := map[string]bool{}, map[string]bool{}
	maps.Copy(unconfirmed, p.unconfirmed)
	for _, w := range plan.Writes {
		unconfirmed[w.Name], deleted[w.Name] = true, w.Rules == ""
	}
	p.had = slices.DeleteFunc(slices.Clone(p.had), func(u redisacl.User) bool { return deleted[u.Name] })
	for _, name := range plan.Reverted { // These direct changes have not been reported yet.
		delete(unconfirmed, name)
	}
	p.unconfirmed = unconfirmed
	return p
}

// withWritesFrom returns the plan's list, in which the written users are replaced by those in after. Any other
// difference is a direct change during the writes, which the next plan must report as reverted.
func (plan Plan) withWritesFrom(after redisacl.Users) redisacl.Users {
	written := map[string]bool{}
	for _, w := range plan.Writes {
		written[w.Name] = true
	}
	list := redisacl.Users{}
	for pair := range redisacl.Pairs(plan.listed, after) {
		rules := pair.Old
		if written[pair.Name] {
			rules = pair.New
		}
		if rules != "" {
			list = append(list, redisacl.User{Name: pair.Name, Rules: rules})
		}
	}
	return list
}

// MayBecomeSourceUnchanged reports whether the process is the master and needs no write. It then becomes the
// source even during a pause or in maintenance, so that the changes on it are not reverted afterwards.
func (p Process) MayBecomeSourceUnchanged(m *raftfsm.Master, listed redisacl.Users) bool {
	return p.Addr == m.Address && m.RedisUsers != nil && len(p.Plan(m, listed).Writes) == 0
}

// AsSource returns the memory of the source, which lists the given users. When it becomes a replica, only
// the later changes count as reverted.
func (p Process) AsSource(listed redisacl.Users) Process {
	p.last, p.had, p.unconfirmed = listed, listed, nil
	return p
}

// WithoutPlan returns the memory of a process whose users must not be written now. If a user is deleted on a
// replica meanwhile, a later promotion does not delete it everywhere.
func (p Process) WithoutPlan(m *raftfsm.Master, listed redisacl.Users) Process {
	if p.Addr != m.Address {
		p.had = listed
	}
	return p
}

// WithoutRejections returns the memory with which the rejected users are written again. The process may
// have loaded a module since.
func (p Process) WithoutRejections() Process {
	p.outcomes = maps.Clone(p.outcomes)
	maps.DeleteFunc(p.outcomes, func(_ string, o outcome) bool { return o.Rejection != "" })
	return p
}

// Problems returns the users that the process does not have after [Process.After] with the given plan.
func (p Process) Problems(plan Plan) []Problem {
	problems := slices.Clone(plan.withheld)
	for _, name := range slices.Sorted(maps.Keys(p.outcomes)) {
		if rejection := p.outcomes[name].Rejection; rejection != "" {
			problems = append(problems, Problem{Rejected, p.Addr, name, rejection})
		}
	}
	for _, u := range plan.kept {
		problems = append(problems, Problem{KeepsCommands, p.Addr, "", "user " + raftfsm.QuoteUserName(u.Name)})
	}
	return problems
}

// MakeSource returns the command that makes the master process the source, after [Process.After] with
// the given plan. It records the users that the process lists differently, so that they never count as changes.
// The command rules that the process has kept become the committed ones, unless they exceed the limits.
func (p Process) MakeSource(m *raftfsm.Master, plan Plan) *raftlogv1.SetRedisUsers {
	c := setUsers(m, p.RunID, plan.kept)
	if all := m.RedisUsers.Users.With(plan.kept); !raftfsm.FitsRedisUsersLimits(len(all), all.Size()) {
		c.Changes = nil
	}
	for _, name := range slices.Sorted(maps.Keys(p.outcomes)) {
		c.Deviations = append(c.Deviations, p.outcomes[name].Proto())
	}
	for _, w := range plan.withheld {
		x := raftfsm.UserDeviation{Name: w.User, Digest: digest(p.last.Rules(w.User)), Rejection: w.Detail}
		c.Deviations = append(c.Deviations, x.Proto())
	}
	return c
}
