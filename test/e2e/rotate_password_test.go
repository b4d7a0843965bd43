package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/test/tier"
	"github.com/raftsentinel/raftsentinel/test/writer"
)

const (
	// The old password is also that of a [usersGroup].
	oldSecret, newSecret = "admin-secret", "the-new-secret"
	// appSecret is the first password of the user app.
	appSecret = "app-secret"
)

// rotation runs rotate-password for one user of a group. The operator is the default user, and always
// passes the password with which the group started.
type rotation struct {
	*group
	account string
}

// rotationGroup has a password for the default user, and no aclfile.
var rotationGroup = groupOptions{password: oldSecret, downAfter: 5 * time.Second}

func (r rotation) args(more ...string) []string {
	return append([]string{
		"rotate-password", r.Name, "--redis-account", r.account,
		"--redis-password-file", r.tempFile("operator", []byte(oldSecret)),
		"--new-password-file", r.tempFile("new", []byte(newSecret+"\n")),
	}, more...)
}

// begin runs the first step, and checks its exit code and output.
func (r rotation) begin(status int, words ...string) *runningCommand {
	r.t.Helper()
	return r.checkNoSecrets(r.start(r.args()...).expectExit(status, words...))
}

// finish runs the second step, and checks its exit code and output.
func (r rotation) finish(status int, words ...string) *runningCommand {
	r.t.Helper()
	return r.checkNoSecrets(r.start(r.args("--finish", "--yes")...).expectExit(status, words...))
}

func (r rotation) checkNoSecrets(c *runningCommand) *runningCommand {
	r.t.Helper()
	printed := c.stdout.String() + c.stderr.String()
	for _, secret := range []string{oldSecret, newSecret, appSecret} {
		if containsAny(printed, secret, redisacl.HashRule(secret)[1:17]) {
			r.t.Errorf("the output reveals %q or its hash:\n%s", secret, printed)
		}
	}
	return c
}

// checkAccepted checks on a new connection to every server whether it accepts a password of the user.
func (r rotation) checkAccepted(password string, want bool) {
	r.t.Helper()
	for _, v := range r.Servers {
		err := r.client(v.At, "").Do(r.t.Context(), "AUTH", r.account, password).Err()
		if (err == nil) != want || err != nil && !redis.HasErrorPrefix(err, "WRONGPASS") {
			r.t.Fatalf("%s: AUTH %s %q returned %v; want accepted = %v", v.Name(), r.account, password, err, want)
		}
	}
}

// useNewPassword makes the test's own clients use the new password of the default user.
func (r rotation) useNewPassword() {
	r.Password = newSecret
	for _, v := range r.Servers {
		v.Client = r.client(v.At, newSecret)
	}
}

// whileWriting runs a step while a client authenticates again for each write, and checks that no write fails.
func (r rotation) whileWriting(addr, password string, step func()) {
	r.t.Helper()
	c := r.stage.Connect(
		&redis.Options{Addr: addr, Password: password, MaxRetries: -1, ConnMaxLifetime: time.Millisecond},
	)
	w := r.startWriter(writer.Options{Prefix: "rotation", Workers: 2, Interval: time.Millisecond}, writer.To(c))
	r.eventually("writes begin", waitLimit, w.Progress(10))
	step()
	r.eventually("writes continue", waitLimit, w.Progress(10))
	w.Stop()
	(&app{Writer: w, group: r.group}).checkNoFailures()
}

