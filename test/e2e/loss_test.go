package e2e

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/writer"
)

// TestHistoryReportsLostBytes checks the data loss that history reports. If the old master's process survives,
// the number of bytes must be exact. If it crashes, the loss must be unknown or a lower bound.
// E2E_ROUNDS sets how often each case runs.
func TestHistoryReportsLostBytes(t *testing.T) {
	l := newLab(t)
	turn := parallelLimiter(2)
	for n := range rounds(t, 1) {
		for name, round := range map[string]func(*testLab, string){
			"cut-off": (*testLab).checkLossInPartition, "crashed": (*testLab).checkLossInCrash,
		} {
			name = fmt.Sprintf("%s-%d", name, n+1)
			t.Run(name, func(t *testing.T) {
				turn(t)
				round(l.in(t), name)
			})
		}
	}
}

// checkLossInPartition partitions a master together with an application until a replica takes over.
// The recorded loss must be exact, until the old master can accept writes again.
func (l *testLab) checkLossInPartition(name string) {
	var p *faultProxy
	s := l.newGroup(name, groupOptions{config: withoutReplPings(), proxied: func(addr string) string {
		p = newFaultProxy(l.t, addr)
		return p.addr()
	}})
	defer s.remove()
	master := s.Servers[0]
	w := s.writeTo(master,
		writer.Options{Prefix: "stray", Interval: busyInterval, ValueSize: len(value), StopOnError: true})
	p.block(allClients)
	to := s.waitNewMaster(master)
	p.block(noClients)
	var recorded *sentinelv1.Failover
	s.eventually("the exact loss is recorded", waitLimit, func(context.Context) error {
		recorded = s.failovers()[0]
		if recorded.GetLossKind() != sentinelv1.LossKind_LOSS_KIND_EXACT {
			return fmt.Errorf("%v", recorded)
		}
		return nil
	})
	w.Stop() // The application wrote until the old master was demoted.
	want := s.missingBytes(w, to)
	if want == 0 {
		l.t.Fatalf("%s is missing no writes: the partition did not take effect", to.Name())
	}
	l.t.Logf("history shows %d bytes; the new master is missing %d", recorded.GetLossBytes(), want)
	// The last write may have been executed, but the demotion closed the connection before the
	// reply was sent.
	if got := recorded.GetLossBytes(); got != want && got != want+failedWriteBytes(w) {
		l.t.Errorf("history reports %d lost bytes; %s is missing %d: %v", recorded.GetLossBytes(), to.Name(),
			want, recorded)
	}
	s.restartAsMaster(master)
	s.eventually("the loss is a lower bound after a restart as a master", waitLimit, func(context.Context) error {
		if f := s.failovers()[0]; f.GetLossKind() != sentinelv1.LossKind_LOSS_KIND_LOWER_BOUND {
			return fmt.Errorf("%v", f)
		}
		return nil
	})
}

// checkLossInCrash kills a master under writes and restarts it. The recorded loss must be unknown
// or a lower bound, and history must show when the replica was last in sync.
func (l *testLab) checkLossInCrash(name string) {
	s := l.newGroup(name, groupOptions{config: withoutReplPings()})
	defer s.remove()
	master := s.Servers[0]
	w := s.writeTo(master,
		writer.Options{Prefix: "stray", Interval: busyInterval, ValueSize: len(value), StopOnError: true})
	l.sleep(downAfter / 2)
	l.must(master.Kill())
	killedAt := time.Now()
	to := s.waitNewMaster(master)
	w.Stop()
	s.start("history", name).expectExit(exit.OK, " s before the switch (last seen in sync at ")
	if at := s.failovers()[0].GetLastInSyncAt().AsTime(); at.After(killedAt) {
		l.t.Errorf("the replica was last in sync at %v, after the crash at %v", at, killedAt)
	}
	// The write that was in flight may have been executed.
	most := s.missingBytes(w, to) + failedWriteBytes(w)
	l.must(master.Restart(l.t.Context()))
	s.waitSettled(to)
	recorded := s.failovers()[0]
	l.t.Logf("history shows %v, %d bytes; the new master is missing at most %d", recorded.GetLossKind(),
		recorded.GetLossBytes(), most)
	switch kind := recorded.GetLossKind(); {
	case kind == sentinelv1.LossKind_LOSS_KIND_UNKNOWN:
	case kind == sentinelv1.LossKind_LOSS_KIND_LOWER_BOUND && recorded.GetLossBytes() <= most:
	default:
		l.t.Errorf("history shows %v, %d bytes; %s is missing at most %d: %v", kind, recorded.GetLossBytes(), to.Name(),
			most, recorded)
	}
}

// withoutReplPings returns a configuration with which the replication stream contains only writes.
func withoutReplPings() []string {
	return []string{"repl-ping-replica-period 3600", "repl-timeout 3600"}
}

// missingBytes returns the size, in the replication stream, of the acknowledged writes that a
// server does not have.
func (s *group) missingBytes(w *writer.Writer, v *server) (bytes int64) {
	s.t.Helper()
	missing, err := writer.Missing(s.t.Context(), v.Client, w.Acknowledged())
	s.must(err)
	for _, write := range missing {
		bytes += write.Bytes()
	}
	return bytes
}

// failedWriteBytes returns the size of the write that failed, which the server may have executed
// all the same.
func failedWriteBytes(w *writer.Writer) int64 {
	n, first := w.Failures()
	if n == 0 {
		return 0
	}
	return first.Bytes()
}
