package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestGoRedisSurvivesMasterCrashWithoutErrors checks that the application's outage lasts about as long
// as the failover, that no command fails, and that no write is lost.
func TestGoRedisSurvivesMasterCrashWithoutErrors(t *testing.T) {
	tier.Extended(t)
	runAlone(t)
	l := newLab(t)
	s := l.newGroup("crash", groupOptions{})
	a := s.newApp(l.GRPCAddrs()...)
	master := s.Servers[0]
	l.must(s.KillAfterReplication(t.Context(), master))
	to := s.waitNewMaster(master)
	a.waitProgress()
	outage := a.stopAndMeasureOutage()
	t.Logf("no write was acknowledged for %v, down-after is %v", outage, downAfter)
	if outage < downAfter/2 || outage > 3*downAfter {
		t.Errorf("no write was acknowledged for %v, down-after is %v", outage, downAfter)
	}
	a.checkNoFailures()
	a.checkNoLoss(to)
}

// TestGoRedisLeavesOldMasterAfterForcedFailover checks that all connections leave a running master after a forced failover,
// including connections with a blocked command.
func TestGoRedisLeavesOldMasterAfterForcedFailover(t *testing.T) {
	tier.Extended(t)
	runAlone(t)
	l := newLab(t)
	s := l.newGroup("forced", groupOptions{})
	a := s.newApp(l.GRPCAddrs()...)
	former := s.Servers[0]
	popped := make(chan error, 1)
	go func() { popped <- a.rdb.BLPop(t.Context(), 0, "queue").Err() }()
	l.eventually("a command is blocked", waitLimit, func(ctx context.Context) error {
		list, err := former.Client.Do(ctx, "CLIENT", "LIST").Text()
		if !strings.Contains(list, "cmd=blpop") {
			return fmt.Errorf("%s, %w", list, err)
		}
		return nil
	})
	begun := time.Now()
	_, err := l.Nodes[1].Admin.FailoverMaster(t.Context(), &sentinelv1.FailoverMasterRequest{Name: s.Name, Force: true})
	l.must(err)
	s.waitNewMaster(former)
	l.eventually("all connections to the former master close", waitLimit, func(ctx context.Context) error {
		if n, err := appConnections(ctx, former); err != nil || n > 0 {
			return fmt.Errorf("%d are left, %w", n, err)
		}
		return nil
	})
	t.Logf("all connections left the former master within %v of the failover command", time.Since(begun))
	a.waitProgress()
	l.must(a.rdb.RPush(t.Context(), "queue", "x").Err())
	select {
	case err := <-popped:
		l.must(err)
	case <-time.After(waitLimit):
		t.Error("the blocked command was not repeated on the new master")
	}
	outage := a.stopAndMeasureOutage()
	t.Logf("no write was acknowledged for %v", outage)
	if outage > downAfter {
		t.Errorf("no write was acknowledged for %v; want at most %v", outage, downAfter)
	}
	a.checkNoFailures()
}

// TestGoRedisUsesAnotherNodeIfWatchedNodeFreezes freezes the master together with the node that the
// client watches, as if they shared a host. The client must ask another node. Commands that wait for the
// frozen master fail with a read timeout, which go-redis does not retry.
func TestGoRedisUsesAnotherNodeIfWatchedNodeFreezes(t *testing.T) {
	tier.Extended(t)
	runAlone(t)
	l := newLab(t)
	s := l.newGroup("host", groupOptions{})
	watched := l.follower()
	a := s.newApp(append([]string{watched.GRPCAddr()}, l.Without(watched).GRPCAddrs()...)...)
	l.must(watched.Freeze())
	l.must(s.Servers[0].Freeze())
	a.waitProgress()
	outage := a.stopAndMeasureOutage()
	t.Logf("no write was acknowledged for %v", outage)
	// The limit covers the read timeout, the delay before the client asks, and the time that the
	// request waits for the frozen node.
	if outage > 8*time.Second {
		t.Errorf("no write was acknowledged for %v; want at most %v", outage, 8*time.Second)
	}
	l.must(watched.Thaw())
	l.must(s.Servers[0].Thaw())
	s.waitNewMaster(s.Servers[0])
}

// TestGoRedisKeepsWritingWithoutLeader kills two of three nodes. The client must report that the master's
// address is stale, and the application must keep writing.
func TestGoRedisKeepsWritingWithoutLeader(t *testing.T) {
	tier.Extended(t)
	runAlone(t)
	l := newLab(t)
	s := l.newGroup("alone", groupOptions{})
	a := s.newApp(l.GRPCAddrs()...)
	stale := make(chan client.Update)
	go func() {
		was := false
		for u, err := range a.cluster.Watch(t.Context(), s.Name) {
			if err == nil && u.Stale != was {
				was = u.Stale
				select {
				case stale <- u:
				case <-t.Context().Done():
					return
				}
			}
		}
	}()
	becomes := func(want bool) {
		t.Helper()
		select {
		case u := <-stale:
			if u.Stale != want || want && u.Age < 2*time.Second {
				t.Errorf("got the unexpected update %+v", u)
			}
		case <-time.After(waitLimit):
			t.Fatalf("the watch sent no update with stale = %v", want)
		}
	}
	for _, n := range l.Nodes[:2] {
		l.must(n.Kill())
	}
	becomes(true)
	begun := time.Now()
	m, err := a.cluster.Master(t.Context(), s.Name)
	if err != nil || !m.Stale || m.Age <= 0 || m.Addr != s.Servers[0].At || time.Since(begun) > 2*time.Second {
		t.Errorf("without a leader: %+v, %v after %v", m, err, time.Since(begun))
	}
	a.waitProgress()
	for _, n := range l.Nodes[:2] {
		l.must(n.Start(t.Context()))
	}
	becomes(false)
	l.eventually("a leader confirms the master's address", waitLimit, func(ctx context.Context) error {
		if m, err = a.cluster.Master(ctx, s.Name); err == nil && m.Stale {
			err = errors.New("still stale")
		}
		return err
	})
	if outage := a.stopAndMeasureOutage(); outage > downAfter {
		t.Errorf("no write was acknowledged for %v, although the master was up; want at most %v", outage, downAfter)
	}
	a.checkNoFailures()
	a.checkNoLoss(s.Servers[0])
	s.checkNoFailover()
}
