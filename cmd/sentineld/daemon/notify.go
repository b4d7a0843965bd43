package daemon

import (
	"context"
	"fmt"
	"os"

	"github.com/raftsentinel/raftsentinel/api/notify"
	"github.com/raftsentinel/raftsentinel/internal/conf"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// permitScript returns the file to run for a path, if this node's present configuration allows it.
func (d *Daemon) permitScript(master, path string) (file string, err error) {
	return permissions(d.config, d.live.Load().ScriptsDir).Permit(master, d.config.Path(path))
}

// permissions are the scripts that a node's configuration allows.
func permissions(c *conf.Config, scriptsDir string) notify.Permissions {
	named := map[string][]string{}
	for _, s := range c.Seeds {
		for _, path := range []string{s.Options.NotificationScript, s.Options.ClientReconfigScript} {
			if path != "" {
				named[s.Name] = append(named[s.Name], c.Path(path))
			}
		}
	}
	return notify.Permissions{Any: c.ScriptsReconfig, Named: named, Dir: scriptsDir}
}

// setWebhooks has events delivered as the configuration says, signed with the present secret of its file.
func (d *Daemon) setWebhooks(c *conf.Config) error {
	set, err := d.readWebhooks(c)
	if err != nil {
		return err
	}
	return set()
}

// readWebhooks reads what setWebhooks needs, and returns what puts it into effect.
func (d *Daemon) readWebhooks(c *conf.Config) (set func() error, err error) {
	secret, templates, err := webhookFiles(c)
	if err != nil {
		return nil, err
	}
	return func() error {
		if err := d.webhooks.Set(c.Webhooks, secret, templates...); err != nil {
			return fault(c, "webhook", err)
		}
		return nil
	}, nil
}

// delivery replicates how far the events were delivered to webhooks.
type delivery struct{ node member }

func (d delivery) deliver(ctx context.Context, c raftfsm.Cursor) error {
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

// webhookFiles reads the files that the webhooks of a configuration need.
func webhookFiles(c *conf.Config) (raftfsm.Secret, []*notify.Template, error) {
	secret, err := readSecret(c.WebhookSecretFile)
	if err != nil {
		return secret, nil, fault(c, "webhook-secret-file", err)
	}
	templates := make([]*notify.Template, len(c.WebhookTemplates))
	for i, path := range c.WebhookTemplates {
		if path == "" {
			continue
		}
		text, err := os.ReadFile(c.Path(path))
		if err == nil {
			templates[i], err = notify.ParseTemplate(path, string(text))
		}
		if err != nil {
			return secret, nil, fault(c, "webhook-template", err)
		}
	}
	return secret, templates, nil
}

// CheckFiles returns why the files cannot be used that a configuration names beside its certificates; nil where they can.
func CheckFiles(c *conf.Config) error {
	if _, err := clusterSecret(c); err != nil {
		return err
	}
	_, _, err := webhookFiles(c)
	return err
}
