// Package users decides how the ACL users of a master are replicated: which changes are committed, and
// what each instance must be sent. It is pure. See DESIGN.md.
package users

import (
	"github.com/raftsentinel/raftsentinel/internal/release"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// ProblemKind is the reason why the users of a group are not fully replicated.
type ProblemKind uint8

// These are the kinds of problems.
const (
	// Withheld means that a change is not propagated, because it would open the default user or cause a lockout,
	// or Redis could not read it back.
	Withheld ProblemKind = iota + 1
	// Rejected means that an instance does not accept the rules of a user.
	Rejected
	// TooMany means that the master's users exceed the limits.
	TooMany
	// NotSaved means that an instance cannot write its aclfile.
	NotSaved
	// Inaccessible means that the users of a responding instance cannot be read or changed.
	Inaccessible
	// HasRoles means that an instance has ACL roles, which are not replicated.
	HasRoles
	// KeepsCommands means that an instance with a newer release has other command rules than the committed ones.
	KeepsCommands
	// Unreadable means that Redis could not read a committed user back from a file.
	Unreadable
)

// Problem is one obstacle to the replication of a group's users. It contains no password hash.
type Problem struct {
	Kind     ProblemKind
	Instance raftfsm.Addr
	// User is set for [Withheld], [Rejected] and [Unreadable].
	User   string
	Detail string
}

// String returns the detail, after the name of the user if the problem is about one.
func (p Problem) String() string {
	if p.Kind == Withheld || p.Kind == Rejected || p.Kind == Unreadable {
		return "user " + raftfsm.QuoteUserName(p.User) + " (" + p.Detail + ")"
	}
	return p.Detail
}

// KeepsChangeFrom reports whether the problem keeps a change on the master of m from the replica at a. The
// promotion of that replica would undo the change, which may be a revocation.
func (p Problem) KeepsChangeFrom(m *raftfsm.Master, a raftfsm.Addr) bool {
	if p.Instance == m.Address {
		return p.Kind == Withheld || p.Kind == TooMany
	}
	return p.Instance == a && (p.Kind == Withheld || p.Kind == Rejected)
}

// IsSupported reports whether users can be replicated from and to a release. Redis 6 lists rules in a
// form that later releases interpret differently.
func IsSupported(r release.Release) bool { return !r.IsOlderThan(release.Release{Redis: "7.0"}) }

// MayCommit reports whether the users of the group's master are followed now. They are followed during a
// pause, so that a crash does not lose the changes that are made meanwhile.
func MayCommit(m *raftfsm.Master) bool {
	return m.Options.ReplicateUsers && m.Hold == nil && !m.Unverified && !m.Restored
}

// MayWrite reports whether the users of the instance at a may be changed or saved now. A pause does not
// apply to the candidate of a switchover, which an operator has asked to reconfigure.
func MayWrite(m *raftfsm.Master, a raftfsm.Addr) bool {
	f := m.Failover
	isCandidate := f != nil && f.Kind == raftfsm.KindPlanned && f.To == a
	return MayCommit(m) && m.RedisUsers != nil && !m.InMaintenance(a) && (m.Pause == nil || isCandidate)
}

// WhyNotReplicated returns why a successful round does not bring the master's users to the instance at a, or "".
func WhyNotReplicated(m *raftfsm.Master, a raftfsm.Addr) string {
	switch {
	case m.RedisUsers == nil:
		return "the users of the master exceed the limits"
	case m.InMaintenance(a):
		return a.String() + " is in maintenance"
	}
	return ""
}
