package e2e

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// propagationLimit is how long a change to a user may take to reach every instance.
const propagationLimit = 5 * time.Second

// usersGroup is a master with two replicas, each with its own aclfile. The default user has a password.
type usersGroup struct {
	*group
	master, replica *server
}

// newUsersGroup starts a group without the option replicate-users. programs are the servers to run, by
// position; the default is the usual one.
func (l *testLab) newUsersGroup(name string, programs ...string) *usersGroup {
	l.t.Helper()
	s := l.emptyGroup(name)
	s.Password = "admin-secret"
	for i := range 3 {
		// The servers outlive a subtest, and may save their users while its temporary directory is removed.
		dir, err := os.MkdirTemp(l.stage.Dir(), "acl")
		l.must(err)
		file := filepath.Join(dir, "users.acl")
		l.must(os.WriteFile(file, []byte("user default on >"+s.Password+" ~* &* +@all\n"), 0o600))
		o := redisOptions(fmt.Sprint(name, "-", i), "", "aclfile "+file, "masterauth "+s.Password, "save 3600 1")
		if i > 0 {
			o.ReplicaOf = s.Servers[0].At
		}
		if i < len(programs) {
			o.Binary = programs[i]
		}
		s.add(o)
	}
	s.replicateFirstWrite(s.Servers[0])
	s.monitor(l.Nodes[0], groupOptions{downAfter: 5 * time.Second})
	s.waitSettled(s.Servers[0])
	return &usersGroup{s, s.Servers[0], s.Servers[1]}
}

// replicateUsers turns the option on, and waits until the user app has reached every instance.
func (s *usersGroup) replicateUsers() *usersGroup {
	s.t.Helper()
	s.acl(s.master, "SETUSER app on >first ~app:* &news +@read +set (~other:* +del)")
	s.start("set", s.Name, "replicate-users=yes", "--yes").expectExit(exit.OK)
	s.waitLogin("app", "first", true, s.Servers...)
	return s
}

// acl runs ACL on a server, with arguments that are separated by spaces.
func (s *group) acl(v *server, arguments string) {
	s.t.Helper()
	command := []any{"ACL"}
	for word := range strings.FieldsSeq(arguments) {
		command = append(command, word)
	}
	s.must(v.Client.Do(s.t.Context(), command...).Err())
}

// checkLogin returns an error unless the server accepts or rejects the password, as wanted.
func (s *group) checkLogin(ctx context.Context, v *server, user, password string, want bool) error {
	// The connection is not reused, because Redis closes it if the user is deleted.
	o := lab.Plain(v.At)
	o.Password = s.Password
	c := redis.NewClient(o)
	defer func() { _ = c.Close() }()
	err := c.Do(ctx, "AUTH", user, password).Err()
	if (err == nil) != want || err != nil && !strings.HasPrefix(err.Error(), "WRONGPASS") {
		return fmt.Errorf("%s: AUTH %s %s returned %w; want accepted = %v", v.Name(), user, password, err, want)
	}
	return nil
}

func (s *group) waitLogin(user, password string, want bool, servers ...*server) {
	s.t.Helper()
	s.eventually("the change to "+user+" has arrived", propagationLimit, func(ctx context.Context) error {
		for _, v := range servers {
			if err := s.checkLogin(ctx, v, user, password, want); err != nil {
				return err
			}
		}
		return nil
	})
}

// waitRound waits until the leader has propagated a new change to the given servers. Whatever it does
// about earlier changes is then done too.
func (s *usersGroup) waitRound(servers ...*server) {
	s.t.Helper()
	for range 2 { // The first change may arrive in the same round as an earlier one.
		password := fmt.Sprint(time.Now().UnixNano())
		s.eventually("a new change has arrived", waitLimit, func(ctx context.Context) (err error) {
			// A master that has just been promoted may still receive the committed users.
			s.acl(s.master, "SETUSER marker reset on >"+password)
			for _, v := range servers {
				err = cmp.Or(err, s.checkLogin(ctx, v, "marker", password, true))
			}
			return err
		})
	}
}

func (s *usersGroup) aclFile(v *server) string {
	s.t.Helper()
	setting, err := v.Client.ConfigGet(s.t.Context(), "aclfile").Result()
	s.must(err)
	return setting["aclfile"]
}

