package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// waitStatusWarning waits until the leader's status has a warning with the code and the words, and returns it.
func (s *group) waitStatusWarning(code string, words ...string) (found *sentinelv1.Finding) {
	s.t.Helper()
	s.eventually("the status has the warning "+code, 2*waitLimit, func(ctx context.Context) error {
		v, err := s.verdict(ctx, s.leader())
		for _, f := range v.GetFindings() {
			isMissing := func(w string) bool { return !strings.Contains(f.GetText(), w) }
			if f.GetCode() == code && f.GetSeverity() == sentinelv1.Severity_SEVERITY_WARNING &&
				!slices.ContainsFunc(words, isMissing) {
				found = f
				return nil
			}
		}
		return fmt.Errorf("the verdict is %v, %w; want %q", v, err, words)
	})
	return found
}

// TestUserMissingOnReplicaIsReported creates a user on the master and on only one of two replicas.
func TestUserMissingOnReplicaIsReported(t *testing.T) {
	tier.Extended(t)
	const code, createUser = "users_missing", "SETUSER app on >secret +ping"
	l := newLab(t)
	options := groupOptions{replicas: 2, downAfter: steady.downAfter}
	s := l.newServers("m", options)
	master, incomplete := s.Servers[0], s.Servers[2]
	s.acl(master, createUser)
	s.acl(s.Servers[1], createUser)
	s.monitor(l.Nodes[0], options)
	s.waitSettled(master)

	f := s.waitStatusWarning(code, incomplete.At, "on the master: app")
	version, err := master.Info(t.Context(), "server", "redis_version")
	s.must(err)
	want := []string{"sentinelctl diff m"}
	if detector.IsRedis7OrLater(version) {
		want = []string{"sentinelctl set m replicate-users=yes"}
	}
	if !slices.Equal(f.GetCommands(), want) {
		t.Errorf("got the commands %q; want %q", f.GetCommands(), want)
	}
	if d, _ := l.doctor(s.leader()); !d.hasFinding(code, incomplete.At) || d.hasFinding(code, s.Servers[1].At) {
		t.Errorf("got %+v; want %s only for %s", d, code, incomplete.At)
	}

	s.acl(incomplete, createUser)
	if d, _ := l.doctor(s.leader()); d.hasFinding(code) {
		t.Errorf("got %+v after the user was created; want no %s", d, code)
	}
	s.waitFindingGone(code)
}

// TestPortlessReplicationClientIsReported sends SYNC and discards the stream, like redis-cli --replica.
func TestPortlessReplicationClientIsReported(t *testing.T) {
	tier.LongOnly(t)
	const code = "replication_client"
	s := newLab(t).newGroup("m", steady)
	master := s.Servers[0]
	s.setFence(true)
	client, err := new(net.Dialer).DialContext(t.Context(), "tcp", master.At)
	s.must(err)
	defer func() { _ = client.Close() }()
	connectedAt := time.Now()
	_, err = io.WriteString(client, "SYNC\r\n")
	s.must(err)
	go func() { _, _ = io.Copy(io.Discard, client) }()

	s.waitStatusWarning(code, master.At, "without a listening port on 127.0.0.1")
	if took := time.Since(connectedAt); took < detector.PortlessClientGrace {
		t.Errorf("the client was reported after %v; want at least %v", took, detector.PortlessClientGrace)
	}
	s.must(client.Close())
	s.waitFindingGone(code)
}
