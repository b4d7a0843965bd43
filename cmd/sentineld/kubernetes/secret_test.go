package kubernetes

import (
	"testing"

	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/internal/acl"
	"github.com/raftsentinel/raftsentinel/internal/podsecret"
)

func TestDefaultUserKeepsItsPermissionsOnlyInAnOldCluster(t *testing.T) {
	for name, c := range map[string]struct {
		isOld         bool
		adminPassword string
		wantLimited   bool
	}{
		"new cluster":                {false, "", true},
		"new cluster with the key":   {false, "admin", true},
		"older cluster":              {true, "", false},
		"older cluster with the key": {true, "admin", true},
	} {
		users, err := acl.Parse("user default on >old &* +@all")
		if err != nil {
			t.Fatal(err)
		}
		state := podsecret.State{Data: podsecret.Data{podsecret.PasswordKey: "app", podsecret.ClusterSecretKey: "s"}}
		if c.adminPassword != "" {
			state.Data[podsecret.AdminKey] = c.adminPassword
		}
		p := Pod{dirs: podsecret.Dirs{Admin: "/sentineld-admin"}}
		p.secret.Store(&state)
		p.isOldCluster.Store(c.isOld)
		conf := &config.Config{Users: users}
		if err := p.setCredentials(conf); err != nil {
			t.Fatal(err)
		}
		app, ok := conf.Users.Login("default", "app")
		if !ok || !app.May("sentinel|get-master-addr-by-name") || app.May("sentinel|remove") == c.wantLimited {
			t.Errorf("%s: the default user is %v", name, app)
		}
		for password, want := range map[string]bool{
			state.DerivedAdminPasswords()[0]: true, "admin": c.adminPassword != "", "app": false, "s": false, "": false,
		} {
			if admin, ok := conf.Users.Login(podsecret.AdminUser, password); (ok && admin.May("shutdown")) != want {
				t.Errorf("%s: want the administrator to accept %q: %t", name, password, want)
			}
		}
	}
}
