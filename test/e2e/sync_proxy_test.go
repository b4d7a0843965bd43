package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// standaloneProxy is a process of `sentineld proxy` for the master m.
type standaloneProxy struct {
	*proxyClient
	process  *launcher.Process
	httpPort int
}

// startStandaloneProxy starts a standalone proxy, and returns it with a client that uses password.
func (l *testLab) startStandaloneProxy(name, password string, flags ...string) *standaloneProxy {
	l.t.Helper()
	p := &standaloneProxy{proxyClient: l.newProxyClient()}
	p.Client = l.client(p.at, password)
	var err error
	p.httpPort, err = l.stage.Port()
	l.must(err)
	args := []string{"proxy", "--proxy", "m", p.port(), "--http-port", strconv.Itoa(p.httpPort), "--endpoints"}
	p.process, err = l.stage.Program(launcher.ProgramOptions{
		Name: name, Path: paths.node, Args: slices.Concat(args, l.GRPCAddrs(), flags),
	})
	l.must(err)
	l.must(p.process.Launch())
	return p
}

// waitProxyz waits until /proxyz has the status code and contains the text.
func (p *standaloneProxy) waitProxyz(code int, text string) {
	p.t.Helper()
	p.eventually("/proxyz reports "+text, waitLimit, func(context.Context) error {
		r, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/proxyz", p.httpPort))
		if err != nil {
			return err
		}
		defer func() { _ = r.Body.Close() }()
		body, err := io.ReadAll(r.Body)
		if err == nil && (r.StatusCode != code || !strings.Contains(string(body), text)) {
			err = fmt.Errorf("it is %d: %s", r.StatusCode, body)
		}
		return err
	})
}

// TestStandaloneProxyInSynchronousMode checks that a standalone proxy serves a synchronous master
// only with Redis credentials, follows a switchover, and needs no majority while the members
// acknowledge.
func TestStandaloneProxyInSynchronousMode(t *testing.T) {
	tier.Extended(t)
	const password = "redis-secret"
	l := newLab(t)
	s := l.newGroup("m", groupOptions{password: password})
	file := filepath.Join(t.TempDir(), "password")
	l.must(os.WriteFile(file, []byte(password+"\n"), 0o600))
	p := l.startStandaloneProxy("with-credentials", password, "--redis-password-file", file, "--proxy-wait", "60")
	p.waitRoutesTo(s.Servers[0])
	l.ctl(l.Nodes[0], 0, "set", "m", "sync-replication", "on")
	s.waitMembers(s.Servers[1:]...)
	l.must(p.Set(t.Context(), "k", "before", 0).Err())

	refusing := l.startStandaloneProxy("without-credentials", password)
	refusing.waitProxyz(http.StatusServiceUnavailable, "--redis-password-file FILE")
	l.eventually("the proxy logs the reason", waitLimit, func(context.Context) error {
		if log := refusing.process.Log(1 << 16); !strings.Contains(log, "has no Redis credentials") {
			return fmt.Errorf("its log is %s", log)
		}
		return nil
	})
	l.must(refusing.process.Stop())

	l.ctl(l.Nodes[0], 0, "switchover", "m")
	master := s.waitNewMaster(s.Servers[0])
	p.waitRoutesTo(master)
	s.waitMembers(s.others(master)...)

	l.must(launcher.KillAll(l.Nodes[0].Process, l.Nodes[1].Process))
	l.must(p.Set(t.Context(), "k", "without a majority", 0).Err())
	member := s.Servers[0]
	l.must(member.Freeze())
	patient := p.WithTimeout(waitLimit)
	replied := make(chan error, 1)
	go func() { replied <- patient.Set(t.Context(), "k", "held", 0).Err() }()
	p.waitProxyz(http.StatusServiceUnavailable, "no acknowledgement from in-sync replica "+member.Addr())
	l.must(member.Thaw())
	p.waitProxyz(http.StatusOK, "ok")
	l.must(<-replied)
	l.must(p.process.Stop())
}
