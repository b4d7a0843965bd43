package ctl

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/podsecret"
)

func TestPodPrefersTheAdministratorUnlessCredentialsAreGiven(t *testing.T) {
	dir := t.TempDir()
	for _, file := range []string{"app", podsecret.AdminKey, podsecret.ClusterSecretKey} {
		if err := os.WriteFile(filepath.Join(dir, file), []byte("password"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	app := filepath.Join(dir, "app")
	t.Setenv("SENTINELCTL_PASSWORD_FILE", app)
	for _, c := range []struct {
		mounted, flags string
		logins         int
	}{{dir, "", 2}, {t.TempDir(), "", 0}, {dir, "--user ada", 0}, {dir, "--password-file " + app, 0}} {
		t.Setenv("SENTINELD_POD_ADMIN_DIR", c.mounted)
		a := memoryApp(t, sample())
		execute(t.Context(), a, strings.Fields("masters "+c.flags)...)
		if s := a.session.Settings; len(s.PreferredLogins) != c.logins || s.PasswordFile != app {
			t.Errorf("%+v: got the logins %v and the file %s", c, s.PreferredLogins, s.PasswordFile)
		}
	}
}
