package packages

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const preinstall = "../../deploy/packages/preinstall"

// TestUpgradeOfRunningNode runs the script with dpkg in an empty root directory, and with the arguments of
// rpm. Scripts replace systemctl and the installed programs.
func TestUpgradeOfRunningNode(t *testing.T) {
	if _, err := exec.LookPath("dpkg"); err != nil {
		t.Skip("dpkg is not installed")
	}
	const running, stopped, noSystemd = "echo 123", "echo 0", "exit 1"
	const denied = "echo permission denied >&2; exit 1"
	// The output also has the level that each running version supports.
	status := func(level int) string {
		return fmt.Sprintf(
			`printf '{\n  "feature_level": %d,\n  "versions": [{\n      "feature_level": 14\n}]}\n'`,
			level,
		)
	}
	current, old := status(raftfsm.MinLevel), status(raftfsm.MinLevel-1)
	newer := buildDeb(t, "99.0.0", map[string]string{"DEBIAN/preinst": readFile(t, preinstall)})
	for _, c := range []struct{ name, version, systemctl, sentinelctl, refusal string }{
		{"old", "0.15.0", running, old, "This node runs version 0.15.0."},
		{"old with one digit", "0.9.0", running, old, "This node runs version 0.9.0."},
		{"old and stopped", "0.15.0", stopped, denied, ""},
		{"old without systemd", "0.15.0", noSystemd, denied, ""},
		{"previous", "0.16.0", running, current, ""},
		{"previous before its tag", "0.16.0-dev+ad18bdc2a62f", running, current, ""},
		{"previous next to an old node", "0.16.0", running, old, "The cluster is at feature level 13"},
		{"previous with an unknown level", "0.16.0", running, denied, "/etc/sentineld/sentinelctl.conf"},
		{"later", "0.17.0-lab.1", running, denied, ""},
		{"next major version", "1.0.0", running, denied, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			root, tools := t.TempDir(), t.TempDir()
			writeFiles(t, tools, map[string]string{"systemctl": script(c.systemctl), "getent": script("exit 0")})
			writeFiles(t, root, map[string]string{"var/lib/dpkg/status": ""})
			check := func(refusal string, command ...string) {
				t.Helper()
				cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
				cmd.Env = append(os.Environ(), "PATH="+tools+":"+os.Getenv("PATH"), "DPKG_ROOT="+root)
				out, err := cmd.CombinedOutput()
				if (err != nil) != (refusal != "") {
					t.Fatalf("%s: %v; want the refusal %q:\n%s", command[0], err, refusal, out)
				}
				for _, want := range []string{refusal, "Upgrade every node to v0.16.0 first", "or stop all nodes"} {
					if err != nil && !strings.Contains(string(out), want) {
						t.Errorf("%s did not print %q:\n%s", command[0], want, out)
					}
				}
			}
			install := []string{
				"dpkg",
				"--root",
				root,
				"--log",
				os.DevNull,
				"--force-script-chrootless,not-root,bad-path,unsafe-io",
				"-i",
			}
			check("", append(install, buildDeb(t, strings.Replace(c.version, "-", "~", 1), map[string]string{
				"usr/bin/sentineld": script(
					"echo sentineld " + c.version,
				),
				"usr/bin/sentinelctl": script(c.sentinelctl),
			}))...)
			check("", "sh", preinstall, "1")
			check(c.refusal, "sh", preinstall, "2")
			check(c.refusal, append(install, newer)...)
			installed := readFile(t, filepath.Join(root, "var/lib/dpkg/status"))
			if !strings.Contains(installed, "Status: install ok installed") ||
				strings.Contains(installed, "Version: 99.0.0") != (c.refusal == "") {
				t.Errorf("want the new version installed, or the old one after a refusal:\n%s", installed)
			}
		})
	}
}

func script(command string) string { return "#!/bin/sh\n" + command + "\n" }

// buildDeb builds a package named sentineld with the given files, and returns its path.
func buildDeb(t *testing.T, version string, files map[string]string) string {
	t.Helper()
	tree := filepath.Join(t.TempDir(), "sentineld")
	files["DEBIAN/control"] = "Package: sentineld\nVersion: " + version +
		"\nArchitecture: all\nMaintainer: test\nDescription: test\n"
	writeFiles(t, tree, files)
	run(t, "dpkg-deb", "--nocheck", "-Znone", "--root-owner-group", "--build", tree, tree+".deb")
	return tree + ".deb"
}

// writeFiles writes executable files below dir.
func writeFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o755); err != nil {
			t.Fatal(err)
		}
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}