func (s *usersGroup) waitSaved(v *server, password string) {
	s.t.Helper()
	s.eventually(v.Name()+" has saved its users", waitLimit, func(context.Context) error {
		if text, err := os.ReadFile(s.aclFile(v)); !strings.Contains(string(text), redisacl.HashRule(password)) {
			return fmt.Errorf("its file is %q, %w", text, err)
		}
		return nil
	})
}

func (s *usersGroup) waitEvent(kind, detail string) {
	s.t.Helper()
	s.eventually("the event "+kind+" is committed", waitLimit, func(context.Context) error {
		events := s.events(s.Name)
		for _, e := range events {
			if e.GetKind() == kind && e.GetDetail() == detail {
				return nil
			}
		}
		return fmt.Errorf("the events are:%s", formatEvents(events))
	})
}

// waitWarning waits until a follower reports a finding of any severity that contains the text.
func (s *group) waitWarning(code, text string) {
	s.t.Helper()
	s.eventually("the finding "+code+" is reported", waitLimit, func(ctx context.Context) error {
		v, err := s.verdict(ctx, s.follower())
		for _, f := range v.GetFindings() {
			if f.GetCode() == code && strings.Contains(f.GetText(), text) {
				return nil
			}
		}
		return fmt.Errorf("got %v, %w", v, err)
	})
}

// TestRedisUsersFollowTheMaster adds, changes and deletes users, and then crashes the master.
func TestRedisUsersFollowTheMaster(t *testing.T) {
	s := newLab(t).newUsersGroup("m").replicateUsers()
	s.acl(s.master, "SETUSER app >second <first")
	s.acl(s.master, "SETUSER former on >revoked")
	s.waitLogin("app", "first", false, s.Servers...)
	s.waitLogin("former", "revoked", true, s.Servers...)
	s.acl(s.master, "DELUSER former")
	s.waitLogin("former", "revoked", false, s.Servers...)
	s.waitEvent(raftfsm.EventRedisUsers, "deleted former")
	for _, v := range s.Servers {
		s.waitSaved(v, "second")
	}
	s.start("diff", s.Name).expectExit(exit.OK)

	s.must(s.master.Kill())
	old := s.master
	s.master = s.waitNewMaster(old)
	s.waitLogin("app", "second", true, s.master)
	s.must(old.Restart(t.Context()))
	s.waitHealthy(s.master)
	s.waitRound(s.Servers...)

	bundle := filepath.Join(t.TempDir(), "bundle.tar.gz")
	s.start("debug", "bundle", bundle).expectExit(exit.OK)
	shown := s.startProgram("tar", "-xzOf", bundle).expectExit(0, raftfsm.EventRedisUsers).stdout.String()
	for _, n := range s.Nodes {
		shown += n.Log(1 << 24)
	}
	for _, password := range []string{"first", "second", "revoked", s.Password} {
		if strings.Contains(shown, redisacl.HashRule(password)[1:17]) {
			t.Errorf("the bug report or a log has the hash of the password %s", password)
		}
	}
}

// TestRedisUsersInEachSituation has a group for each situation that the guide describes. If E2E_NEWER is
// set, one replica of each group runs that server.
func TestRedisUsersInEachSituation(t *testing.T) {
	tier.Extended(t)
	l, parallel := newLab(t), parallelLimiter(6)
	for name, test := range map[string]func(*usersGroup){
		"confirm": enablingAsksFirst, "permissions": enablingNeedsPermissions, "outdated": outdatedFilesAreReplaced,
		"switchover": switchoverCarriesTheLatestUsers, "dangerous": dangerousChangesAreWithheld,
		"unsaved": failedSaveIsReported, "reverted": replicaChangesAreReverted, "paused": pauseDelaysChanges,
		"idle": idleGroupIsNotWritten, "frozen": frozenReplicaDelaysNoOther,
	} {
		t.Run(name, func(t *testing.T) {
			parallel(t)
			test(l.in(t).newUsersGroup(name, "", os.Getenv("E2E_NEWER")))
		})
	}
}

