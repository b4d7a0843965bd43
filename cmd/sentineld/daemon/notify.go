package daemon

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/cmd/sentineld/setup"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// permitScript returns the file to run for a master's script path, or an error if this node's
// configuration does not allow the script.
func (d *Daemon) permitScript(master, path string) (file string, err error) {
	return setup.ScriptPermissions(d.config, d.live.Load().ScriptsDir).Permit(master, d.config.Path(path))
}

// scriptFaults describes the scripts of the masters in st that this node cannot run. Masters that have the same
// fault share one description.
func (d *Daemon) scriptFaults(st *raftfsm.State) (faults []string) {
	permissions := setup.ScriptPermissions(d.config, d.live.Load().ScriptsDir)
	mastersWith := map[string][]string{}
	for m := range st.Masters() {
		for option, path := range map[string]string{
			"notification-script": m.Options.NotificationScript, "client-reconfig-script": m.Options.ClientReconfigScript,
		} {
			if path == "" {
				continue
			}
			file, err := permissions.Permit(m.Name, d.config.Path(path))
			if err == nil {
				err = setup.CheckExecutable(file)
			}
			if err != nil {
				fault := fmt.Sprintf("%s %s: %v", option, path, err)
				mastersWith[fault] = append(mastersWith[fault], m.Name)
			}
		}
	}
	for _, fault := range slices.Sorted(maps.Keys(mastersWith)) {
		line := fmt.Sprintf("cannot run a script of %s: %s", text.JoinFirstFew(mastersWith[fault], ", "), fault)
		faults = append(faults, strings.ToValidUTF8(line, "?"))
	}
	return faults
}

// setWebhooks reads the webhook secret and templates, and applies the webhooks of c.
func (d *Daemon) setWebhooks(c *config.Config) error {
	set, err := d.prepareWebhooks(c)
	if err != nil {
		return err
	}
	return set()
}

// prepareWebhooks reads the webhook secret and templates, and returns a function that applies them.
// This lets a reload fail before it has changed anything.
func (d *Daemon) prepareWebhooks(c *config.Config) (set func() error, err error) {
	secret, templates, err := setup.WebhookFiles(c)
	if err != nil {
		return nil, err
	}
	return func() error {
		if err := d.webhooks.Set(c.Webhooks, secret, templates...); err != nil {
			return setup.ConfigError(c, "webhook", err)
		}
		return nil
	}, nil
}

// webhookCursor replicates the position up to which events have been delivered to webhooks.
type webhookCursor struct{ node nodeAdapter }

// commit records in the Raft log that the events up to c have been delivered.
func (d webhookCursor) commit(ctx context.Context, c raftfsm.Cursor) error {
	res, err := d.node.Propose(ctx, &raftlogv1.Command{
		Op: &raftlogv1.Command_Delivered{Delivered: &raftlogv1.Delivered{Index: c.Index, Ordinal: c.Ordinal}},
	})
	if err == nil {
		err = res.Err()
	}
	if err != nil {
		return fmt.Errorf("webhook delivery position: %w", err)
	}
	return nil
}

// checkScript returns an error unless path is an executable file. If scripts-dir is set, the file
// must be in that directory or in allow-scripts.
func (d *Daemon) checkScript(path string) error {
	whole, err := filepath.Abs(d.config.Path(path))
	if err != nil {
		return err
	}
	err = config.CheckScriptInDir(d.live.Load().ScriptsDir, whole)
	if err != nil && !slices.Contains(d.config.AllowedScripts, whole) {
		return err
	}
	return setup.CheckExecutable(whole)
}
