// Package redisacl interprets the reply of a Redis server to ACL LIST. The users of sentineld itself
// are in package acl.
package redisacl

import (
	"iter"
	"slices"
	"strings"
)

// DefaultUser is the user of a connection that has not named one.
const DefaultUser = "default"

// User is one user of a Redis server.
type User struct {
	Name  string
	Rules Rules
}

// Users is a list of users, sorted by name. Its methods never modify it.
type Users []User

// List is a reply to ACL LIST.
type List struct {
	Users Users
	// Roles has the names of the ACL roles, which Valkey 9.2 added.
	Roles []string
}

// Parse parses the lines of ACL LIST. It ignores lines of an unknown kind.
func Parse(lines []string) List {
	l := List{Users: make(Users, 0, len(lines))}
	for _, line := range lines {
		kind, rest, _ := strings.Cut(line, " ")
		name, rules, _ := strings.Cut(rest, " ")
		switch kind {
		case "user":
			l.Users = append(l.Users, User{name, Rules(rules)})
		case "role":
			l.Roles = append(l.Roles, name)
		}
	}
	slices.SortFunc(l.Users, compareNames)
	return l
}

func compareNames(a, b User) int { return strings.Compare(a.Name, b.Name) }

// Rules returns the rules of the named user, or "" if there is no such user.
func (us Users) Rules(name string) Rules {
	if i, found := slices.BinarySearchFunc(us, User{Name: name}, compareNames); found {
		return us[i].Rules
	}
	return ""
}

// Contains reports whether the list has an entry with the name, even one without rules.
func (us Users) Contains(name string) bool {
	_, found := slices.BinarySearchFunc(us, User{Name: name}, compareNames)
	return found
}

// With returns a copy of the list in which each of the changes has replaced the user with its name. A
// change without rules deletes the user. The changes must be sorted by name.
func (us Users) With(changes Users) Users {
	out := make(Users, 0, len(us)+len(changes))
	for p := range Pairs(us, changes) {
		if !changes.Contains(p.Name) {
			out = append(out, User{p.Name, p.Old})
		} else if p.New != "" {
			out = append(out, User{p.Name, p.New})
		}
	}
	return out
}

// Size returns the length of all names and rules, in bytes.
func (us Users) Size() (size int) {
	for _, u := range us {
		size += len(u.Name) + len(u.Rules)
	}
	return size
}

// LockedOutOf returns the names of the users that can authenticate here, but could not with a server that
// has the other users. One common password is enough, because servers differ during a password rotation.
func (us Users) LockedOutOf(other Users) (names []string) {
	for p := range Pairs(us, other) {
		if p.Old == p.New || p.New.IsOpen() {
			continue
		}
		hashes := p.Old.Hashes()
		usable := p.Old.IsOpen() || p.Old.IsEnabled() && len(hashes) > 0
		if usable && (!p.New.IsEnabled() || !slices.ContainsFunc(hashes, p.New.has)) {
			names = append(names, p.Name)
		}
	}
	return names
}

// Pair has the rules of one user in two lists. They are empty if that list does not have the user.
type Pair struct {
	Name     string
	Old, New Rules
}

// Pairs yields every user that is in either list, in the order of their names.
func Pairs(before, after Users) iter.Seq[Pair] {
	return func(yield func(Pair) bool) {
		for i, j := 0, 0; i < len(before) || j < len(after); {
			var p Pair
			inBefore := j == len(after) || i < len(before) && before[i].Name <= after[j].Name
			inAfter := i == len(before) || j < len(after) && after[j].Name <= before[i].Name
			if inBefore {
				p.Name, p.Old = before[i].Name, before[i].Rules
				i++
			}
			if inAfter {
				p.Name, p.New = after[j].Name, after[j].Rules
				j++
			}
			if !yield(p) {
				return
			}
		}
	}
}
