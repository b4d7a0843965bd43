package raftfsm_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// redisUsers returns a command that is based on the present state. Each change is a name, followed by rules
// unless the user is deleted.
func (l *log) redisUsers(name, runID string, changes ...string) *raftlogv1.Command {
	c := &raftlogv1.SetRedisUsers{Master: name, SourceRunId: runID}
	if m, ok := l.state.Master(name); ok {
		c.Epoch, c.BaseVersion = m.Epoch, m.RedisUsersVersion()
	}
	for _, change := range changes {
		user, rules, _ := strings.Cut(change, " ")
		c.Changes = append(c.Changes, &raftlogv1.RedisUser{Name: []byte(user), Rules: []byte(rules)})
	}
	return &raftlogv1.Command{Op: &raftlogv1.Command_SetRedisUsers{SetRedisUsers: c}}
}

// newUserSource returns a command that makes a process the source. That process has rejected the user app.
func (l *log) newUserSource(name, runID string) *raftlogv1.Command {
	c := l.redisUsers(name, runID)
	c.GetSetRedisUsers().Deviations = []*raftlogv1.UserDeviation{
		{Name: []byte("app"), Digest: []byte{0xff}, Rejection: "ERR"},
	}
	return c
}

func revertedUsers(name string, port int, user string) *raftlogv1.Command {
	return &raftlogv1.Command{
		Op: &raftlogv1.Command_RevertedRedisUsers{RevertedRedisUsers: &raftlogv1.RevertedRedisUsers{
			Master: name, Instance: addr(port), Names: [][]byte{[]byte(user)},
		}},
	}
}

func reinstatedUser(name string, port int) *raftlogv1.Command {
	c := revertedUsers(name, port, "")
	r := c.GetRevertedRedisUsers()
	r.Names, r.Reinstated = nil, []*raftlogv1.ReinstatedUser{{Name: []byte("app"), WasMissing: true}}
	return c
}

func (l *log) changedCommands(name, runID string) *raftlogv1.Command {
	c := l.redisUsers(name, runID, "web on +get")
	c.GetSetRedisUsers().CommandRules = &raftlogv1.CommandRules{
		RedisVersion: "7.2.4", ValkeyVersion: "8.1.0", Changed: [][]byte{[]byte("web")}, Original: true,
	}
	return c
}

// redisUsersVerb returns a command about Redis users for the fuzzer.
func (l *log) redisUsersVerb(name string, port int, x byte) *raftlogv1.Command {
	commands := []*raftlogv1.Command{
		set(name, "replicate-users", "yes"), l.redisUsers(name, "first", "app on"), l.redisUsers(name, "first", "app"),
		l.newUserSource(name, "second"), revertedUsers(name, port, "app"), set(name, "replicate-users", "no"),
		reinstatedUser(name, port), l.changedCommands(name, "first"),
	}
	return commands[int(x)%len(commands)]
}

// groupWithRedisUsers is [quarantinedGroup] with the users app and default, from the process "first".
func groupWithRedisUsers(t *testing.T) *log {
	l := quarantinedGroup(t)
	l.refused(raftfsm.StaleGeneration, l.redisUsers("m", "first"))
	l.ok(set("m", "replicate-users", "yes"))
	l.ok(l.redisUsers("m", "first", "app on #aa", "default on nopass"))
	return l
}

func (l *log) lastEventDetail() (detail string) {
	events, _ := l.state.EventsSince(raftfsm.Cursor{})
	for e := range events {
		detail = e.Detail
	}
	return detail
}

