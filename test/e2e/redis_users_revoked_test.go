package e2e

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestRedisUsersStayRevoked has a group for each way in which the replication of users could do harm.
func TestRedisUsersStayRevoked(t *testing.T) {
	tier.Extended(t)
	l, parallel := newLab(t), parallelLimiter(6)
	for name, test := range map[string]func(*usersGroup){
		"promoted": deletionAfterPromotionIsKept, "replica": deletionOnReplicaIsReported,
		"file": deletionFromFileIsReported, "default": returnOfDefaultPasswordIsReported,
		"unreadable": unreadableUsersAreWithheld, "diff": diffShowsPlainRules,
		"existing": existingUnreadableUserIsReported,
	} {
		t.Run(name, func(t *testing.T) {
			parallel(t)
			test(l.in(t).newUsersGroup(name))
		})
	}
}

// deletionAfterPromotionIsKept delays the first round on the new master by denying ACL LIST.
func deletionAfterPromotionIsKept(s *usersGroup) {
	s.replicateUsers().waitRound(s.Servers...)
	replicas := s.others(s.master)
	for _, v := range replicas {
		s.acl(v, "SETUSER default -acl|list")
	}
	s.must(s.master.Kill())
	s.master = s.waitNewMaster(s.master)
	s.acl(s.master, "DELUSER app")
	for _, v := range replicas {
		s.acl(v, "SETUSER default +@all")
	}
	s.waitEvent(raftfsm.EventRedisUsers, "deleted app")
	s.waitLogin("app", "first", false, replicas...)
}

func deletionOnReplicaIsReported(s *usersGroup) {
	s.replicateUsers().waitRound(s.Servers...)
	if events := s.events(s.Name); strings.Contains(formatEvents(events), raftfsm.EventRedisUsersReinstated) {
		s.t.Errorf("a new user is reported as put back:%s", formatEvents(events))
	}
	s.acl(s.replica, "DELUSER app")
	s.waitWarning("users_reinstated", fmt.Sprintf("-p %d --askpass ACL DELUSER app", s.master.Port()))
	s.acl(s.master, "DELUSER app")
	s.waitLogin("app", "first", false, s.Servers...)
}

// restartWithUsers restarts a server with an aclfile that has the default user and the given lines.
func (s *usersGroup) restartWithUsers(v *server, lines string) {
	s.t.Helper()
	file := s.aclFile(v)
	s.must(v.Stop())
	s.must(os.WriteFile(file, []byte("user default on >"+s.Password+" ~* &* +@all\n"+lines), 0o600))
	s.must(v.Start(s.t.Context()))
}

func deletionFromFileIsReported(s *usersGroup) {
	s.replicateUsers()
	for _, v := range []*server{s.replica, s.master} {
		s.restartWithUsers(v, "")
		s.waitWarning("users_reinstated", "Redis user app was put back on "+v.At)
		s.waitLogin("app", "first", true, s.Servers...)
	}
	s.waitEvent(raftfsm.EventRedisUsersReinstated, "app")
}

func returnOfDefaultPasswordIsReported(s *usersGroup) {
	s.replicateUsers().acl(s.master, "SETUSER default >leaked")
	s.waitLogin("default", "leaked", true, s.Servers...)
	s.restartWithUsers(s.replica, "")
	s.waitWarning("users_reinstated", "Redis user default was put back on "+s.replica.At)
}

func unreadableUsersAreWithheld(s *usersGroup) {
	s.replicateUsers()
	unreadable := map[string]string{"o'brien": "+get", "paren": "(~f(x) +get)", "quote": `("~o'brien:*" +get)`}
	for name, rule := range unreadable {
		s.must(s.master.Client.Do(s.t.Context(), "ACL", "SETUSER", name, "on", ">secret", rule).Err())
		s.waitWarning("users_withheld", "user "+name)
	}
	s.waitRound(s.Servers...)
	for name := range unreadable {
		s.waitLogin(name, "secret", false, s.others(s.master)...)
	}
	s.start("switchover", s.Name).expectExit(exit.Refused, "users could not be replicated")
	for _, v := range s.Servers {
		s.must(v.Restart(s.t.Context()))
	}
}

func existingUnreadableUserIsReported(s *usersGroup) {
	s.acl(s.master, "SETUSER o'brien on")
	s.start("set", s.Name, "replicate-users=yes", "--yes").expectExit(exit.Refused, "o'brien would be withheld")
	for _, v := range s.Servers {
		s.acl(v, "SETUSER o'brien on")
	}
	s.replicateUsers().waitWarning("users_unreadable", "user o'brien")
	s.acl(s.master, "DELUSER o'brien")
	s.waitFindingGone("users_unreadable")
}

func diffShowsPlainRules(s *usersGroup) {
	s.acl(s.master, "SETUSER app on +get +set")
	s.acl(s.replica, "SETUSER app on +get")
	s.start("diff", s.Name).expectExit(exit.CheckFailed, "-@all +get +set")
}

// TestRedisUsersInAnUpgrade upgrades a replica and promotes it. Redis 7.0 lists these categories in expanded form.
func TestRedisUsersInAnUpgrade(t *testing.T) {
	const categories = "+@read +@write -@dangerous"
	newer := newerServer(t)
	s := newLab(t).newUsersGroup("m")
	for _, v := range s.Servers {
		users := fmt.Sprintf("user default on >%s ~* &* +@all\nuser app on >first ~* %s\nuser web on ~* %[2]s\n",
			s.Password, categories)
		s.must(os.WriteFile(s.aclFile(v), []byte(users), 0o600))
		s.acl(v, "LOAD")
	}
	s.start("set", s.Name, "replicate-users=yes", "--yes").expectExit(exit.OK)
	s.waitEvent(raftfsm.EventRedisUsers, "added app, default, web")
	upgrade := func(v *server) {
		v.SetProgram(newer)
		s.must(v.Stop())
		s.must(v.Start(t.Context()))
	}
	waitRules := func(v *server, rules string) {
		s.eventually(v.Name()+" lists "+rules, waitLimit, func(ctx context.Context) error {
			lines, err := v.Client.Do(ctx, "ACL", "LIST").StringSlice()
			listed := strings.NewReplacer(" resetchannels", "", " alldbs", "").Replace(strings.Join(lines, "\n"))
			if !strings.Contains(listed, rules) {
				return fmt.Errorf("got %q, %w", lines, err)
			}
			return nil
		})
	}
	upgrade(s.replica)
	s.waitWarning("users_commands_kept", "user app")
	s.acl(s.master, "SETUSER app resetpass >second resetkeys ~app:*")
	s.acl(s.master, "SETUSER web -@all +ping")
	s.waitLogin("app", "first", false, s.Servers...)
	waitRules(s.replica, "~app:* -@all "+categories)
	waitRules(s.replica, "-@all +ping")

	s.waitSettled(s.master)
	s.start("switchover", s.Name, "--to", s.replica.At).expectExit(exit.OK)
	s.waitWarning("users_reinstated", "Redis user app was put back on "+s.replica.At)
	upgrade(s.master)
	waitRules(s.master, "~app:* -@all "+categories)
	waitRules(s.replica, "~app:* -@all "+categories)
}
