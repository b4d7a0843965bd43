package acl

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Users is an immutable set of users that always includes the default user. The zero value has only
// the [Open] default user.
type Users struct{ byName map[string]User }

// String returns only the number of users, so that printing a configuration does not reveal hashes.
func (s Users) String() string { return fmt.Sprintf("%d users", len(s.byName)) }

// GoString returns the same text as [Users.String].
func (s Users) GoString() string { return s.String() }

// Get returns the user with the given name, and reports whether that user exists. If the default
// user was not defined, Get returns [Open] for it.
func (s Users) Get(name string) (User, bool) {
	u, known := s.byName[name]
	if !known && name == DefaultUser {
		return Open(), true
	}
	return u, known
}

// Default returns the user of connections that have not authenticated.
func (s Users) Default() User {
	u, _ := s.Get(DefaultUser)
	return u
}

// With returns a copy of the set in which u is added or replaces the user with the same name.
func (s Users) With(u User) Users {
	byName := maps.Clone(s.byName)
	if byName == nil {
		byName = map[string]User{}
	}
	byName[u.Name] = u
	return Users{byName}
}

// Defines reports whether a user was explicitly defined. Unlike [Users.Get], it reports false for
// the implicit default user.
func (s Users) Defines(name string) bool {
	_, is := s.byName[name]
	return is
}

// Names returns the sorted names of all users. It always includes the default user, even if that
// user was never defined.
func (s Users) Names() []string {
	names := slices.Collect(maps.Keys(s.byName))
	if !slices.Contains(names, DefaultUser) {
		names = append(names, DefaultUser)
	}
	slices.Sort(names)
	return names
}

// Lines returns the users as lines of an ACL file, sorted by name. It always includes the default
// user, even if that user was never defined.
func (s Users) Lines() []string {
	var lines []string
	for _, name := range s.Names() {
		u, _ := s.Get(name)
		lines = append(lines, u.String())
	}
	return lines
}

// Login returns the named user and reports whether the password is accepted. The user is returned
// even if the password is wrong. An unknown name takes as long as a wrong password.
func (s Users) Login(name, password string) (User, bool) {
	u, known := s.Get(name)
	if !known {
		u = User{hashes: []string{strings.Repeat("0", 64)}}
	}
	return u, u.AcceptsPassword(password) && known
}

var (
	errDuplicateUser = errors.New("Duplicate user found. A user can only be defined once in config files")
	errLine          = errors.New("expected lines of the form: user NAME rules")
)

// Define returns a copy of the set with a new user. words are the name and the rules from a "user"
// line in a configuration or ACL file. It is an error if the user is already defined. On error, the
// set is returned unchanged.
func (s Users) Define(words []string) (Users, error) {
	if len(words) == 0 {
		return s, errLine
	}
	name := words[0]
	if err := CheckName(name); err != nil {
		return s, err
	}
	if _, twice := s.byName[name]; twice {
		return s, fmt.Errorf("user %s: %w", name, errDuplicateUser)
	}
	u, err := New(name).With(words[1:]...)
	// Omit the rule: this error is logged, and the rule may be a password without its prefix.
	if rule, is := errors.AsType[*RuleError](err); is && errors.Is(err, errSyntax) {
		return s, fmt.Errorf("user %s: rule %d is not a valid ACL rule (a password must start with >)", name,
			slices.Index(words[1:], rule.Rule)+1)
	}
	if err != nil {
		return s, fmt.Errorf("user %s: %w", name, err)
	}
	return s.With(u), nil
}

// Parse parses an ACL file, which has one line per user, and skips blank lines and # comments. If
// lines are invalid, the error lists all of them, and the users from the valid lines are still
// returned.
func Parse(text string) (Users, error) {
	var users Users
	var faults []error
	n := 0
	for line := range strings.Lines(text) {
		n++
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		err := errLine
		if words[0] == "user" {
			users, err = users.Define(words[1:])
		}
		if err != nil {
			faults = append(faults, fmt.Errorf("line %d: %w", n, err))
		}
	}
	return users, errors.Join(faults...)
}