func enablingAsksFirst(s *usersGroup) {
	s.acl(s.master, "SETUSER app on >first")
	s.acl(s.replica, "SETUSER local on >secret")
	set := []string{"set", s.Name, "replicate-users=yes"}
	s.start(set...).expectExit(exit.Usage, s.replica.At+" will gain 1 user (app), and lose 1 user (local)", "--yes")
	s.runOnTerminal("n\n", set...).expectExit(exit.Failed, "not confirmed")
	err := s.client(s.Nodes[0].Addr(), "").Do(s.t.Context(), "SENTINEL", "SET", s.Name, "replicate-users", "yes").Err()
	if err == nil || !strings.Contains(err.Error(), "lose 1 user (local)") {
		s.t.Errorf("SENTINEL SET returned %v; want a refusal that names the user", err)
	}
	if s.masterAtLeader().GetOptions().GetReplicateUsers() {
		s.t.Fatal("the option is on")
	}
	s.runOnTerminal("y\n", set...).expectExit(exit.OK)
	s.waitLogin("local", "secret", false, s.replica)
	s.waitLogin("app", "first", true, s.Servers...)
}

func enablingNeedsPermissions(s *usersGroup) {
	for _, v := range s.Servers {
		s.acl(
			v,
			"SETUSER sentineld on >node-secret &* +ping +info +replicaof +multi +exec +config|rewrite +client|setname",
		)
	}
	s.start("set", s.Name, "auth-user=sentineld", "auth-pass=node-secret").expectExit(exit.OK)
	r := s.start("set", s.Name, "replicate-users=yes", "--yes").
		expectExit(exit.Refused, "ACL SETUSER sentineld +acl|list")
	_, grant, _ := strings.Cut(r.stderr.String(), "`ACL ")
	grant, _, _ = strings.Cut(grant, "`")
	for _, v := range s.Servers {
		s.acl(v, grant)
	}
	s.replicateUsers()
	s.waitSaved(s.replica, "first")

	s.acl(s.master, "SETUSER sentineld -client|list")
	s.waitFinding("users_withheld", "user sentineld", "+client|list")
	s.acl(s.master, "SETUSER sentineld +client|list")
	s.acl(s.replica, "SETUSER sentineld -acl|list")
	s.waitFinding("users_inaccessible", s.replica.At, "NOPERM")
}

// outdatedFilesAreReplaced restarts a replica and then the master with a file that has a deleted user.
func outdatedFilesAreReplaced(s *usersGroup) {
	s.replicateUsers().waitSaved(s.master, "first")
	outdated, err := os.ReadFile(s.aclFile(s.master))
	s.must(err)
	s.acl(s.master, "DELUSER app")
	s.acl(s.master, "SETUSER later on >second")
	s.waitLogin("later", "second", true, s.Servers...)
	for _, v := range []*server{s.replica, s.master} {
		file := s.aclFile(v)
		s.must(v.Stop())
		s.must(os.WriteFile(file, outdated, 0o600))
		s.must(v.Start(s.t.Context()))
		s.waitLogin("later", "second", true, v)
		s.waitLogin("app", "first", false, s.Servers...)
		s.waitSaved(v, "second")
	}
	if events := formatEvents(s.events(s.Name)); strings.Contains(events, "deleted later") {
		s.t.Errorf("an outdated file was taken as a change:%s", events)
	}
}

// switchoverCarriesTheLatestUsers leaves the leader no time to poll. The second switchover is during a pause.
func switchoverCarriesTheLatestUsers(s *usersGroup) {
	s.replicateUsers()
	for i, to := range []*server{s.replica, s.master} {
		password := fmt.Sprint("password-", i)
		s.acl(s.master, "SETUSER app resetpass >"+password)
		s.start("switchover", s.Name, "--to", to.At).expectExit(exit.OK)
		s.must(s.checkLogin(s.t.Context(), to, "app", password, true))
		s.master = to
		if i == 0 {
			s.waitSettled(to)
			s.waitRound(s.Servers...)
			s.start("pause", s.Name).expectExit(exit.OK)
		}
	}
}

