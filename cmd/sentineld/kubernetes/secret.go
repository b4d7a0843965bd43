package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/cmd/sentineld/daemon"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/internal/acl"
	"github.com/raftsentinel/raftsentinel/internal/podsecret"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// useSecret reads the Secret, and changes o so that the initial configuration and every reload get
// their credentials from the Secret.
func (p *Pod) useSecret(o *daemon.Options) error {
	data, err := podsecret.Read(p.dirs.Secret)
	if err != nil {
		return err
	}
	state := podsecret.State{Data: data}
	p.secret.Store(&state)
	initial, parse := o.Config, o.Reload
	o.Reload = func() (*config.Config, []config.Warning, error) {
		c, warnings, err := parse()
		if err != nil {
			return nil, warnings, err
		}
		// Scaling changes these values in the file, but they matter only when a cluster is created.
		c.BootstrapExpect, c.Seeds = initial.BootstrapExpect, initial.Seeds
		if p.daemon.State().Cluster().PredatesClosedDefaults() {
			p.isOldCluster.Store(true)
		}
		return c, warnings, p.setCredentials(c)
	}
	o.UsersDependOnState = true
	o.OverwrittenSecrets = func() []string { return slices.Sorted(maps.Keys(p.secret.Load().Overwritten)) }
	return errors.Join(p.setCredentials(initial), state.Save(p.dirs.Run))
}

// setCredentials sets the users' passwords and the secondary cluster secret in c.
func (p *Pod) setCredentials(c *config.Config) error {
	state := p.secret.Load()
	passwordRules := state.ACLRules()
	// Without this directory, the release has no authentication, or its chart is older and uses only the default user.
	if p.dirs.Admin != "" {
		var err error
		limitDefault := !p.isOldCluster.Load() || state.Data[podsecret.AdminKey] != ""
		if c.Users, err = addAdministrator(c.Users, limitDefault); err != nil {
			return err
		}
		for _, password := range state.DerivedAdminPasswords() {
			passwordRules[podsecret.AdminUser] = append(passwordRules[podsecret.AdminUser], ">"+password)
		}
	}
	for name, rules := range passwordRules {
		user, defined := c.Users.Get(name)
		if !defined {
			continue
		}
		user, err := user.With(rules...)
		if err != nil {
			return fmt.Errorf("the Secret has an invalid password for the user %s", name)
		}
		c.Users = c.Users.With(user)
	}
	if key := podsecret.SecondaryPrefix + podsecret.ClusterSecretKey; state.Data[key] != "" {
		c.SecondarySecretFile = filepath.Join(p.dirs.Secret, key)
	}
	return nil
}

// addAdministrator adds an administrator that has no password yet. If limitDefault is true, it also limits the
// default user to the permissions of an application.
func addAdministrator(users acl.Users, limitDefault bool) (acl.Users, error) {
	admin, adminErr := acl.New(podsecret.AdminUser).With("on", "&*", "+@all")
	if !limitDefault {
		return users.With(admin), adminErr
	}
	application, err := users.Default().With(strings.Fields(acl.ApplicationRules)...)
	return users.With(admin).With(application), errors.Join(adminErr, err)
}

// applySecret reloads the configuration if the Secret has changed.
func (p *Pod) applySecret(ctx context.Context) error {
	applied := p.secret.Load()
	data, err := podsecret.Read(p.dirs.Secret)
	if err != nil || maps.Equal(data, applied.Data) {
		return err
	}
	next, err := applied.Next(data)
	if err != nil {
		return err
	}
	p.secret.Store(&next)
	if !p.daemon.Reload(ctx) {
		p.secret.Store(applied)
		return errors.New("the configuration could not be reloaded")
	}
	return next.Save(p.dirs.Run)
}

// updateAuthPass makes the Secret's password the auth-pass of the release's master, unless an
// operator has given the nodes a Redis user of their own. Until an instance accepts the new
// password, the nodes fall back to the previous one. Only the leader acts, because pods see a new
// Secret at different times.
func (p *Pod) updateAuthPass(ctx context.Context, r release) error {
	password := p.secret.Load().Data[podsecret.PasswordKey]
	m, monitored := p.daemon.State().Master(r.Master)
	if !monitored || password == "" || p.daemon.Status().Role != "leader" {
		return nil
	}
	ownUser := m.Options.AuthUser != "" && m.Options.AuthUser != "default"
	if ownUser || m.Options.AuthPass.Reveal() == password {
		return nil
	}
	_, err := p.admin.UpdateMaster(ctx, &sentinelv1.UpdateMasterRequest{
		Name: m.Name, ExpectedRevision: m.Revision, Options: &sentinelv1.MasterOptions{AuthPass: &password},
	})
	return err
}
