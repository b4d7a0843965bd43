//go:build linux

package systemd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	fixture "github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/network"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

const (
	// shortTimeout limits waits that should be brief. longTimeout limits waits that depend on
	// another component's timeout.
	shortTimeout = 30 * time.Second
	longTimeout  = 90 * time.Second
)

// lab is three hosts on one network.
type lab struct {
	network *network.Network
	hosts   []*host
	begun   time.Time
	clients clientSettings
}

// clientSettings are the settings with which applications connect to the Sentinel port.
type clientSettings struct {
	port, user, password string
	// tls is nil for plaintext connections.
	tls *tls.Config
}

// newLab boots the hosts, which can resolve each other's names.
func newLab(t *testing.T) *lab {
	t.Helper()
	l := &lab{begun: time.Now(), clients: clientSettings{port: "26379"}}
	var err error
	if l.network, err = network.New(); err != nil {
		t.Fatal(err)
	}
	for place := 1; place <= 3; place++ {
		h, err := newHost(l.network, place)
		if err != nil {
			t.Fatal(err)
		}
		l.hosts = append(l.hosts, h)
	}
	t.Cleanup(func() {
		if t.Failed() {
			l.dump(t)
		}
	})
	for _, h := range l.hosts {
		must(t, l.writeHostsFile(h, l.hosts))
	}
	boot(t, l.hosts)
	l.logf(t, "three hosts are up, %s", strings.TrimSpace(firstLine(sh(t, l.hosts[0], "systemctl", "--version"))))
	return l
}

// boot boots hosts concurrently.
func boot(t *testing.T, hosts []*host) {
	t.Helper()
	must(t, fixture.Each(hosts, func(h *host) error { return h.boot(t.Context()) }))
}

// writeHostsFile writes an /etc/hosts on h that lists h and others.
func (l *lab) writeHostsFile(h *host, others []*host) error {
	text := "127.0.0.1 localhost\n" + h.addr + " " + h.name + "\n"
	for _, o := range others {
		if o != h {
			text += o.addr + " " + o.name + "\n"
		}
	}
	return h.write("/etc/hosts", text, 0o644)
}

// logf logs a message with the time since the lab was created.
func (l *lab) logf(t *testing.T, format string, args ...any) {
	t.Helper()
	t.Logf("%6.1f s  %s", time.Since(l.begun).Seconds(), fmt.Sprintf(format, args...))
}

// dump logs the end of every host's journal.
func (l *lab) dump(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), shortTimeout)
	defer cancel()
	for _, h := range l.hosts {
		out, err := h.run(ctx, "journalctl", "--no-pager", "--lines=80", "--output=short-precise")
		if err != nil {
			out = fmt.Sprintf("no journal: %v\n%s", err, h.consoleTail())
		}
		t.Logf("--- %s\n%s", h.name, out)
	}
}

// poll waits for a condition on the hosts.
var poll = wait.Poller{Limit: shortTimeout, Interval: 50 * time.Millisecond}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// sh runs a command on a host and returns its trimmed output. It fails the test if the command
// fails.
func sh(t *testing.T, h *host, args ...string) string {
	t.Helper()
	out, err := h.run(t.Context(), args...)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return strings.TrimSpace(out)
}

// mustFail runs a command on a host and returns its error. It fails the test unless the command
// fails.
func mustFail(t *testing.T, h *host, args ...string) *commandError {
	t.Helper()
	out, err := h.run(t.Context(), args...)
	f, ok := errors.AsType[*commandError](err)
	if !ok {
		t.Fatalf("%s: %s returned %v; want a failure\n%s", h.name, strings.Join(args, " "), err, out)
	}
	return f
}

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndex(text, "\n")+1:]
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}

// api is the gRPC connection to the node of a host.
type api struct{ fixture.API }

func newAPI(addr string) (*api, error) {
	conn, err := fixture.DialAddr(net.JoinHostPort(addr, "26479"))
	return &api{conn}, err
}

// status returns the node's local view of its status.
func (a *api) status(ctx context.Context) (*sentinelv1.GetStatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	return a.Cluster.GetStatus(ctx, &sentinelv1.GetStatusRequest{Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL})
}

// leader waits until one of the given hosts, by default any host, is the leader, and returns that
// host.
func (l *lab) leader(t *testing.T, among ...*host) *host {
	t.Helper()
	if len(among) == 0 {
		among = l.hosts
	}
	var leader *host
	poll.For(t, "a leader", func(ctx context.Context) error {
		for _, h := range among {
			s, err := h.api.status(ctx)
			if err == nil && s.GetRole() == sentinelv1.NodeRole_NODE_ROLE_LEADER {
				leader = h
				return nil
			}
		}
		return errors.New("no node is the leader")
	})
	return leader
}

// others returns all hosts except the given ones.
func (l *lab) others(not ...*host) []*host {
	var out []*host
	for _, h := range l.hosts {
		if !slices.Contains(not, h) {
			out = append(out, h)
		}
	}
	return out
}

// awaitHealthy runs sentinelctl status --wait healthy, as an operator would, and then waits until
// every host is a voter and knows the leader.
func (l *lab) awaitHealthy(t *testing.T, asked *host) {
	t.Helper()
	begun := time.Now()
	sh(t, asked, "sentinelctl", "status", "--wait", "healthy", "--max-wait", "80s")
	poll.For(t, "every node is a voter and in contact with the leader", func(ctx context.Context) error {
		for _, h := range l.hosts {
			s, err := h.api.status(ctx)
			if err != nil {
				return fmt.Errorf("%s: %w", h.name, err)
			}
			if int(s.GetVoters()) != len(l.hosts) || s.GetLeaderNodeId() == "" || s.GetLoading() {
				return fmt.Errorf("%s: %v", h.name, s)
			}
		}
		return nil
	})
	l.logf(t, "%s: sentinelctl status --wait healthy, after %.1f s", asked.name, time.Since(begun).Seconds())
}

func formatAddr(a *sentinelv1.Address) string {
	return net.JoinHostPort(a.GetHost(), strconv.Itoa(int(a.GetPort())))
}
