package e2e

import (
	"os"
	"os/exec"
	"testing"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

func TestGuideReplacesDeadHost(t *testing.T) { replaceHost(t, "dead") }

func TestGuideReplacesRetiringHostWithTLS(t *testing.T) { replaceHost(t, "retiring", "--tls") }

// replaceHost runs the guide's commands on four hosts. The script describes args.
func replaceHost(t *testing.T, args ...string) {
	t.Helper()
	tier.Extended(t)
	if os.Getenv(namespaceEnv) == "" {
		runInNamespaces(t)
		return
	}
	cmd := exec.CommandContext(t.Context(), "testdata/replace_host.sh",
		append([]string{paths.node, paths.ctl, "../../docs/guides/replace-host.md", t.TempDir()}, args...)...)
	// With a pipe, Run would wait for the hosts, which exit only with the PID namespace.
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
}
