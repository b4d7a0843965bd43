package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// dropLargeReplies returns an address that forwards to a node until the node has sent more than a handshake.
func (l *testLab) dropLargeReplies(n *node) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	l.must(err)
	l.t.Cleanup(func() { _ = listener.Close() })
	forward := func(client net.Conn) {
		defer func() { _ = client.Close() }()
		server, err := net.Dial("tcp", n.GRPCAddr())
		if err != nil {
			return
		}
		defer func() { _ = server.Close() }()
		go func() { _, _ = io.CopyN(client, server, 100) }()
		_, _ = io.Copy(server, client)
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go forward(client)
		}
	}()
	return listener.Addr().String()
}

// waitAdvice waits until status and doctor print want, without advice to start a node or to open a firewall.
func (l *testLab) waitAdvice(asked *node, want string) {
	l.t.Helper()
	for _, command := range []string{"status", "doctor"} {
		l.eventually(command+" prints "+want, waitLimit, func(context.Context) error {
			_, out, _ := execute(l.t, paths.ctl, command, "--endpoints", asked.GRPCAddr())
			if !strings.Contains(out, want) || containsAny(out, "firewall", "start sentineld") {
				return fmt.Errorf("it prints:\n%s", out)
			}
			return nil
		})
	}
}

func TestReadsSkipAnEndpointThatNeverResponds(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	working, hung := l.leader(), l.follower()
	read := func(first string, doctorExit int) {
		t.Helper()
		for command, want := range map[string]int{"status": 0, "nodes": 0, "doctor": doctorExit} {
			code, out, stderr := execute(t, paths.ctl, command, "--endpoints", first+","+working.GRPCAddr())
			if code != want || out == "" {
				t.Errorf("%s: got exit %d, want %d\n%s%s", command, code, want, out, stderr)
			}
		}
	}
	read(l.dropLargeReplies(hung), 0)
	l.must(hung.Freeze())
	defer func() { l.must(hung.Thaw()) }()
	read(hung.GRPCAddr(), 5)
}

func TestAdviceNamesWhatRunsAtTheAddressOfANode(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	asked, broken := l.leader(), l.follower()
	l.must(broken.Kill())
	other, err := net.Listen("tcp", broken.GRPCAddr())
	l.must(err)
	go func() {
		for conn, err := other.Accept(); err == nil; conn, err = other.Accept() {
			_ = conn.Close()
		}
	}()
	l.waitAdvice(asked, "find the program that listens on the gRPC port of node "+broken.Name())
	l.must(other.Close())

	// With an intact log, the node would know its cluster, and repair itself.
	l.truncateLog(broken)
	l.must(os.Remove(filepath.Join(dataDir(broken), "identity")))
	l.must(broken.Launch())
	l.waitAdvice(asked, "empty its data directory")
}

func TestTwoVotersAreNotHealthy(t *testing.T) {
	tier.Extended(t)
	l := newLabOn(t, []string{"127.0.0.2", "127.0.0.3", "127.0.0.1"})
	s := l.newGroup("two", groupOptions{replicas: 2, downAfter: steady.downAfter})
	asked, removed := l.Nodes[2], l.Nodes[0]
	l.makeLeader(asked)
	l.ctl(asked, 0, "status", "--wait", "healthy")
	roll := []string{"roll", s.Name, "--exec", "restart $PORT", "--dry-run"}
	const warning = "needed for the cluster's majority"
	if out := l.ctl(asked, 0, roll...); strings.Contains(out, warning) {
		t.Errorf("roll warns although three voters are up:\n%s", out)
	}

	l.ctl(asked, 0, "node", "remove", removed.Name(), "--yes")
	out := l.ctl(asked, 5, "status", "--wait", "healthy", "--max-wait", "1ms") + l.ctl(asked, 0, roll...)
	for _, want := range []string{"only two voters", "fix: add a third voter", warning} {
		if !strings.Contains(out, want) {
			t.Errorf("want %q in:\n%s", want, out)
		}
	}
	// All instances are on this host, so none can be drained.
	if out := l.ctl(asked, 4, "host", "drain", "127.0.0.1", "--dry-run"); !strings.Contains(out, warning) {
		t.Errorf("host drain does not warn:\n%s", out)
	}
}
