package rotate

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/poll"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// chartConfigFile is the configuration file of Redis in the pods of the Helm chart.
const chartConfigFile = "/run/redis/redis.conf"

// group is a master with all its instances, including those that are quarantined, detached or in
// maintenance mode. Any of them may replicate or be promoted later.
type group struct {
	state     *sentinelv1.Master
	account   string
	instances []*instance
	master    *instance
}

// readGroup connects to every instance of g, and reads it.
func (r *Rotation) readGroup(ctx context.Context, g *group) error {
	for _, state := range g.state.GetInstances() {
		server, err := r.dial(ctx, g.state, state.GetAddress())
		if err != nil {
			return err
		}
		in := &instance{state: state, server: server, allowsRewrite: g.state.GetOptions().GetConfigRewrite()}
		g.instances = append(g.instances, in)
		if in.String() == client.HostPort(g.state.GetAddress()) {
			g.master = in
		}
		if err := in.read(ctx, g.account); err != nil {
			return err
		}
	}
	if g.master == nil {
		return exit.ErrIncomplete
	}
	return nil
}

func (g *group) close() {
	for _, in := range g.instances {
		in.server.Close()
	}
}

func (g *group) filter(keep func(*instance) bool) []*instance {
	return slices.DeleteFunc(slices.Clone(g.instances), func(in *instance) bool { return !keep(in) })
}

func (g *group) replicatesUsers() bool { return g.state.GetOptions().GetReplicateUsers() }

func (g *group) isPausedOrHeld() bool { return g.state.GetPause() != nil || g.state.GetHold() != nil }

// isUsedByNodes reports whether the nodes authenticate as the rotated user.
func (g *group) isUsedByNodes() bool {
	o := g.state.GetOptions()
	return o.GetAuthPassSet() && cmp.Or(o.GetAuthUser(), redisacl.DefaultUser) == g.account
}

// replicationClients returns the instances that authenticate as the rotated user when they are replicas. If
// one of them has a masterauth, it includes those without: a master often has none, but needs it after a failover.
func (g *group) replicationClients() []*instance {
	clients := g.filter(func(in *instance) bool { return cmp.Or(in.masterUser, redisacl.DefaultUser) == g.account })
	if !slices.ContainsFunc(clients, func(in *instance) bool { return in.masterAuth != "" }) {
		return nil
	}
	return clients
}

// rotatesRequirePass reports whether the instance has a requirepass that belongs to the rotated user.
func (g *group) rotatesRequirePass(in *instance) bool {
	return g.account == redisacl.DefaultUser && in.requirePass != ""
}

// checkSupported refuses a group or a user whose password cannot be rotated now.
func (g *group) checkSupported() error {
	name := g.state.GetName()
	for _, in := range g.instances {
		if err := in.checkSavable(); err != nil {
			return err
		}
		switch {
		case doctor.IsChartPod(raftfsm.Addr{Host: in.state.GetAddress().GetHost()}, in.configFile == chartConfigFile):
			return refusef("%s is a pod of the Helm chart, which takes its passwords from a Secret; "+
				"see docs/guides/kubernetes-passwords.md", in)
		case g.replicatesUsers() && in.state.GetMaintenance() != nil:
			return refusef("%s is in maintenance mode, so replicate-users does not update its users; "+
				"first run: sentinelctl maintenance end %s", in, text.Shell(in.String()))
		case g.replicatesUsers() && in != g.master: // It receives the master's user.
		case in.rules == "":
			return refusef(
				"%s has no Redis user %s; check the name, or create the user on every instance",
				in,
				g.account,
			)
		case len(in.rules.Hashes()) == 0:
			return refusef("Redis user %s has no password on %s, so there is none to rotate. "+
				"A first password would immediately lock out the clients that connect without one", g.account, in)
		}
	}
	if g.replicatesUsers() && g.isPausedOrHeld() {
		return refusef("%s is paused or held, so replicate-users does not update its replicas; "+
			"first run: sentinelctl resume %s", name, text.Args(name))
	}
	return nil
}

// checkPassword refuses a new password that an instance could not read back from its configuration file.
func (g *group) checkPassword(password string) error {
	if !strings.ContainsAny(password, " \t\r\n\"'") {
		return nil
	}
	for _, in := range g.instances {
		if in.release.IsRedis(6, 0) && g.rotatesRequirePass(in) {
			return refusef("%s runs Redis 6.0, which saves requirepass without quotes and would then fail to start; "+
				"choose a password without spaces and quotes", in)
		}
	}
	return nil
}

