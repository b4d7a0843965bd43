package e2e

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// waitService waits until every running node gives a verdict on the group's clients.
func (s *group) waitService(want sentinelv1.Service) {
	s.t.Helper()
	s.eventually("every node reports "+want.String(), 2*waitLimit, func(ctx context.Context) error {
		for _, n := range s.Cluster.Running() {
			if v, err := s.verdict(ctx, n); err != nil || v.GetService() != want {
				return fmt.Errorf("%s reports %v, %w", n.Name(), v, err)
			}
		}
		return nil
	})
}

// TestRefusedLoginsFailOnlyIfNoApplicationLogsIn runs an application and a scanner on the same host.
func TestRefusedLoginsFailOnlyIfNoApplicationLogsIn(t *testing.T) {
	tier.LongOnly(t)
	l := newLab(t, "user app on >first +@all")
	s := l.newGroup("m", steady)
	// lookUp opens a new connection to each node in turn, until a node gives the address.
	lookUp := func(ctx context.Context, password string) {
		for _, n := range l.Nodes {
			c := redis.NewSentinelClient(&redis.Options{Addr: n.Addr(), Username: "app", Password: password})
			err := c.GetMasterAddrByName(ctx, s.Name).Err()
			if _ = c.Close(); err == nil {
				return
			}
		}
	}
	s.waitService(sentinelv1.Service_SERVICE_SERVED)

	defer l.repeat(time.Second, func(ctx context.Context) { lookUp(ctx, "guess") })()
	s.waitSeverity(sentinelv1.Severity_SEVERITY_WARNING, "logins_refused", "127.0.0.1 (Sentinel port)")
	s.waitService(sentinelv1.Service_SERVICE_UNKNOWN)

	var password atomic.Value
	password.Store("first")
	defer l.repeat(time.Second, func(ctx context.Context) { lookUp(ctx, fmt.Sprint(password.Load())) })()
	s.waitService(sentinelv1.Service_SERVICE_SERVED)

	for _, n := range l.Nodes {
		config, err := os.ReadFile(n.ConfigPath())
		l.must(err)
		l.must(n.WriteConfig(bytes.Replace(config, []byte(">first"), []byte(">second"), 1)))
		l.must(n.Reload())
	}
	s.waitService(sentinelv1.Service_SERVICE_FAILING)

	password.Store("second")
	s.waitService(sentinelv1.Service_SERVICE_SERVED)

	password.Store("mistake")
	s.waitService(sentinelv1.Service_SERVICE_FAILING)
}
