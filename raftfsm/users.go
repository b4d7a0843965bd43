package raftfsm

import (
	"slices"
	"strings"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// User is a cluster-wide user of the nodes' ports. Line is a line of an ACL file, which the state
// machine does not parse.
type User struct{ Name, Line string }

const (
	// maxUsers and maxUserLine limit how much the users add to each snapshot.
	maxUsers    = 1000
	maxUserLine = 16 << 10
)

// Users returns the cluster-wide users in name order. The caller must not modify the slice.
func (s *State) Users() []User { return s.users }

// findUser returns the position of the named user in a sorted list, or the position at which to
// insert it.
func findUser(users []User, name string) (i int, known bool) {
	return slices.BinarySearchFunc(users, name, func(u User, name string) int { return strings.Compare(u.Name, name) })
}

// setUser adds or replaces a cluster-wide user, or removes the user if the command's line is empty.
func (d *draft) setUser(c *raftlogv1.SetUser) applyStatus {
	u := User{Name: c.GetName(), Line: c.GetLine()}
	i, known := findUser(d.s.users, u.Name)
	switch {
	case u.Name == "" || len(u.Line) > maxUserLine:
		return refuse(InvalidArgument, "a user needs a name, and its rules must not exceed %d bytes", maxUserLine)
	case !known && u.Line == "", known && d.s.users[i] == u:
		return accept()
	case !known && len(d.s.users) >= maxUsers:
		return refuse(InvalidArgument, "the limit of %d users has been reached: remove one first", maxUsers)
	}
	users, what := slices.Clone(d.s.users), "user "+u.Name
	switch {
	case u.Line == "":
		users, what = slices.Delete(users, i, i+1), what+" removed"
	case known:
		users[i] = u
	default:
		users = slices.Insert(users, i, u)
	}
	d.s.users, d.changed = users, true
	d.emit(Event{Kind: EventConfigure, Detail: what})
	return accept()
}

func (u User) record() *raftlogv1.SetUser { return &raftlogv1.SetUser{Name: u.Name, Line: u.Line} }

func userOf(r *raftlogv1.SetUser) User { return User{r.GetName(), r.GetLine()} }