func dangerousChangesAreWithheld(s *usersGroup) {
	s.replicateUsers()
	s.acl(s.master, "SETUSER replication on >replication-secret +psync +replconf +ping")
	s.waitLogin("replication", "replication-secret", true, s.Servers...)
	s.configure(s.replica, "masteruser", "replication", "masterauth", "replication-secret")

	s.acl(s.master, "SETUSER replication -replconf")
	s.waitFinding("users_withheld", "user replication", s.replica.At+" could not replicate")
	s.start("switchover", s.Name).expectExit(exit.Refused, "users could not be replicated")
	s.acl(s.master, "SETUSER replication +replconf")
	s.waitFindingGone("users_withheld")

	s.acl(s.master, "SETUSER default nopass")
	s.waitFindingShown("users_withheld", "user default", "without a password")
	s.waitRound(s.Servers...)
	s.waitLogin(redisacl.DefaultUser, "any", false, s.others(s.master)...)
	if text, err := os.ReadFile(s.aclFile(s.master)); err != nil || strings.Contains(string(text), "nopass") {
		s.t.Errorf("the master has saved the open default user: %s, %v", text, err)
	}

	// The test's own connection stays authenticated.
	conn := s.master.Client.Conn()
	s.must(conn.Do(s.t.Context(), "ACL", "SETUSER", "default", ">unknown-to-the-nodes").Err())
	s.waitFinding("users_withheld", "the nodes could not authenticate")
	s.waitLogin(redisacl.DefaultUser, s.Password, true, s.others(s.master)...)
	s.must(conn.Do(s.t.Context(), "ACL", "SETUSER", "default", "resetpass", ">"+s.Password).Err())
	s.waitFindingGone("users_withheld")
}

func failedSaveIsReported(s *usersGroup) {
	s.replicateUsers().waitSaved(s.replica, "first")
	dir := filepath.Dir(s.aclFile(s.replica))
	s.must(os.RemoveAll(dir))
	s.acl(s.master, "SETUSER app >second")
	s.waitLogin("app", "second", true, s.Servers...)
	s.waitWarning("users_not_saved", s.replica.At)
	s.waitSaved(s.Servers[2], "second")
	s.must(os.Mkdir(dir, 0o700))
	s.waitSaved(s.replica, "second")
	s.waitFindingGone("users_not_saved")
}

func replicaChangesAreReverted(s *usersGroup) {
	s.replicateUsers().waitRound(s.Servers...)
	s.acl(s.replica, "SETUSER app >local")
	s.waitEvent(raftfsm.EventRedisUsersReverted, "app")
	s.acl(s.replica, "SETUSER extra on >local")
	s.waitEvent(raftfsm.EventRedisUsersReverted, "extra")
	s.waitLogin("app", "local", false, s.Servers...)
	s.waitLogin("extra", "local", false, s.Servers...)
}

func pauseDelaysChanges(s *usersGroup) {
	s.replicateUsers()
	other := s.Servers[2]
	s.start("maintenance", "start", s.replica.At).expectExit(exit.OK)
	s.acl(s.master, "SETUSER app >second")
	s.waitRound(other)
	s.must(s.checkLogin(s.t.Context(), s.replica, "app", "second", false))
	s.start("maintenance", "end", s.replica.At).expectExit(exit.OK)
	s.waitLogin("app", "second", true, s.replica)

	s.start("pause", s.Name).expectExit(exit.OK)
	for _, name := range []string{"paused", "later"} { // The round with the first user ends before the next begins.
		s.acl(s.master, "SETUSER "+name+" on >third")
		s.waitEvent(raftfsm.EventRedisUsers, "added "+name)
	}
	s.must(s.checkLogin(s.t.Context(), other, "paused", "third", false))
	s.start("resume", s.Name).expectExit(exit.OK)
	s.waitLogin("paused", "third", true, s.Servers...)
}

// idleGroupIsNotWritten counts the commands of several rounds without a change.
func idleGroupIsNotWritten(s *usersGroup) {
	s.replicateUsers().waitRound(s.Servers...)
	waitRounds := func() {
		for _, v := range s.Servers {
			s.must(v.Client.ConfigResetStat(s.t.Context()).Err())
		}
		s.eventually("the users have been read three times", waitLimit, func(ctx context.Context) error {
			stats, err := s.replica.Info(ctx, "commandstats", "cmdstat_acl|list")
			var calls int
			if _, _ = fmt.Sscanf(stats, "calls=%d", &calls); calls < 3 {
				return fmt.Errorf("got %q, %w", stats, err)
			}
			return nil
		})
	}
	waitRounds()
	revision := s.masterAtLeader().GetRevision()
	waitRounds()
	for _, v := range s.Servers {
		stats, err := v.Client.Info(s.t.Context(), "commandstats").Result()
		if err != nil || containsAny(stats, "acl|setuser", "acl|deluser", "acl|save", "config|rewrite") {
			s.t.Errorf("%s was written to: %s, %v", v.Name(), stats, err)
		}
	}
	if got := s.masterAtLeader().GetRevision(); got != revision {
		s.t.Errorf("the revision went from %d to %d:%s", revision, got, formatEvents(s.events(s.Name)))
	}
}

