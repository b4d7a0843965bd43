package acl

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Users are all who may log in; the default user is always among them. It is immutable, and the zero Users has the open default user alone.
type Users struct{ byName map[string]User }

// String tells how many there are: a configuration is printed in places where hashes have no business.
func (s Users) String() string { return fmt.Sprintf("%d users", len(s.byName)) }

// GoString is String.
func (s Users) GoString() string { return s.String() }

// Get finds a user.
func (s Users) Get(name string) (User, bool) {
	u, known := s.byName[name]
	if !known && name == DefaultUser {
		return Open(), true
	}
	return u, known
}

// Default is the user of connections that have not logged in.
func (s Users) Default() User {
	u, _ := s.Get(DefaultUser)
	return u
}

// With has a user in the place of the one of that name.
func (s Users) With(u User) Users {
	byName := maps.Clone(s.byName)
	if byName == nil {
		byName = map[string]User{}
	}
	byName[u.Name] = u
	return Users{byName}
}

// Defines tells whether a user was defined here; the default user exists without.
func (s Users) Defines(name string) bool {
	_, is := s.byName[name]
	return is
}

// Names are those of all users, in order.
func (s Users) Names() []string {
	names := slices.Collect(maps.Keys(s.byName))
	if !slices.Contains(names, DefaultUser) {
		names = append(names, DefaultUser)
	}
	slices.Sort(names)
	return names
}

// Lines are those of an ACL file with these users, in the order of their names.
func (s Users) Lines() []string {
	var lines []string
	for _, name := range s.Names() {
		u, _ := s.Get(name)
		lines = append(lines, u.String())
	}
	return lines
}

// Login gives the user whom name and password admit. A name that nobody has takes as long as a wrong password.
func (s Users) Login(name, password string) (User, bool) {
	u, known := s.Get(name)
	if !known {
		u = User{hashes: []string{strings.Repeat("0", 64)}}
	}
	return u, u.Admits(password) && known
}

var (
	errTwice = errors.New("Duplicate user found. A user can only be defined once in config files")
	errLine  = errors.New("expected lines of the form: user NAME rules")
)

// Define adds a user from the words behind "user", as a configuration or an ACL file has them.
func (s Users) Define(words []string) (Users, error) {
	if len(words) == 0 {
		return s, errLine
	}
	name := words[0]
	if err := CheckName(name); err != nil {
		return s, err
	}
	if _, twice := s.byName[name]; twice {
		return s, fmt.Errorf("user %s: %w", name, errTwice)
	}
	u, err := New(name).With(words[1:]...)
	if rule, is := errors.AsType[*RuleError](err); is && errors.Is(err, errSyntax) { // it goes to a log, and may be a password without its sign
		return s, fmt.Errorf("user %s: rule %d is not a valid ACL rule (a password must start with >)", name, slices.Index(words[1:], rule.Rule)+1)
	}
	if err != nil {
		return s, fmt.Errorf("user %s: %w", name, err)
	}
	return s.With(u), nil
}

// Parse reads an ACL file: a line for each user. The error has one line for each fault.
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
