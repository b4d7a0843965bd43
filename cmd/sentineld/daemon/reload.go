package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/cmd/sentineld/logging"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/ports"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/setup"
	"github.com/raftsentinel/raftsentinel/config"
)

// reloadOnSignal reloads the configuration on each SIGHUP until ctx is done.
func (d *Daemon) reloadOnSignal(ctx context.Context, hup <-chan os.Signal) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-hup:
			d.notifier.Reload(func() bool { return d.Reload(ctx) })
		}
	}
}

// Reload reopens the log file for rotation, reads the configuration, and applies the directives
// that can change at runtime. If the configuration is invalid or cannot be applied, Reload logs the
// reason, changes nothing else and returns false.
func (d *Daemon) Reload(ctx context.Context) (ok bool) {
	d.reloadMu.Lock()
	defer d.reloadMu.Unlock()
	d.logSink.Reopen(d.live.Load().LogFile, d.log)
	if d.options.Reload == nil {
		return true
	}
	reading := d.configReads.Add(1)
	next, warnings, err := d.options.Reload()
	for _, w := range warnings {
		d.log.Warn("configuration", "warning", w.String())
	}
	if faults, ok := errors.AsType[config.Faults](err); ok {
		for _, f := range faults {
			d.log.Error("invalid configuration", "fault", f.Error())
		}
		return false
	}
	if err == nil {
		err = d.applyConfig(ctx, next, reading)
	}
	if err != nil {
		d.log.Error("configuration reload failed; nothing was changed", "error", err)
	}
	return err == nil
}

// reloadUsers reads the configuration again and applies only its users. It implements ACL LOAD.
func (d *Daemon) reloadUsers() error {
	reading := d.configReads.Add(1)
	next, _, err := d.options.Reload()
	if err != nil {
		return err
	}
	d.configMu.Lock()
	defer d.configMu.Unlock()
	after := *d.live.Load()
	after.Users = next.Users
	d.setLive(&after, reading)
	return nil
}

// setLive makes c the configuration in effect and applies its users. reading is the sequence number
// of the file read that produced c. If a later read has already been applied, that read's users
// overwrite c.Users. The caller must hold configMu.
func (d *Daemon) setLive(c *config.Config, reading uint64) {
	if reading < d.usersReadSeq {
		c.Users = d.live.Load().Users
	}
	d.usersReadSeq = max(d.usersReadSeq, reading)
	d.live.Store(c)
	d.access.SetFileUsers(c.Users)
}

// applyConfig applies the reloadable differences between the live configuration and next. It runs
// the steps that can fail first, so that a failed reload leaves the node unchanged. If the Sentinel
// port changes, its clients are disconnected. reading is as in [Daemon.setLive].
func (d *Daemon) applyConfig(ctx context.Context, next *config.Config, reading uint64) (err error) {
	before := d.live.Load()
	after := mergeReloadable(before, next)
	var opened []io.Closer
	defer func() {
		if err != nil {
			for _, c := range opened {
				_ = c.Close()
			}
		}
	}()
	host, err := d.nextAnnouncedHost(ctx, before, &after)
	if err != nil {
		return err
	}
	port, moves := sentinelEndpoint{}, after.Port != before.Port || after.TLS.Port != before.TLS.Port
	for directive, n := range map[string]int{"port": after.Port, "tls-port": after.TLS.Port} {
		if moves && n != 0 && (n == before.Port || n == before.TLS.Port) {
			return setup.DirectiveError(next, directive,
				fmt.Errorf(
					"this node already listens on port %d and releases it only on restart; restart the node, or choose a different port",
					n,
				))
		}
	}
	if moves && (after.Port != 0 || after.TLS.Port != 0) {
		if port, err = d.openSentinelEndpoint(ctx, next, before.Bind); err != nil {
			return err
		}
		opened = append(opened, port.listener)
	}
	var file *os.File
	if after.LogFile != before.LogFile && after.LogFile != "" {
		if file, err = logging.OpenFile(after.LogFile); err != nil {
			return err
		}
		opened = append(opened, file)
	}
	secret, secondarySecret, err := setup.ClusterSecrets(next)
	if err != nil {
		return err
	}
	setWebhooks, err := d.prepareWebhooks(next)
	if err != nil {
		return err
	}
	// This takes effect immediately, so it must come after the other checks.
	if err = d.certs.Use(setup.NodeCertFiles(&after)); err != nil {
		return setup.DirectiveError(next, "tls-cert-file", err)
	}
	if err = setWebhooks(); err != nil {
		return err
	}

	if moves {
		if err = d.sentinel.replace(ctx, port); err != nil {
			return err // the node is stopping
		}
	}
	if after.LogFile != before.LogFile {
		d.logSink.SetFile(file)
	}
	d.configMu.Lock()
	d.logLevel.Set(logging.Level(after.LogLevel))
	d.setLive(&after, reading)
	d.proxy.Set(d.proxySettings(&after))
	d.node.AnnounceRESP(sentinelAddr(&after, host))
	d.announcedHost = host
	d.configMu.Unlock()
	if d.node.Rekey(secret, secondarySecret) {
		d.log.Info("cluster secret changed; new connections between nodes use it, and existing connections stay open")
	}
	d.logReloadResult(before, next)
	return nil
}