// rotateAcrossFailover rotates the password of the default user, and crashes the master between the steps.
func (r rotation) rotateAcrossFailover() {
	old := r.Servers[0]
	r.whileWriting(old.At, oldSecret, func() {
		r.begin(exit.OK, "has reconnected with the new password", "set the nodes' auth-pass")
	})
	r.checkAccepted(oldSecret, true)
	r.useNewPassword()
	r.waitSettled(old)

	r.must(old.Kill())
	master := r.waitNewMaster(old)
	r.finish(exit.Refused, old.At+" is unreachable", "no password was changed")
	r.must(old.Restart(r.t.Context()))
	r.waitSettled(master)
	r.checkAccepted(oldSecret, true)

	r.whileWriting(master.At, newSecret, func() {
		r.finish(exit.OK, "removed the old password")
		r.finish(exit.OK, "no instance of "+r.Name+" has the old password")
	})
	r.checkAccepted(oldSecret, false)
	for _, v := range r.Servers {
		conf, err := os.ReadFile(filepath.Join(v.Dir(), "redis.conf"))
		if err != nil || containsAny(string(conf), oldSecret, redisacl.HashRule(oldSecret)) {
			r.t.Errorf("the file of %s has the old password: %v\n%s", v.Name(), err, conf)
		}
	}
	r.must(old.Restart(r.t.Context()))
	r.waitSettled(master)
	r.checkAccepted(oldSecret, false)
	r.start("switchover", r.Name).expectExit(exit.OK)
}

// TestRotatePasswordWithFailoverBetweenTheSteps starts with a master that has no masterauth.
func TestRotatePasswordWithFailoverBetweenTheSteps(t *testing.T) {
	tier.Extended(t)
	s := newLab(t).newGroup("m", rotationGroup)
	s.configure(s.Servers[0], "masterauth", "")
	rotation{s, redisacl.DefaultUser}.rotateAcrossFailover()
}

// TestRedisUsersWithPasswordRotation needs Redis 7.0 or later.
func TestRedisUsersWithPasswordRotation(t *testing.T) {
	tier.Extended(t)
	s := newLab(t).newUsersGroup("m").replicateUsers()
	r := rotation{s.group, redisacl.DefaultUser}
	s.start("pause", s.Name).expectExit(exit.OK)
	r.begin(exit.Refused, "sentinelctl resume m")
	s.start("resume", s.Name).expectExit(exit.OK)
	s.start("maintenance", "start", s.replica.At).expectExit(exit.OK)
	r.begin(exit.Refused, "sentinelctl maintenance end "+s.replica.At)
	s.start("maintenance", "end", s.replica.At).expectExit(exit.OK)
	s.acl(s.master, "SETUSER default -psync")
	s.waitFinding("users_withheld", "user default")
	r.begin(exit.Refused, "could not replicate")
	s.acl(s.master, "SETUSER default +@all")
	s.waitFindingGone("users_withheld")
	r.checkAccepted(newSecret, false)
	r.rotateAcrossFailover()
}

// TestRotatePasswordInMixedGroup has one instance with a newer release.
func TestRotatePasswordInMixedGroup(t *testing.T) {
	newer := newerServer(t)
	s := newLab(t).newUsersGroup("m", "", "", newer).replicateUsers()
	r := rotation{s.group, redisacl.DefaultUser}
	r.whileWriting(s.master.At, oldSecret, func() { r.begin(exit.OK) })
	r.useNewPassword()
	s.start("switchover", s.Name, "--to", s.Servers[2].At).expectExit(exit.OK)
	r.whileWriting(s.Servers[2].At, newSecret, func() { r.finish(exit.OK) })
	r.checkAccepted(oldSecret, false)
	r.checkAccepted(newSecret, true)
}

// TestRotatePasswordKeepsLinksThatWritesNeed writes through a proxy, in strict synchronous mode with a fence.
func TestRotatePasswordKeepsLinksThatWritesNeed(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("m", rotationGroup)
	r, master, proxy := rotation{s, redisacl.DefaultUser}, s.Servers[0], l.newProxyClient()
	l.reloadWith(l.Nodes[0], "proxy m "+proxy.port())
	s.start("set", s.Name, "sync-replication=strict", "fence=on").expectExit(exit.OK)
	s.waitMembers(s.Servers[1:]...)
	s.waitMinReplicas(master, "2 4")
	through := l.client(proxy.Options().Addr, oldSecret)
	l.eventually("the proxy serves writes", waitLimit, func(ctx context.Context) error {
		return through.Set(ctx, "key", "value", 0).Err()
	})
	r.whileWriting(through.Options().Addr, oldSecret, func() {
		r.begin(exit.OK, "the master accepts the new password", "did not reconnect a replica")
	})
	r.whileWriting(through.Options().Addr, newSecret, func() { r.finish(exit.OK) })
	r.checkAccepted(oldSecret, false)
}