func TestChangesOfRedisUsersAreNamedWithoutTheirRules(t *testing.T) {
	l := groupWithRedisUsers(t)
	l.ok(l.redisUsers("m", "first", "app", "b\xff on #bb", "default on #cc"))
	want := redisacl.Users{{Name: "b\xff", Rules: "on #bb"}, {Name: "default", Rules: "on #cc"}}
	if got := l.master("m").RedisUsers.Users; !slices.Equal(got, want) {
		t.Errorf("got %v; want %v", got, want)
	}
	if got, want := l.lastEventDetail(), `added "b\xff"; changed default; deleted app`; got != want {
		t.Errorf("got the event %q; want %q", got, want)
	}
	l.refused(raftfsm.NotFound, revertedUsers("m", 9, "app"))
	l.ok(revertedUsers("m", 3, "app"))
	if got := l.lastEventDetail(); got != "app" {
		t.Errorf("got the event %q; want app", got)
	}
}

func TestOnlyTheSourceChangesRedisUsers(t *testing.T) {
	l := groupWithRedisUsers(t)
	l.refused(raftfsm.InvalidArgument, l.redisUsers("m", "restarted", "old on #dd"))
	l.refused(raftfsm.InvalidArgument, l.redisUsers("m", "first", "z on", "a on"))
	stale := l.redisUsers("m", "first", "old on #dd")
	l.ok(l.newUserSource("m", "restarted"))
	l.refused(raftfsm.StaleGeneration, stale)

	l.ok(l.redisUsers("m", "restarted", "other on"))
	if got := l.master("m").RedisUsers.Deviations; len(got) != 1 {
		t.Errorf("got the deviations %v after a change to another user; want one", got)
	}
	l.ok(l.redisUsers("m", "restarted", "app off"))
	if got := l.master("m").RedisUsers.Deviations; len(got) > 0 {
		t.Errorf("got the deviations %v after a change to their user; want none", got)
	}

	stale = l.redisUsers("m", "restarted", "old on #dd")
	l.ok(switchTo("m", l.ok(l.begin("m", 3, byCommand)).Epoch, 1, 3))
	l.refused(raftfsm.StaleGeneration, stale)
	l.refused(raftfsm.InvalidArgument, l.redisUsers("m", "restarted", "old on #dd"))
}

func TestRedisUsersAreLimited(t *testing.T) {
	l := groupWithRedisUsers(t)
	l.refused(raftfsm.TooMany, l.redisUsers("m", "first", "large "+strings.Repeat("x", raftfsm.MaxRedisUsersBytes)))
	var many []string
	for i := range raftfsm.MaxRedisUsers - 1 {
		many = append(many, fmt.Sprintf("u%05d off", i))
	}
	l.refused(raftfsm.TooMany, l.redisUsers("m", "first", many...))
	l.ok(l.redisUsers("m", "first", many[1:]...))
}

// Users that are older than the master's must never be written to it.
func TestRedisUsersAreDroppedWithTheOptionAndByARestore(t *testing.T) {
	l := groupWithRedisUsers(t)
	restore, err := (&raftfsm.Backup{State: l.state}).Restore("restored", true)
	if err != nil {
		t.Fatal(err)
	}
	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_Restore{Restore: restore}})
	if m := l.master("m"); m.RedisUsers != nil || !m.Options.ReplicateUsers {
		t.Errorf("after a restore: got the users %v; want none, and the option", m.RedisUsers)
	}
	l = groupWithRedisUsers(t)
	l.ok(set("m", "replicate-users", "no"))
	if got := l.master("m").RedisUsers; got != nil {
		t.Errorf("without the option: got the users %v; want none", got)
	}
}

func TestHistoryOfARedisUserEndsWithItsDeletion(t *testing.T) {
	l := groupWithRedisUsers(t)
	l.ok(reinstatedUser("m", 3))
	l.ok(reinstatedUser("m", 3))
	l.ok(l.changedCommands("m", "first"))
	l.ok(l.newUserSource("m", "second"))
	if u := l.master("m").RedisUsers; len(u.Reinstated) != 1 || len(u.Commands.Changed) != 1 {
		t.Errorf("got %+v; want one reinstated and one changed user", u)
	}
	l.ok(l.redisUsers("m", "second", "app", "web"))
	if u := l.master("m").RedisUsers; u.Reinstated != nil || u.Commands.Changed != nil {
		t.Errorf("got %+v; want no history", u)
	}
}
