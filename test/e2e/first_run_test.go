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
	"time"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// waitOutput waits until the text that ask returns contains want.
func (l *testLab) waitOutput(who, want string, ask func(context.Context) string) {
	l.t.Helper()
	l.eventually(who+" prints "+want, waitLimit, func(ctx context.Context) error {
		if got := ask(ctx); !strings.Contains(got, want) {
			return fmt.Errorf("got %q", got)
		}
		return nil
	})
}

// startAndWaitLog starts sentineld and waits until its log contains want.
func (l *testLab) startAndWaitLog(name, want string, args ...string) {
	l.t.Helper()
	p, err := l.stage.Program(launcher.ProgramOptions{Name: name, Path: paths.node, Args: args})
	l.must(err)
	l.must(p.Launch())
	l.waitOutput(name, want, func(context.Context) string { return p.Log(64 << 10) })
}

// TestFirstRunMistakesGetHelpfulMessages checks the messages that a new user sees: a node prints the
// next step, reports to every plaintext client that it requires TLS, and names the cause if a master's
// port is wrong.
func TestFirstRunMistakesGetHelpfulMessages(t *testing.T) {
	tier.Extended(t)
	f := &secureLab{testLab: newEmptyLab(t), certs: t.TempDir()}
	if code, _, stderr := execute(t, paths.ctl, "tls", "init", "--dir", f.certs, "node.example"); code != 0 {
		t.Fatal(stderr)
	}
	resp, grpc, web := f.port(), f.port(), f.port()
	f.endpoints = []string{fmt.Sprint("127.0.0.1:", grpc)}
	lines := append(f.tlsDirectives(resp), "tls-cluster yes", "http-tls yes", "requirepass door",
		fmt.Sprint("grpc-port ", grpc), fmt.Sprint("raft-port ", f.port()), fmt.Sprint("http-port ", web))
	f.startAndWaitLog("node",
		fmt.Sprintf("sentinelctl --endpoints %s monitor mymaster 127.0.0.1 6379 1\nDashboard: https://127.0.0.1:%d/\n",
			f.endpoints[0], web),
		strings.Fields("--dev --"+strings.Join(lines, " --"))...)
	f.waitHealthy("the node is the leader")

	const nodeRequiresTLS, portRequiresTLS = "this node requires TLS", "this port requires TLS"
	f.startAndWaitLog("proxy", nodeRequiresTLS, "proxy", "--endpoints", f.endpoints[0], "--proxy", "m",
		fmt.Sprint(f.port()))
	for _, want := range []string{nodeRequiresTLS, "--cacert", "--tls-from"} {
		f.waitOutput("sentinelctl", want, func(context.Context) string {
			_, _, stderr := execute(t, paths.ctl, "masters", "--endpoints", f.endpoints[0])
			return stderr
		})
	}
	f.waitOutput("the Sentinel port", "-ERR "+portRequiresTLS, func(context.Context) string {
		return sendPlaintext(resp, "PING\r\n")
	})
	f.waitOutput("the HTTP port", "400 Bad Request\r\n\r\n"+portRequiresTLS, func(context.Context) string {
		return sendPlaintext(web, "GET /readyz HTTP/1.0\r\n\r\n")
	})

	if out := f.adminCtl("monitor", "m", "127.0.0.1", fmt.Sprint(f.port()), "1"); !strings.Contains(out,
		"does not respond yet: connection refused") {
		t.Errorf("monitor at a wrong port: got %q; want the cause", out)
	}
	for _, command := range []string{"masters", "explain m", "doctor"} {
		f.waitOutput(command, "connection refused", func(context.Context) string {
			out, _ := f.ctl("", "door", strings.Fields(command)...)
			return out
		})
	}
}

// TestMessagesOfSingleNodeWithPassword checks that a standalone proxy without credentials suggests its own
// flags, and that messages use the singular for a count of one.
func TestMessagesOfSingleNodeWithPassword(t *testing.T) {
	tier.Extended(t)
	f := &secureLab{testLab: newEmptyLab(t)}
	grpc, dir := fmt.Sprint(f.port()), t.TempDir()
	password, backup := filepath.Join(dir, "password"), filepath.Join(dir, "backup")
	f.must(os.WriteFile(password, []byte("door"), 0o600))
	f.startAndWaitLog("node", "feature level raised", "--dev", "--requirepass", "door", "--port", "0", "--http-port",
		"0", "--grpc-port", grpc, "--raft-port", fmt.Sprint(f.port()))
	f.startAndWaitLog(
		"proxy",
		"authentication required: provide a password, and a user name unless you use the default user; use --password-file FILE and --login USER",
		"proxy",
		"--endpoints",
		"127.0.0.1:"+grpc,
		"--proxy",
		"m",
		fmt.Sprint(f.port()),
	)

	for _, step := range []struct {
		args []string
		want string
	}{
		{[]string{"monitor", "m", "127.0.0.1", fmt.Sprint(f.port()), "2"}, "the cluster has only 1 voter, "},
		{[]string{"status"}, "the cluster has only 1 voter\n"},
		{[]string{"backup", backup}, "1 master of cluster"},
	} {
		f.waitOutput(step.args[0], step.want, func(context.Context) string {
			_, stdout, stderr := execute(t, paths.ctl,
				append(step.args, "--endpoints", "127.0.0.1:"+grpc, "--password-file", password)...)
			return stdout + stderr
		})
	}
}

// sendPlaintext sends a request without TLS, and returns the whole response or the text of the
// connection error.
func sendPlaintext(port int, request string) string {
	c, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
	if err != nil {
		return err.Error()
	}
	defer func() { _ = c.Close() }()
	_ = c.SetDeadline(time.Now().Add(waitLimit))
	_, _ = io.WriteString(c, request)
	answer, err := io.ReadAll(c)
	if err != nil {
		return err.Error()
	}
	return string(answer)
}