// TestRotatePasswordInEachSituation has a group for each situation that the guide describes.
func TestRotatePasswordInEachSituation(t *testing.T) {
	tier.Extended(t)
	l, parallel := newLab(t), parallelLimiter(4)
	for name, test := range map[string]func(rotation){
		"refusals": rotationRefusesUnsuitableUsers, "early": finishNeedsTheFirstStep, "unsaved": finishNeedsSavedPasswords,
		"further": rotationKeepsFurtherPasswords, "application": rotationOfAnApplicationUser,
		"switchover": rotationSurvivesASwitchover, "paused": rotationIncludesPausedInstances,
		"stray": strayTextInPasswordsIsReported, "rewrite": rotationAsksBeforeARewrite,
		"chained": finishNamesChainedReplicas,
	} {
		t.Run(name, func(t *testing.T) {
			parallel(t)
			test(rotation{l.in(t).newGroup(name, rotationGroup), redisacl.DefaultUser})
		})
	}
}

func strayTextInPasswordsIsReported(r rotation) {
	for stray, cause := range map[string]string{" \r\n": "a trailing space", "\nlogin: app\n": "more than one line"} {
		file := r.tempFile("stray", []byte(oldSecret+stray))
		r.checkNoSecrets(r.start(r.args("--new-password-file", file)...).expectExit(exit.Usage, cause))
		r.checkNoSecrets(r.start(r.args("--redis-password-file", file)...).expectExit(exit.Forbidden, cause))
		r.start("user", "set", "app", "--new-password-file", file).expectExit(exit.Usage, cause)
		r.start("data", "backup", r.Name, "-", "--redis-password-file", file).expectExit(exit.Forbidden, cause)
	}
}

func rotationAsksBeforeARewrite(r rotation) {
	r.acl(r.Servers[1], "SETUSER app on >"+appSecret)
	r.runOnTerminal("n\n", r.args()...).expectExit(exit.Failed, "there is no aclfile", "not confirmed")
	r.checkAccepted(newSecret, false)
	r.acl(r.Servers[1], "DELUSER app")
	r.runOnTerminal("", r.args()...).expectExit(exit.OK, "world-readable", "ls -l")
}

func finishNamesChainedReplicas(r rotation) {
	r.begin(exit.OK)
	source := r.Servers[2]
	chained := r.emptyGroup("outside").add(redisOptions("outside", source.At, "masterauth "+oldSecret))
	r.eventually("the chained replica is connected", waitLimit, func(ctx context.Context) error {
		return chained.CaughtUp(ctx, source)
	})
	printed := r.finish(exit.OK, chained.At+" replicates from "+source.At).stderr.String()
	if strings.Count(printed, "does not manage") != 1 {
		r.t.Errorf("want only one unmanaged replica in:\n%s", printed)
	}
}

func rotationRefusesUnsuitableUsers(r rotation) {
	r.account = "app"
	r.begin(exit.Refused, "has no Redis user app")
	for _, v := range r.Servers {
		r.acl(v, "SETUSER app on >"+appSecret)
	}
	r.acl(r.Servers[2], "SETUSER app nopass")
	r.begin(exit.Refused, "has no password on "+r.Servers[2].At)
	r.acl(r.Servers[2], "SETUSER app >"+appSecret)
	r.start(r.args("--redis-password-file", r.tempFile("wrong", []byte("wrong")))...).
		expectExit(exit.Forbidden, "Redis administrator")
	r.start(r.args("--new-password-file", os.DevNull)...).expectExit(exit.Usage, "is empty")
	r.start(r.args("--new-password-file=")...).expectExit(exit.Usage, "the new password is required")
	r.runOnTerminal(newSecret+"\ntypo\n", r.args("--new-password-file=")...).expectExit(exit.Usage, "do not match")
	r.checkAccepted(newSecret, false)
}

