package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestRepeatedStallsNameTheSlowCommand runs a job that blocks the master for 2.5 s at a time.
func TestRepeatedStallsNameTheSlowCommand(t *testing.T) {
	tier.LongOnly(t)
	l := newDataLab(t)
	s := l.newGroup("m", groupOptions{replicas: 1, downAfter: 10 * time.Second, config: l.config})
	o := lab.Plain(s.Servers[0].At)
	o.ClientName, o.ReadTimeout = "report", waitLimit
	job := s.stage.Connect(o)
	stop := s.repeat(3*time.Second, func(ctx context.Context) { job.Do(ctx, "DEBUG", "SLEEP", "2.5") })
	f := s.waitReported(4*reportLimit, problem, "master_stalls", "times in the last 10 minutes", "DEBUG from client",
		"report took 2.5")
	stop()
	s.eventually("clients are served", waitLimit, func(ctx context.Context) error {
		if v, err := s.verdict(ctx, s.leader()); !slices.Contains(v.GetServedMasters(), s.Name) {
			return fmt.Errorf("got %v, %w", v, err)
		}
		return nil
	})
	s.checkHealthyWithout()
	s.runCommands(f)
	if d, _ := s.doctor(s.follower()); !d.hasFinding("master_stalls", "DEBUG") {
		t.Errorf("doctor reports %+v; want master_stalls", d)
	}
}

// fillAndWait writes 1,000 keys to the master, and waits until every node has read its offset after them.
func (s *group) fillAndWait(master *server) {
	s.t.Helper()
	s.must(master.Client.Eval(s.t.Context(), "for n = 1, 1000 do redis.call('SET', 'k' .. n, ARGV[1]) end return 1",
		nil, strings.Repeat("x", 100)).Err())
	for _, n := range s.Nodes {
		s.eventually(n.Name()+" has read the keys", 2*reportLimit, func(ctx context.Context) error {
			m, err := n.Master(ctx, s.Name)
			if got := master.In(m).GetObservation().GetOffsetBytes(); got < 100_000 {
				return fmt.Errorf("got the offset %d, %w", got, err)
			}
			return nil
		})
	}
}

func TestVanishedKeysAreReportedUntilARestore(t *testing.T) {
	tier.LongOnly(t)
	const code = "keys_vanished"
	s := newDataLab(t).newDataGroup(t, "m", groupOptions{replicas: 1})
	master := s.Servers[0]
	s.fillAndWait(master)
	backup := s.backUpData()
	s.must(master.Client.FlushAll(t.Context()).Err())
	s.runCommands(s.waitReported(2*reportLimit, warning, code, "not by expiry", "docs/guides/data-backup.md"))

	s.makeLeader(s.follower())
	s.sentinelctl("switchover", s.Name)
	s.waitSettled(s.Servers[1])
	v, err := s.verdict(t.Context(), s.follower())
	s.must(err)
	isOther := func(f *sentinelv1.Finding) bool { return f.GetCode() != code }
	if found := slices.DeleteFunc(v.GetFindings(), isOther); len(found) != 1 {
		t.Errorf("got %v after a new leader and a switchover; want one finding", found)
	}

	// A restore needs a replica that the contacted node has seen in sync, and a follower may not have read it yet.
	s.waitSeenLinked(master)
	s.waitReplIDKnown(s.Servers[1])
	s.waitReplIDKnown(master)
	s.startRestore(backup.Path).expectExit(exit.OK)
	s.waitFindingGone(code)
}

// TestEmptyRestartIsALossOnlyWithoutAReplica restarts two masters without persistence, of which one has a replica.
func TestEmptyRestartIsALossOnlyWithoutAReplica(t *testing.T) {
	tier.LongOnly(t)
	l := newLab(t)
	o := groupOptions{replicas: 1, downAfter: steady.downAfter, config: withoutPersistence}
	guarded, alone := l.newGroup("guarded", o), l.newGroup("alone", o)
	guarded.configureInFile(guarded.Servers[0], "repl-diskless-sync", "yes")
	guarded.configureInFile(guarded.Servers[0], "repl-diskless-sync-delay", "5")
	guarded.fillAndWait(guarded.Servers[0])
	alone.fillAndWait(alone.Servers[0])
	l.must(alone.Servers[1].Kill())
	alone.sentinelctl("forget", alone.Servers[1].At)
	l.crashAndStart(guarded.Servers[0].Process)
	l.crashAndStart(alone.Servers[0].Process)

	alone.waitReported(reportLimit, warning, "keys_vanished", "a period in which it restarted")
	guarded.waitNewMaster(guarded.Servers[0])
	guarded.waitFindingGone("keys_vanished")
}

func TestReplicaHarmsAreFindings(t *testing.T) {
	tier.LongOnly(t)
	l := newLab(t)
	s := l.newServers("m", steady)
	master, replica := s.Servers[0], s.Servers[1]
	for range 40 {
		s.must(s.client(master.At, "").Ping(t.Context()).Err())
	}
	s.configure(replica, "maxclients", "30")
	s.monitor(l.Nodes[0], steady)
	s.waitSettled(master)
	s.waitReported(reportLimit, problem, "promotion_harmful", replica.At, "maxclients 30")

	s.configure(replica, "replica-read-only", "no")
	s.must(replica.Client.Set(t.Context(), "n", "not a number", 0).Err())
	s.configure(replica, "replica-read-only", "yes")
	s.must(master.Client.Incr(t.Context(), "n").Err())
	f := s.waitReported(2*reportLimit, problem, "replica_rejected_commands", replica.At)
	if d, _ := l.doctor(s.follower()); !d.hasFinding(f.GetCode(), replica.At) || !d.hasFinding("promotion_harmful") {
		t.Errorf("doctor reports %+v; want both findings", d)
	}
	s.runCommands(f)
	s.eventually("the replica has the skipped write", waitLimit, func(ctx context.Context) error {
		_, err := replica.Client.Get(ctx, "n").Int()
		return err
	})
	s.waitSettled(master)
	s.waitFindingGone(f.GetCode())
}
