package rotate

import (
	"cmp"
	"context"
	"fmt"

	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/poll"
	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Start adds the new password, and makes replication and the nodes use it. The old password stays valid.
func (r *Rotation) Start(ctx context.Context) error {
	if err := r.readNewPassword(ctx); err != nil {
		return err
	}
	if err := r.confirmRewrite(ctx); err != nil {
		return err
	}
	if err := r.run(ctx, r.addPassword, r.checkStarted); err != nil {
		return err
	}
	r.noteBackupTimer()
	return r.print(
		fmt.Sprintf("Redis user %s has the new password on %s of %s",
			r.Account, text.Count(len(r.result.Instances), "instance"), r.Name),
		"Give the new password to every application, and then run the same command with --finish.",
	)
}

// confirmRewrite asks on a terminal before CONFIG REWRITE saves users that may be defined in another place.
// Redis does not report the origin of a user.
func (r *Rotation) confirmRewrite(ctx context.Context) error {
	if r.Yes || !r.Console.IsTerminal(r.Console.In) {
		return nil
	}
	var atRisk []*instance
	err := r.run(ctx, func(_ context.Context, g *group) error {
		r.warnAboutSaving(g)
		atRisk = g.filter(func(in *instance) bool { return in.savesUsersByRewrite() && in.hasNamedUsers() })
		return nil
	})
	if err != nil || len(atRisk) == 0 {
		return err
	}
	return r.Console.Confirm(false, "write all Redis users into the main configuration file on %s", join(atRisk))
}

// addPassword saves the new password on every instance before anything uses it, so that any instance may
// restart or be promoted at any time.
func (r *Rotation) addPassword(ctx context.Context, g *group) error {
	if err := r.checkNothingWithheld(ctx, g); err != nil {
		return err
	}
	r.warnAboutSaving(g)
	err := r.changeUser(ctx, g, func(in *instance) []string {
		if in.hasPassword(r.newHash()) {
			return nil
		}
		return []string{r.newHash()}
	})
	r.recordStart(ctx, g) // A failure may have left the new password on some instances.
	if err != nil {
		return err
	}
	r.hasBegun = true
	if err := g.saveUsers(ctx); err != nil {
		return err
	}
	r.Console.Progressf("added the new password on %s", join(g.instances))
	if err := r.switchReplication(ctx, g); err != nil {
		return err
	}
	return r.switchNodes(ctx, g)
}

// switchReplication sets and saves masterauth on the instances that use the rotated user, and tests it.
func (r *Rotation) switchReplication(ctx context.Context, g *group) error {
	clients := g.replicationClients()
	if len(clients) == 0 {
		return nil
	}
	if err := r.checkReplicationLogin(ctx, g); err != nil {
		return err
	}
	for _, in := range clients {
		if _, err := in.do(ctx, "CONFIG", "SET", "masterauth", r.password); err != nil {
			return err
		}
		if err := in.saveSettings(ctx); err != nil {
			return err
		}
	}
	r.Console.Progressf("set masterauth on %s", join(clients))
	return r.reconnectReplica(ctx, g, clients)
}

// checkReplicationLogin authenticates to the master as a replica would, on a connection of its own.
func (r *Rotation) checkReplicationLogin(ctx context.Context, g *group) error {
	if !g.master.rules.AllowsReplication(redisacl.NewLogin(g.account, r.password)) {
		return refusef("replicas could not reconnect to %s, because Redis user %s is disabled there or may not run "+
			"PSYNC and REPLCONF; fix the user's ACL rules", g.master, g.account)
	}
	server, err := r.dial(ctx, g.state, g.state.GetAddress())
	if err != nil {
		return err
	}
	defer server.Close()
	probe := instance{state: g.master.state, server: server}
	if _, err := probe.do(ctx, "AUTH", g.account, r.password); err != nil {
		return err
	}
	r.Console.Progressf("the master accepts the new password for replication")
	return nil
}

// reconnectReplica closes the link of one replica and waits until it is back, unless writes depend on the link.
func (r *Rotation) reconnectReplica(ctx context.Context, g *group, clients []*instance) error {
	minReplicas, err := g.master.setting(ctx, "min-replicas-to-write")
	if err != nil {
		return err
	}
	if reason := reasonToKeepLinks(g, minReplicas); reason != "" {
		r.Console.Progressf("did not reconnect a replica, because %s", reason)
		return nil
	}
	for _, in := range clients {
		if s := in.state; in == g.master || s.GetMaintenance() != nil || s.GetQuarantine() != nil || s.GetDetached() {
			continue
		}
		info, err := in.server.Info(ctx, "replication")
		if err != nil {
			return err
		}
		if info["master_link_status"] == "up" {
			return r.reconnect(ctx, in)
		}
	}
	r.Console.Progressf("did not reconnect a replica, because none is connected and in service")
	return nil
}

// reasonToKeepLinks returns why no replication link may be closed, or "". minReplicas is the master's
// min-replicas-to-write.
func reasonToKeepLinks(g *group, minReplicas string) string {
	switch o := g.state.GetOptions(); {
	case o.GetFence() || minReplicas != "0":
		return "the master would reject writes meanwhile"
	case cmp.Or(o.GetSyncReplication(), "off") != "off":
		return "writes would wait for it in synchronous mode"
	case g.isPausedOrHeld():
		return "the master is paused or held"
	}
	return ""
}

func (r *Rotation) reconnect(ctx context.Context, replica *instance) error {
	if _, err := replica.do(ctx, "CLIENT", "KILL", "TYPE", "master"); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()
	err := poll.Until(ctx, func() error {
		info, err := replica.server.Info(ctx, "replication")
		if err != nil {
			return err
		}
		if info["role"] == "master" {
			return exit.Failedf("%s has been promoted", replica)
		}
		// A full resync may take long, but it begins only after authentication.
		if info["master_link_status"] != "up" && info["master_sync_in_progress"] != "1" {
			return poll.NotYet("%s has not reconnected to the master; see its log", replica)
		}
		return nil
	})
	if err == nil {
		r.result.Reconnected = replica.String()
		r.Console.Progressf("%s has reconnected with the new password", replica)
	}
	return err
}

// switchNodes sets auth-pass if the nodes use the rotated user.
func (r *Rotation) switchNodes(ctx context.Context, g *group) error {
	if !g.isUsedByNodes() {
		return nil
	}
	resp, err := r.Session.API.UpdateMaster(ctx, r.authPassUpdate())
	if err != nil {
		return err
	}
	for _, warning := range resp.GetWarnings() {
		r.warnf("%s", warning)
	}
	r.Console.Progressf("set the nodes' auth-pass")
	return nil
}

func (r *Rotation) authPassUpdate() *sentinelv1.UpdateMasterRequest {
	return &sentinelv1.UpdateMasterRequest{
		Name: r.Name, Options: &sentinelv1.MasterOptions{AuthPass: &r.password},
		UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{"auth_pass"}},
	}
}

// checkStarted refuses unless every instance has the new password, and replication and the nodes use it.
func (r *Rotation) checkStarted(ctx context.Context, g *group) error {
	const advice = "check the new password, and run the command without --finish"
	if without := g.filter(func(in *instance) bool { return !in.hasPassword(r.newHash()) }); len(without) > 0 {
		return refusef("Redis user %s does not have the new password on %s; %s", g.account, join(without), advice)
	}
	for _, in := range g.replicationClients() {
		if in.masterAuth != r.password {
			return refusef("the masterauth of %s is not the new password; %s", in, advice)
		}
	}
	if !g.isUsedByNodes() {
		return nil
	}
	// The cluster never reveals auth-pass, but a dry run reports whether it would change.
	dryRun := r.authPassUpdate()
	dryRun.ValidateOnly = true
	resp, err := r.Session.API.UpdateMaster(ctx, dryRun)
	if err == nil && resp.GetChanged() {
		return refusef("the nodes' auth-pass is not the new password; %s", advice)
	}
	return err
}
