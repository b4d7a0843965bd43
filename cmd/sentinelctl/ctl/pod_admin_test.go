package ctl

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/podsecret"
)

func TestPodUsesTheAdministratorIfTheSecretHasOne(t *testing.T) {
	dir := t.TempDir()
	app, admin := filepath.Join(dir, "app"), filepath.Join(dir, "admin")
	for _, file := range []string{app, admin} {
		if err := os.WriteFile(file, []byte("password"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("SENTINELCTL_PASSWORD_FILE", app)
	for _, c := range []struct{ mounted, flags, user, file string }{
		{admin, "", podsecret.AdminUser, admin},
		{admin + "-missing", "", "", app},
		{admin, "--user ada", "ada", app},
		{admin, "--password-file " + app, "", app},
	} {
		t.Setenv("SENTINELD_POD_ADMIN_PASSWORD_FILE", c.mounted)
		a := memoryApp(t, sample())
		execute(t.Context(), a, strings.Fields("masters "+c.flags)...)
		if s := a.session.Settings; s.User != c.user || s.PasswordFile != c.file {
			t.Errorf("%+v: got the user %q and the file %s", c, s.User, s.PasswordFile)
		}
	}
}