// finishNeedsTheFirstStep creates the states in which the first step may have been interrupted.
func finishNeedsTheFirstStep(r rotation) {
	for _, v := range r.Servers {
		r.finish(exit.Refused, "does not have the new password", v.At)
		r.acl(v, "SETUSER default "+redisacl.HashRule(newSecret))
	}
	for _, v := range r.Servers {
		r.finish(exit.Refused, "the masterauth of")
		r.configure(v, "masterauth", newSecret)
	}
	r.finish(exit.Refused, "auth-pass is not the new password")
	r.begin(exit.OK, "docs/guides/config-rewrite.md")
	r.start(r.args("--finish")...).expectExit(exit.Usage, "standalone proxies", "command line", "--yes")
	r.runOnTerminal("n\n", r.args("--finish")...).expectExit(exit.Failed, "not confirmed")
	r.checkAccepted(oldSecret, true)

	r.acl(r.Servers[1], "SETUSER default <"+oldSecret) // An interrupted --finish.
	r.runOnTerminal("y\n", r.args("--finish")...).expectExit(exit.OK)
	r.checkAccepted(oldSecret, false)
}

func finishNeedsSavedPasswords(r rotation) {
	r.begin(exit.OK)
	// Redis cannot replace a directory with its rewritten file.
	conf := filepath.Join(r.Servers[1].Dir(), "redis.conf")
	r.must(os.Rename(conf, conf+".away"))
	r.must(os.Mkdir(conf, 0o700))
	r.begin(exit.Failed, r.Servers[1].At+" rejected CONFIG REWRITE", "run the same command again")
	r.finish(exit.Refused, "could not save", r.Servers[1].At)
	r.checkAccepted(oldSecret, true)
	r.must(os.Remove(conf))
	r.must(os.Rename(conf+".away", conf))
	r.finish(exit.OK)
}

func rotationKeepsFurtherPasswords(r rotation) {
	for _, v := range r.Servers {
		r.acl(v, "SETUSER default >"+appSecret)
	}
	r.begin(exit.OK)
	r.finish(exit.Refused, "--old-password-file")
	for range 2 {
		r.start(r.args("--finish", "--yes", "--old-password-file", r.tempFile("old", []byte(oldSecret)))...).
			expectExit(exit.OK, "still has 1 password", "requirepass on")
	}
	r.useNewPassword()
	r.must(r.Servers[1].Restart(r.t.Context()))
	r.waitSettled(r.Servers[0])
	r.checkAccepted(oldSecret, false)
	r.checkAccepted(appSecret, true)
}

func rotationOfAnApplicationUser(r rotation) {
	r.account = "app"
	for _, v := range r.Servers {
		r.acl(v, "SETUSER app on >"+appSecret)
	}
	r.runOnTerminal(newSecret+"\n"+newSecret+"\ny\n", r.args("--new-password-file=")...).expectExit(exit.OK)
	r.checkAccepted(appSecret, true)
	var got struct {
		Finished          bool     `json:"finished"`
		Instances         []string `json:"instances"`
		UsedByReplication bool     `json:"used_by_replication"`
		UsedByNodes       bool     `json:"used_by_nodes"`
	}
	c := r.checkNoSecrets(r.start(r.args("--finish", "--yes", "-o", "json")...).expectExit(exit.OK))
	r.must(json.Unmarshal(c.stdout.Bytes(), &got))
	if !got.Finished || len(got.Instances) != len(r.Servers) || got.UsedByReplication || got.UsedByNodes {
		r.t.Errorf("got %+v; want a finished rotation of a user that only applications use", got)
	}
	r.must(r.Servers[1].Restart(r.t.Context()))
	r.waitSettled(r.Servers[0])
	r.checkAccepted(appSecret, false)
	r.checkAccepted(newSecret, true)
}

