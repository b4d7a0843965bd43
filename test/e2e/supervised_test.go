package e2e

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
)

// notifySocket is the socket on which a service manager receives sd_notify(3) messages.
type notifySocket struct {
	t    *testing.T
	conn *net.UnixConn
}

// waitFor returns the next message that has a line with the given prefix.
func (s *notifySocket) waitFor(assignment string) string {
	s.t.Helper()
	if err := s.conn.SetReadDeadline(time.Now().Add(10 * time.Second)); err != nil {
		s.t.Fatal(err)
	}
	buffer := make([]byte, 4096)
	for {
		n, err := s.conn.Read(buffer)
		if err != nil {
			s.t.Fatalf("%s: %v", assignment, err)
		}
		if message := "\n" + string(buffer[:n]); strings.Contains(message, "\n"+assignment) {
			return message
		}
	}
}

// TestNodeNotifiesSystemd checks the sd_notify messages of a real process for
// startup, the watchdog, a failed and a successful reload, and shutdown. It also checks that SIGABRT, which
// a watchdog sends, never yields the exit status of a configuration error.
func TestNodeNotifiesSystemd(t *testing.T) {
	s := newEmptyLab(t).stage
	path := filepath.Join(t.TempDir(), "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	manager := &notifySocket{t, conn}
	n, err := s.Node(launcher.NodeOptions{
		Binary: paths.node, Env: []string{"NOTIFY_SOCKET=" + path, "WATCHDOG_USEC=1000000"},
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	manager.waitFor("READY=1")
	manager.waitFor("WATCHDOG=1")
	manager.waitFor("STATUS=leader; 1 node, 0 masters")

	good, err := os.ReadFile(n.ConfigPath())
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ more, status string }{
		{"prot 1\n", "STATUS=the last reload failed (see the log); leader"},
		{"loglevel verbose\n", "STATUS=leader"},
	} {
		if err := os.WriteFile(n.ConfigPath(), append(good, c.more...), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := n.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
		if m := manager.waitFor("RELOADING=1"); !strings.Contains(m, "\nMONOTONIC_USEC=") {
			t.Errorf("got the notification %q; want it to contain %q", m, "\nMONOTONIC_USEC=")
		}
		if m := manager.waitFor("READY=1"); !strings.Contains(m, "\n"+c.status) {
			t.Errorf("got the notification %q; want it to contain %v", m, "\n"+c.status)
		}
	}
	if log := n.Log(1 << 20); !strings.Contains(log, "sentineld.conf:") || !strings.Contains(log, "unknown directive") {
		t.Errorf("the fault is not reported:\n%s", log)
	}

	stopped := make(chan error, 1)
	go func() { stopped <- n.Stop() }()
	manager.waitFor("STOPPING=1")
	if err := <-stopped; err != nil || n.ExitCode() != 0 {
		t.Errorf("stopped: exit status %d, %v; want no error and 0", n.ExitCode(), err)
	}

	if err := n.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	manager.waitFor("READY=1")
	if err := n.Signal(syscall.SIGABRT); err != nil {
		t.Fatal(err)
	}
	select {
	case <-n.Ended():
	case <-time.After(15 * time.Second):
		t.Fatal("the node did not exit after SIGABRT")
	}
	if code := n.ExitCode(); code != -1 {
		t.Errorf("the node exited with status %d; want termination by the signal", code)
	}
	if log := n.Log(1 << 20); !strings.Contains(log, "SIGABRT") || !strings.Contains(log, "node.(*Node).Run") {
		t.Errorf("the log has no goroutine dump:\n%s", log)
	}
}