// TestRedisUsersInExcessOfTheLimitAreReported runs alone, because listing the new users takes so much CPU time
// that Redis 7.0 can be unresponsive for over a second on a busy machine.
func TestRedisUsersInExcessOfTheLimitAreReported(t *testing.T) {
	tier.Extended(t)
	runAlone(t)
	s := newLab(t).newUsersGroup("m", "", os.Getenv("E2E_NEWER")).replicateUsers()
	const batch = 500 // Redis 7.0 stops responding while it lists thousands of new users.
	for i := range raftfsm.MaxRedisUsers {
		name := fmt.Sprintf("user%04d", i)
		s.acl(s.master, "SETUSER "+name+" on >secret ~* +@read")
		if i%batch == 0 {
			s.waitLogin(name, "secret", true, s.Servers...)
		}
	}
	s.waitFinding("users_too_many", "5002 users")
	s.acl(s.master, "DELUSER app user0000") // A revocation is propagated in spite of the limit.
	s.waitLogin("app", "first", false, s.Servers...)
	s.waitFindingGone("users_too_many")
	s.waitLogin("user4999", "secret", true, s.Servers...)
}

func frozenReplicaDelaysNoOther(s *usersGroup) {
	s.replicateUsers()
	s.must(s.replica.Freeze())
	s.acl(s.master, "DELUSER app")
	s.waitLogin("app", "first", false, s.Servers[2])
	s.must(s.replica.Thaw())
	s.waitLogin("app", "first", false, s.replica)
}

// TestRedisUsersReturnWithoutAnACLFile restarts a replica that has saved no user.
func TestRedisUsersReturnWithoutAnACLFile(t *testing.T) {
	tier.Extended(t)
	g := newLab(t).newGroup("m", groupOptions{password: "admin-secret"})
	s := (&usersGroup{g, g.Servers[0], g.Servers[1]}).replicateUsers()
	s.must(s.replica.Restart(t.Context()))
	s.waitLogin("app", "first", true, s.replica)
	if text, err := os.ReadFile(
		filepath.Join(s.replica.Dir(), "redis.conf"),
	); err != nil ||
		strings.Contains(string(text), "user app") {
		t.Errorf("the configuration file was rewritten: %s, %v", text, err)
	}
}

// TestRedisUsersSurviveALeaderChange revokes a user while the cluster has no leader.
func TestRedisUsersSurviveALeaderChange(t *testing.T) {
	tier.Extended(t)
	s := newLab(t).newUsersGroup("m").replicateUsers()
	leader, follower := s.leader(), s.follower()
	s.must(leader.Kill())
	s.must(follower.Kill())
	s.acl(s.master, "DELUSER app")
	s.must(follower.Restart(t.Context()))
	s.leader()
	s.waitLogin("app", "first", false, s.Servers...)
}

// TestRedisUsersInMixedGroup has one instance with a newer release, which becomes the master.
func TestRedisUsersInMixedGroup(t *testing.T) {
	newer := newerServer(t)
	s := newLab(t).newUsersGroup("m", "", newer).replicateUsers()
	idleGroupIsNotWritten(s)
	s.start("switchover", s.Name, "--to", s.replica.At).expectExit(exit.OK)
	older := s.others(s.replica)
	s.master, s.replica = s.replica, s.master
	s.waitSettled(s.master)
	idleGroupIsNotWritten(s)

	// The older release does not know the command, but must still revoke the password.
	s.acl(s.master, "SETUSER app +hexpire resetpass >second")
	s.waitFinding("users_rejected", "user app", "hexpire")
	s.waitLogin("app", "first", false, older...)
	s.waitRound(s.Servers...)
	s.acl(s.master, "SETUSER app reset on >third")
	s.waitLogin("app", "third", true, older...)
	s.waitFindingGone("users_rejected")
}