// rotationSurvivesASwitchover stalls each step at a frozen replica, and meanwhile replaces the master.
func rotationSurvivesASwitchover(r rotation) {
	from, to, last := r.Servers[0], r.Servers[1], r.Servers[2]
	isCommand := regexp.MustCompile(` name= .* cmd=acl`).MatchString
	for _, c := range []struct {
		args []string
		want string
	}{
		{r.args(), "has interrupted the rotation"},
		{r.args("--finish", "--yes"), "removed the old password"}, // It stalls before its first change.
	} {
		r.must(last.Freeze())
		step := r.start(c.args...)
		r.eventually("the command has read the master", waitLimit, func(ctx context.Context) error {
			if clients, err := from.Client.ClientList(ctx).Result(); !isCommand(clients) {
				return fmt.Errorf("its clients are %s, %w", clients, err)
			}
			return nil
		})
		switchover := r.start("switchover", r.Name, "--to", to.At)
		r.waitNewMaster(from)
		r.must(last.Thaw())
		switchover.expectExit(exit.OK)
		step.expectExit(exit.OK, c.want)
		r.useNewPassword()
		r.waitSettled(to)
		from, to = to, from
	}
	r.checkAccepted(oldSecret, false)
}

func rotationIncludesPausedInstances(r rotation) {
	r.start("maintenance", "start", r.Servers[1].At).expectExit(exit.OK)
	r.begin(exit.OK, r.Servers[2].At+" has reconnected")
	r.start("pause", r.Name).expectExit(exit.OK)
	r.begin(exit.OK, "did not reconnect a replica")
	r.finish(exit.OK)
	r.checkAccepted(oldSecret, false)
}

// TestRotatePasswordWithUnusualServers has a renamed CONFIG, a dedicated user for replication, and a replica
// without a configuration file.
func TestRotatePasswordWithUnusualServers(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	config := []string{
		"rename-command CONFIG SETTINGS", "masteruser replication", "masterauth " + appSecret,
		"user replication on >" + appSecret + " +psync +replconf +ping",
	}
	s := l.newGroup("m", groupOptions{replicas: 1, downAfter: 5 * time.Second, config: config})
	r, replica := rotation{s, "replication"}, s.Servers[1]
	withoutLogin := func(more ...string) []string { return r.args(append(more, "--redis-password-file=")...) }
	r.start(withoutLogin()...).expectExit(exit.Failed, "rename-command")
	r.start("set", s.Name, "rename-command", "CONFIG", "SETTINGS").expectExit(exit.OK)

	server, err := launcher.FindRedis(t.TempDir())
	l.must(err)
	l.must(replica.Stop())
	args := fmt.Sprintf("--bind 127.0.0.1 --port %d --replicaof 127.0.0.1 %d --%s",
		replica.Port(), s.Servers[0].Port(), strings.Join(config, " --"))
	bare := l.startProgram(server, append(strings.Fields(args), "--dir", replica.Dir(), "--save", "")...)
	t.Cleanup(func() {
		_ = bare.Process.Kill() // It may have exited with the test's context.
		_ = bare.Wait()
	})
	l.eventually("the replica is connected", waitLimit, func(ctx context.Context) error {
		if link, err := replica.Info(ctx, "replication", "master_link_status"); link != "up" {
			return fmt.Errorf("its link is %q, %w", link, err)
		}
		return nil
	})

	warning := "there is no configuration file on " + replica.At
	r.checkNoSecrets(r.start(withoutLogin()...).expectExit(exit.OK, warning, replica.At+" has reconnected"))
	r.checkNoSecrets(r.start(withoutLogin("--finish", "--yes")...).expectExit(exit.OK, warning))
	r.checkAccepted(appSecret, false)
	r.checkAccepted(newSecret, true)
}
