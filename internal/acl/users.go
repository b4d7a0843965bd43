package acl

import (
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

// With returns a copy of the set in which the users are added, or replace those with the same names.
func (s Users) With(users ...User) Users {
	byName := make(map[string]User, len(s.byName)+len(users))
	maps.Copy(byName, s.byName)
	for _, u := range users {
		byName[u.Name] = u
	}
	return Users{byName}
}

// Merge is like [Users.With] for the users that other [Users.Defines].
func (s Users) Merge(other Users) Users {
	if len(other.byName) == 0 {
		return s
	}
	return s.With(slices.Collect(maps.Values(other.byName))...)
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
