package kubernetes

import (
	"testing"

	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/internal/acl"
	"github.com/raftsentinel/raftsentinel/internal/podsecret"
)

func TestDefaultUserIsLimitedOnlyIfTheSecretHasAnAdministrator(t *testing.T) {
	for _, data := range []podsecret.Data{
		{podsecret.PasswordKey: "app"},
		{podsecret.PasswordKey: "app", podsecret.AdminKey: "admin"},
	} {
		users, err := acl.Parse("user default on >old &* +@all")
		if err != nil {
			t.Fatal(err)
		}
		var p Pod
		p.secret.Store(&podsecret.State{Data: data})
		c := &config.Config{Users: users}
		if err := p.setCredentials(c); err != nil {
			t.Fatal(err)
		}
		separate := data[podsecret.AdminKey] != ""
		app, ok := c.Users.Login("default", "app")
		if !ok || !app.May("sentinel|get-master-addr-by-name") || app.May("sentinel|remove") == separate {
			t.Errorf("%v: the default user is %v", data, app)
		}
		if admin, ok := c.Users.Login(podsecret.AdminUser, "admin"); (ok && admin.May("shutdown")) != separate {
			t.Errorf("%v: the administrator is %v", data, admin)
		}
		if _, ok := c.Users.Login(podsecret.AdminUser, "app"); ok {
			t.Errorf("%v: the administrator accepts the password of the applications", data)
		}
	}
}