// checkNothingWithheld refuses while the leader withholds a dangerous change to the master's users, because a
// rotation would save that change.
func (r *Rotation) checkNothingWithheld(ctx context.Context, g *group) error {
	if !g.replicatesUsers() {
		return nil
	}
	verdict := r.Session.LeaderReader().Verdict(ctx, r.Name)
	if verdict == nil {
		return refusef("the findings of %s cannot be read; see sentinelctl status, and try again", r.Name)
	}
	for _, f := range verdict.GetFindings() {
		if f.GetCode() == "users_withheld" {
			return refusef("%s; fix that first, and see sentinelctl status", f.GetText())
		}
	}
	return nil
}

// warnAboutSaving warns about the instances for which saving is risky or impossible.
func (r *Rotation) warnAboutSaving(g *group) {
	rewritten := g.filter((*instance).savesUsersByRewrite)
	if len(rewritten) > 0 {
		r.warnf("there is no aclfile on %s, so the users are saved with CONFIG REWRITE. If users are defined in an "+
			"included file or with --user, Redis then fails to start until you remove the duplicates. "+
			"See docs/guides/config-rewrite.md", join(rewritten))
	}
	clients := g.replicationClients()
	if exposed := g.filter(func(in *instance) bool {
		return in.canSaveSettings() && (in.aclFile == "" || slices.Contains(clients, in) || g.rotatesRequirePass(in))
	}); len(exposed) > 0 {
		r.warnf("CONFIG REWRITE can make the configuration file on %s world-readable, including its passwords. "+
			"After each step, check the mode on every host, for example with ls -l %s, and restore it with chmod. "+
			"To prevent this, run Redis with umask 077", join(exposed), text.Shell(exposed[0].configFile))
	}
	if unsaved := g.filter(func(in *instance) bool {
		return in.configFile == "" && (in.aclFile == "" || slices.Contains(clients, in))
	}); len(unsaved) > 0 {
		r.warnf("there is no configuration file on %s, so a restart brings back the old password. "+
			"Put the new password on the command line of Redis", join(unsaved))
	}
	if unsaved := g.unsavedWithoutRewrite(); len(unsaved) > 0 {
		r.warnf("config-rewrite is no, so this command cannot save %s. A restart brings back the old password, "+
			"and can lock out the nodes, the replicas and the applications. Put the new password into the "+
			"configuration files before an instance restarts", strings.Join(unsaved, "; "))
	}
}

// unsavedWithoutRewrite names the settings that keep the old password in a configuration file because of
// config-rewrite no, each with its instances.
func (g *group) unsavedWithoutRewrite() (unsaved []string) {
	add := func(setting string, applies func(*instance) bool) {
		on := g.filter(func(in *instance) bool { return in.configFile != "" && !in.allowsRewrite && applies(in) })
		if len(on) > 0 {
			unsaved = append(unsaved, setting+" on "+join(on))
		}
	}
	clients := g.replicationClients()
	add("Redis user "+g.account, func(in *instance) bool { return in.aclFile == "" })
	add("masterauth", func(in *instance) bool { return slices.Contains(clients, in) })
	add("requirepass", g.rotatesRequirePass)
	return unsaved
}

// saveUsers saves the users of every instance, even if some of them fail.
func (g *group) saveUsers(ctx context.Context) error {
	var errs []error
	for _, in := range g.instances {
		errs = append(errs, in.saveUsers(ctx))
	}
	return errors.Join(errs...)
}

// changeUser changes the user on every instance. missing returns the ACL rules that an instance still needs.
// With replicate-users, only the master is changed, because the leader would revert a change on a replica.
func (r *Rotation) changeUser(ctx context.Context, g *group, missing func(*instance) []string) error {
	ctx, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()
	return poll.Until(ctx, func() error {
		var pending []*instance
		for _, in := range g.instances {
			if err := in.readRules(ctx, g.account); err != nil {
				return err
			}
			rules := missing(in)
			if len(rules) == 0 {
				continue
			}
			pending = append(pending, in)
			// The change is repeated if necessary, because the leader overwrites the users of a new master once.
			if in == g.master || !g.replicatesUsers() {
				r.hasBegun = true
				if _, err := in.do(ctx, append([]string{"ACL", "SETUSER", g.account}, rules...)...); err != nil {
					return err
				}
			}
		}
		if len(pending) == 0 {
			return nil
		}
		if r.hasFailedOver(ctx, g.state) {
			return exit.Failedf("a failover of %s has begun", r.Name)
		}
		return poll.NotYet("the change to user %s has not reached %s; see sentinelctl status", g.account, join(pending))
	})
}
