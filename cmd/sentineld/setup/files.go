package setup

import (
	"github.com/raftsentinel/raftsentinel/api/notify"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/config/files"
	"github.com/raftsentinel/raftsentinel/internal/userfile"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// CheckFiles returns an error if the cluster secret, the webhook secret or a webhook template
// cannot be loaded.
func CheckFiles(c *config.Config) error {
	if _, _, err := ClusterSecrets(c); err != nil {
		return err
	}
	_, _, err := WebhookFiles(c)
	return err
}

// ClusterSecrets reads the secrets with which nodes authenticate each other. A secret is zero if its
// directive is not set. Errors wrap [ErrConfig].
func ClusterSecrets(c *config.Config) (primary, secondary raftfsm.Secret, err error) {
	if primary, err = files.ReadMarkedSecret(c.ClusterSecretFile); err != nil {
		return primary, secondary, ConfigError(c, "cluster-secret-file", err)
	}
	if secondary, err = files.ReadMarkedSecret(c.SecondarySecretFile); err != nil {
		return primary, secondary, ConfigError(c, "secondary-cluster-secret-file", err)
	}
	return primary, secondary, nil
}

// WebhookFiles reads the webhook secret and parses the templates. The templates match
// c.WebhookTemplates by index, with nil for an empty path.
func WebhookFiles(c *config.Config) (raftfsm.Secret, []*notify.Template, error) {
	secret, err := files.ReadSecret(c.WebhookSecretFile)
	if err != nil {
		return secret, nil, ConfigError(c, "webhook-secret-file", err)
	}
	templates := make([]*notify.Template, len(c.WebhookTemplates))
	for i, path := range c.WebhookTemplates {
		if path == "" {
			continue
		}
		text, err := userfile.Read(c.Path(path))
		if err == nil {
			templates[i], err = notify.ParseTemplate(path, text)
		}
		if err != nil {
			return secret, nil, ConfigError(c, "webhook-template", err)
		}
	}
	return secret, templates, nil
}
