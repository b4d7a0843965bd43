package setup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/config"
)

func TestCheckExecutableAcceptsOnlyExecutableRegularFiles(t *testing.T) {
	dir := t.TempDir()
	write := func(name string, mode os.FileMode) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte("#!/bin/sh\n"), mode); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for path, want := range map[string]string{
		write("good", 0o700): "", write("plain", 0o600): "is not executable (mode 0600)", dir: "is not a regular file",
		filepath.Join(dir, "x"): "no such file",
	} {
		if err := CheckExecutable(path); (err == nil) != (want == "") ||
			err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
	}
}

func TestConfiguredScriptIsPermittedOnlyForItsMaster(t *testing.T) {
	c, _, err := config.Parse(config.Input{
		Args: []string{"test.conf", "--dev"}, HostName: "test", WorkDir: "/",
		Read: func(string) (string, error) {
			return "sentinel monitor m 10.0.0.1 6379 1\nsentinel client-reconfig-script m /reconfig\n" +
				"sentinel monitor n 10.0.0.2 6379 1\nsentinel notification-script n /notify", nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	p := ScriptPermissions(c, "")
	for _, try := range []struct {
		master, path string
		may          bool
	}{
		{"m", "/reconfig", true},
		{"m", "/notify", false},
		{"n", "/notify", true},
		{"n", "/reconfig", false},
		{"o", "/notify", false},
	} {
		if _, err := p.Permit(try.master, try.path); (err == nil) != try.may {
			t.Errorf("%s for %s: got %v; want permitted: %v", try.path, try.master, err, try.may)
		}
	}
}

func TestConfiguredScriptOutsideScriptsDirIsAWarningAndNeverRuns(t *testing.T) {
	c, warnings, err := config.Parse(config.Input{
		Args: []string{"test.conf", "--dev"}, HostName: "test", WorkDir: "/", TolerateScriptFaults: true,
		Read: func(string) (string, error) {
			return "scripts-dir " + t.TempDir() +
				"\nsentinel monitor m 127.0.0.1 6379 1\nsentinel notification-script m /bin/sh", nil
		},
	})
	if err != nil || len(warnings) != 1 || len(c.Seeds[0].Faults) > 0 {
		t.Fatalf("got %v, %v; want only a warning", warnings, err)
	}
	if _, err := ScriptPermissions(c, c.ScriptsDir).Permit("m", "/bin/sh"); err == nil {
		t.Error("a script outside scripts-dir is permitted")
	}
}
