package daemon

import (
	"fmt"
	"strings"
	"testing"
)

func TestRenameCommandAppliesToTheSentinelPort(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		long := strings.Repeat("Ab", 20)
		r := w.reloadable(`rename-command SHUTDOWN ""`, "rename-command ACL first", "rename-command first "+long,
			"rename-command COMMAND ping", `rename-command FLUSHALL ""`)
		for _, command := range []string{"SHUTDOWN", "shutdown", "ACL WHOAMI", "first WHOAMI", "COMMAND"} {
			if _, err := r.command(strings.Fields(command)...); !strings.Contains(fmt.Sprint(err), "unknown command") {
				t.Errorf("%s: got %v; want an unknown command", command, err)
			}
		}
		for command, want := range map[string]string{long + " WHOAMI": "default", "PING": "PONG"} {
			if got, err := r.command(strings.Fields(command)...); fmt.Sprint(got) != want {
				t.Errorf("%s: got %v, %v; want %s", command, got, err, want)
			}
		}
		r.stopAndCheck()
	})
}
