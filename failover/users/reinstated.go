package users

import (
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// repeatInterval is how soon a user is recorded again for the same instance. A write may fail in every round.
const repeatInterval = time.Minute

// History is the leader's memory of the users that an instance has had, across its restarts. It distinguishes a
// write that puts access back from one that delivers a change. The zero value assumes that the instance has had all
// committed users, so a lost memory can cause a needless warning, but hides none.
type History struct {
	had redisacl.Users
	// isNew is set until the first list of an instance that has never received users.
	isNew bool
}

// NewHistory returns the history of an instance that has never received users.
func NewHistory() History { return History{isNew: true} }

// BeforeRound returns the history at the start of a round, before that round commits any change.
func (h History) BeforeRound(m *raftfsm.Master) History {
	if m.RedisUsers == nil {
		return NewHistory()
	}
	if h.had == nil {
		h.had = m.RedisUsers.Users
	}
	return h
}

// AfterList returns the history after the instance has listed its users.
func (h History) AfterList(listed redisacl.Users) History {
	if h.isNew {
		return History{had: listed}
	}
	return h
}

// AfterPlan returns the history after a plan has been carried out. p is the result of [Process.After].
func (h History) AfterPlan(m *raftfsm.Master, p Process, plan Plan) History {
	if plan.IsPartial {
		return h
	}
	var undelivered redisacl.Users
	for _, problem := range p.Problems(plan) {
		switch name := problem.User; problem.Kind {
		case Rejected:
			undelivered = append(undelivered, redisacl.User{Name: name, Rules: p.last.Rules(name)})
		case Withheld:
			undelivered = append(undelivered, redisacl.User{Name: name, Rules: h.had.Rules(name)})
		default:
		}
	}
	if len(undelivered) == 0 {
		return History{had: m.RedisUsers.Users}
	}
	slices.SortFunc(undelivered, func(a, b redisacl.User) int { return strings.Compare(a.Name, b.Name) })
	return History{had: m.RedisUsers.Users.With(undelivered)}
}

// Reinstate returns the command that must be committed before the writes of a plan, or nil if they put no access back.
func (h History) Reinstate(m *raftfsm.Master, p Process, plan Plan, now time.Time) *raftlogv1.RevertedRedisUsers {
	if len(plan.Writes) == 0 {
		return nil
	}
	recent := map[string]raftfsm.ReinstatedUser{}
	for _, r := range m.RedisUsers.Reinstated {
		if r.Instance == p.Addr && !r.IsOlderThan(repeatInterval, now.UnixMilli()) {
			recent[r.Name] = r
		}
	}
	var records []*raftlogv1.ReinstatedUser
	for _, w := range plan.Writes {
		if r, found := recent[w.Name]; found && (r.WasMissing || w.exists) {
			continue
		}
		listed := plan.listed.Rules(w.Name)
		withCommands := p.canCompareCommands(m, listed, w.Rules) || slices.Contains(plan.Reverted, w.Name)
		if w.Rules.Reinstates(h.had.Rules(w.Name), listed, withCommands) {
			records = append(records, &raftlogv1.ReinstatedUser{Name: []byte(w.Name), WasMissing: !w.exists})
		}
	}
	if len(records) == 0 {
		return nil
	}
	return &raftlogv1.RevertedRedisUsers{Master: m.Name, Instance: p.Addr.Proto(), Reinstated: records}
}

// LostRevocations returns the users that may regain access if another process becomes the source after a plan.
// changes are the last [Changes] of the former source, which may have been withheld. Kept command rules always count,
// because they may come from an outdated file.
func LostRevocations(m *raftfsm.Master, plan Plan, changes redisacl.Users) (records []*raftlogv1.ReinstatedUser) {
	for u := range redisacl.Pairs(changes, plan.kept) {
		committed := m.RedisUsers.Users.Rules(u.Name)
		isLost := changes.Contains(u.Name) && committed.Reinstates(committed, u.Old, true)
		if isLost || plan.kept.Contains(u.Name) {
			wasMissing := isLost && u.Old == ""
			records = append(records, &raftlogv1.ReinstatedUser{Name: []byte(u.Name), WasMissing: wasMissing})
		}
	}
	return records
}

// reinstatedLogins returns the users whose changes commit a revoked login of the nodes again. A source still has such
// a login if the nodes had no other one there, and every change to that user includes it.
func reinstatedLogins(m *raftfsm.Master, changes redisacl.Users) (records []*raftlogv1.ReinstatedUser) {
	g, deviations := newGuard(m.Options, m.RedisUsers.Users, nil), deviationsByName(m)
	for _, u := range changes {
		if deviations[u.Name].Rejection != "" && g.grantsLogin(u) {
			records = append(records, &raftlogv1.ReinstatedUser{Name: []byte(u.Name)})
		}
	}
	return records
}