// nextAnnouncedHost returns the host to announce under the configuration after. It keeps the
// current host unless announce-ip has changed.
func (d *Daemon) nextAnnouncedHost(ctx context.Context, before, after *config.Config) (string, error) {
	if after.AnnounceIP != before.AnnounceIP {
		return ports.AnnouncedHost(ctx, after)
	}
	d.configMu.Lock()
	defer d.configMu.Unlock()
	return d.announcedHost, nil
}

// mergeReloadable returns the configuration that is in effect after a reload. It takes the
// reloadable directives from next, and all others from before.
func mergeReloadable(before, next *config.Config) config.Config {
	after := *before
	after.LogFile, after.LogLevel = next.LogFile, next.LogLevel
	after.Port, after.AnnounceIP, after.AnnouncePort = next.Port, next.AnnounceIP, next.AnnouncePort
	after.ClusterSecretFile, after.SecondarySecretFile = next.ClusterSecretFile, next.SecondarySecretFile
	after.Users, after.ACLFile = next.Users, next.ACLFile
	after.CkquorumNodesOnly = next.CkquorumNodesOnly
	after.TLS = next.TLS
	after.TLS.Cluster, after.TLS.HTTP, after.TLS.Replication = before.TLS.Cluster, before.TLS.HTTP,
		before.TLS.Replication
	after.Proxy = next.Proxy
	after.ScriptsDir, after.Webhooks, after.WebhookSecretFile = next.ScriptsDir, next.Webhooks, next.WebhookSecretFile
	after.WebhookTemplates = next.WebhookTemplates
	return after
}

// openSentinelEndpoint opens the Sentinel ports of c, of which at least one must be enabled, and
// builds their server without starting it. It listens on bind instead of c.Bind, because a reload
// cannot change the bind addresses.
func (d *Daemon) openSentinelEndpoint(
	ctx context.Context,
	c *config.Config,
	bind []config.Bind,
) (sentinelEndpoint, error) {
	here := *c
	here.Bind = bind
	l, err := ports.ListenSentinel(ctx, d.options.Listen, &here, d.certs, d.log)
	if err != nil {
		return sentinelEndpoint{}, err
	}
	return d.newSentinelEndpoint(l)
}

// logReloadResult logs that a reload succeeded, and warns about the changes that it did not apply.
func (d *Daemon) logReloadResult(before, next *config.Config) {
	if next.AnnounceIP != before.AnnounceIP {
		d.log.Warn("announce-ip now applies to the sentinel protocol; raft and grpc require a restart")
	}
	if pending := restartOnlyChanges(d.withNextPeers(before, next), next); len(pending) > 0 {
		d.log.Warn("changes to these directives require a restart", "directives", strings.Join(pending, ", "))
	}
	same := slices.EqualFunc(before.Seeds, next.Seeds, func(a, b config.Seed) bool {
		return a.Name == b.Name && a.Address == b.Address && a.Options.Equal(b.Options)
	})
	if !same || !maps.Equal(before.Settings, next.Settings) {
		d.log.Warn("a reload does not apply masters or cluster settings from the file; use sentinelctl apply")
	}
	d.log.Info("configuration reloaded", "port", next.Port)
}

