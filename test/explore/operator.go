package main

import (
	"context"
	"errors"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/test/lab"
)

// decision is a change that an operator makes just before the first fault, and that must not be undone.
type decision string

const (
	noDecision  decision = ""
	restoreData decision = "a data restore"
	deleteUser  decision = "the deletion of a user"
)

// drawDecision gives each decision to one story in eight. replicate-users needs Redis 7.0.
func (s *story) drawDecision() decision {
	switch {
	case s.seed%8 == 0:
		return restoreData
	case s.seed%8 == 4 && s.release != redis60:
		return deleteUser
	}
	return noDecision
}

const deletedUser = "leaver"

// prepareDecision takes the backup, or creates the user, before the disks are copied.
func (g *group) prepareDecision(ctx context.Context) (err error) {
	switch g.story.decision {
	case restoreData:
		g.inspect(ctx)
		g.backedUp = maps.Clone(g.master.contents)
		file, err := g.sentinelctl(ctx, "data", "backup", g.name, "-", "--from", g.master.host+":"+redisPort)
		return errors.Join(err, os.WriteFile(g.backupPath(), file, 0o600))
	case deleteUser:
		for _, in := range g.instances { // The user is in redis.conf too, so every restart brings it back.
			err = errors.Join(err, in.client.Do(ctx, "ACL", "SETUSER", deletedUser, "on", ">secret").Err(),
				in.appendToConfig("user "+deletedUser+" on >secret"))
		}
		return errors.Join(err, g.monitor.change(ctx, "SET", g.name, "replicate-users", "yes"))
	case noDecision:
	}
	return nil
}

// makeDecision restores the backup, or deletes the user. A deletion has succeeded once the cluster has copied it to a
// replica, because Redis may lose it before any node can read it.
func (g *group) makeDecision(ctx context.Context) error {
	switch g.story.decision {
	case restoreData:
		if err := g.step(func() error { return g.restore(ctx) }); err != nil {
			g.logf("the restore fails: %v", err)
			g.judgeFailedRestore(err)
		}
		g.pass(ctx, g.story.events[len(g.story.events)-1].pause/2)
	case deleteUser:
		g.logf("%v", g.master.client.Do(ctx, "ACL", "DELUSER", deletedUser))
		return lab.Poll.Until(ctx, func(ctx context.Context) error {
			if g.master.peers()[0].hasDeletedUser(ctx) {
				return errors.New("the deletion has not reached the replica")
			}
			return nil
		})
	case noDecision:
	}
	return nil
}

func (in *instance) hasDeletedUser(ctx context.Context) bool {
	return slices.Contains(in.client.ACLUsers(ctx).Val(), deletedUser)
}

// restore restores the backup without waiting for a replica.
func (g *group) restore(ctx context.Context) error {
	out, err := g.sentinelctl(ctx, "data", "restore", g.name, g.backupPath(), "--yes", "--skip-backup", "--no-wait")
	if err != nil {
		return err
	}
	g.logf("%s", strings.TrimSpace(string(out)))
	g.lookUpMaster(ctx)
	g.ledger.restore(g.backedUp)
	g.inspect(ctx)
	g.restored = true
	return nil
}

// judgeFailedRestore records the failure of a restore, unless the setup is a documented reason to refuse it.
func (g *group) judgeFailedRestore(err error) {
	isNewer := func(in instanceSetup) bool { return in.release != g.story.release }
	isPromotable := func(in instanceSetup) bool { return in.priority > 0 }
	hasCandidate := slices.ContainsFunc(g.story.instances[1:], isPromotable)
	if len(g.backedUp) == 0 || slices.ContainsFunc(g.story.instances, isNewer) || !hasCandidate {
		g.exceptions[restoreRefused] = true
	} else {
		g.restoreError = err
	}
}

func (g *group) backupPath() string { return g.instances[0].path("backup.rdb") }

func (g *group) sentinelctl(ctx context.Context, args ...string) ([]byte, error) {
	args = append([]string{"--endpoints", strings.Join(g.monitor.cluster.GRPCAddrs(), ",")}, args...)
	out, err := exec.CommandContext(ctx, g.ctl, args...).Output()
	if failure, exited := errors.AsType[*exec.ExitError](err); exited {
		return nil, errors.New(string(failure.Stderr))
	}
	return out, err
}

// checkRestore records whether the master serves data that the restore replaced.
func (g *group) checkRestore() {
	isMaster := g.master.role != nil && g.master.role.masterHost == ""
	if g.restored && isMaster && g.ledger.hasReplaced(g.master.contents) {
		g.undoneBy = g.master.name
	}
}

// excuseOldFiles ends the check of a restore if the files of a stopped instance have brought replaced data back in a
// way that the cluster cannot prevent: the instance restarts as the master, or an AOF hides the age of the data.
func (g *group) excuseOldFiles(in *instance, files contents) {
	hasAOF := g.story.instances[slices.Index(g.instances, in)].persistence == aof
	unpreventable := in == g.master && !g.story.safeRestarts || hasAOF && in.filesOutdated
	if g.restored && unpreventable && g.ledger.hasReplaced(files) {
		g.restored, g.exceptions[restoreMetOldFiles] = false, true
	}
}