// directiveValues holds the values of one directive in two configurations.
type directiveValues struct {
	name string
	a, b any
}

// reloadableChanges returns the names of the directives that differ and that a reload applies.
func reloadableChanges(a, b *config.Config) []string {
	return changedDirectives([]directiveValues{
		{"loglevel", a.LogLevel, b.LogLevel},
		{"logfile", a.LogFile, b.LogFile},
		{"port", a.Port, b.Port},
		{"tls-port", a.TLS.Port, b.TLS.Port},
		{"certificates", setup.CertFiles(a.TLS), setup.CertFiles(b.TLS)},
		{"tls-auth-clients-user", a.TLS.ClientUser, b.TLS.ClientUser},
		{"announce-ip", a.AnnounceIP, b.AnnounceIP},
		{"announce-port", a.AnnouncePort, b.AnnouncePort},
		{"ckquorum-nodes-only", a.CkquorumNodesOnly, b.CkquorumNodesOnly},
		{"cluster-secret-file", a.ClusterSecretFile, b.ClusterSecretFile},
		{"secondary-cluster-secret-file", a.SecondarySecretFile, b.SecondarySecretFile},
		{"users", a.Users.Lines(), b.Users.Lines()},
		{"aclfile", a.ACLFile, b.ACLFile},
		{"proxy", a.Proxy, b.Proxy},
		{"tls-proxy", a.TLS.Proxy, b.TLS.Proxy},
		{"scripts-dir", a.ScriptsDir, b.ScriptsDir},
		{"webhook", a.Webhooks, b.Webhooks},
		{"webhook-secret-file", a.WebhookSecretFile, b.WebhookSecretFile},
		{"webhook-template", a.WebhookTemplates, b.WebhookTemplates},
	})
}

// restartOnlyChanges returns the names of the directives that differ and require a restart.
func restartOnlyChanges(a, b *config.Config) []string {
	return changedDirectives([]directiveValues{
		{"cluster-name", a.ClusterName, b.ClusterName},
		{"node-id", a.NodeID, b.NodeID},
		{"bind", a.Bind, b.Bind},
		{"grpc-port", a.GRPCPort, b.GRPCPort},
		{"raft-port", a.RaftPort, b.RaftPort},
		{"http-port", a.HTTPPort, b.HTTPPort},
		{"http-tls", a.TLS.HTTP, b.TLS.HTTP},
		{"tls-cluster", a.TLS.Cluster, b.TLS.Cluster},
		{"tls-replication", a.TLS.Replication, b.TLS.Replication},
		{"dir", a.Dir, b.Dir},
		{"cluster-peers", a.Peers, b.Peers},
		{"bootstrap-expect", a.BootstrapExpect, b.BootstrapExpect},
		{"node-role", a.NodeRole, b.NodeRole},
		{"zone", a.Zone, b.Zone},
		{"log-format", a.LogFormat, b.LogFormat},
		{"protected-mode", a.ProtectedMode, b.ProtectedMode},
		{"rename-command", a.RenamedCommands, b.RenamedCommands},
		{"metrics-login", a.MetricsLogin, b.MetricsLogin},
		{"raft-timing", a.RaftTiming, b.RaftTiming},
		{"deny-scripts-reconfig", a.ScriptsReconfig, b.ScriptsReconfig},
		{"allow-scripts", a.AllowedScripts, b.AllowedScripts},
		{"dev", a.Dev, b.Dev},
	})
}

// changedDirectives returns the names of the directives whose two values differ.
func changedDirectives(all []directiveValues) []string {
	var out []string
	for _, d := range all {
		if !reflect.DeepEqual(d.a, d.b) {
			out = append(out, d.name)
		}
	}
	return out
}
