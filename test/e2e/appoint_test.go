package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestGroupWithoutAMasterRecoversOrIsExplained covers groups in which every instance reports the replica role, and groups
// whose master dies before any node has seen it.
func TestGroupWithoutAMasterRecoversOrIsExplained(t *testing.T) {
	tier.Extended(t)
	l := newLab(t, "failover-brake 0")
	for name, try := range map[string]func(s *group){
		"fresh": freshInstallOfReplicas, "restarted": allRestartAsReplicas, "outside": masterReplicatesForeignData,
		"unseen": masterDiesAfterFirstStart, "emptied": formerMasterReturnsWithData,
		"copied":  replicaAnnouncesOtherAddress,
		"missing": oneInstanceStartsLate, "misconfigured": masterRestartsAsReplica, "keyless": keylessGroupCrashes,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			try(l.in(t).emptyGroup(name))
		})
	}
}

// waitExplains waits until the leader's failover blockers or warnings for the group contain the
// text.
func (s *group) waitExplains(what string) {
	s.t.Helper()
	s.eventually("the leader reports "+what, waitLimit, func(ctx context.Context) error {
		e, err := s.leader().Admin.ExplainMaster(ctx, &sentinelv1.ExplainMasterRequest{Name: s.Name})
		if text := fmt.Sprint(e.GetFailoverBlockers(), e.GetWarnings()); err == nil && !strings.Contains(text, what) {
			err = fmt.Errorf("got %s", text)
		}
		return err
	})
}

// unusedAddr returns the address of a server that is never started.
func (s *group) unusedAddr() string {
	s.t.Helper()
	r, err := s.stage.Redis(launcher.RedisOptions{Name: s.Name + "-gone"})
	s.must(err)
	return r.Addr()
}

// monitorWithReplicas makes the cluster monitor the group, with the first server as the master and
// the others as its replicas. The servers need not be running.
func (s *group) monitorWithReplicas() {
	s.t.Helper()
	quorum, after := int32(2), downAfter.Milliseconds()
	q := &sentinelv1.MonitorMasterRequest{
		Name: s.Name, Address: lab.Address(s.Servers[0].At),
		Options: &sentinelv1.MasterOptions{Quorum: &quorum, DownAfterMs: &after},
	}
	for _, v := range s.Servers[1:] {
		q.Replicas = append(q.Replicas, lab.Address(v.At))
	}
	s.eventually("monitor "+s.Name, waitLimit, func(ctx context.Context) error {
		_, err := s.Nodes[0].Admin.MonitorMaster(ctx, q)
		return err
	})
}

// freshInstallOfReplicas starts a new group in which every instance replicates from a master that
// does not exist. The first instance must become the master.
func freshInstallOfReplicas(s *group) {
	gone := s.unusedAddr()
	for n := range 3 {
		s.add(launcher.RedisOptions{Name: fmt.Sprint("fresh-", n), ReplicaOf: gone})
	}
	s.monitorWithReplicas()
	s.waitSettled(s.Servers[0])
}

// allRestartAsReplicas restarts every instance of a monitored group without data, as a replica of a
// master that does not exist. The former master must become the master again.
func allRestartAsReplicas(s *group) {
	s.Servers = s.newGroup(s.Name, groupOptions{}).Servers
	s.restartAsReplicas(s.Servers...)
	s.waitSettled(s.Servers[0])
}

// restartAsReplicas restarts servers without their files and with a configuration that names a
// master which is gone.
func (s *group) restartAsReplicas(servers ...*server) {
	s.t.Helper()
	gone := strings.Replace(s.unusedAddr(), ":", " ", 1)
	for _, v := range servers {
		s.must(v.Kill())
		s.appendConfig(v, "replicaof "+gone)
	}
	for _, v := range servers {
		s.restartEmpty(v)
	}
}

// masterRestartsAsReplica restarts only the master as an empty replica. The replica that has the
// data must take over long before down-after.
func masterRestartsAsReplica(s *group) {
	s.Servers = s.newGroup(s.Name, groupOptions{replicas: 1, downAfter: time.Minute}).Servers
	s.restartAsReplicas(s.Servers[0])
	began := time.Now()
	s.waitReplacedBy(s.Servers[1])
	s.t.Logf("replaced %v after the restart", time.Since(began))
	s.checkHasKey(s.Servers[1], "key")
}

// oneInstanceStartsLate starts a new group of replicas, one of which is down and might have data.
// The empty instance must be appointed only after both have responded.
func oneInstanceStartsLate(s *group) {
	gone := s.unusedAddr()
	first := s.add(launcher.RedisOptions{Name: "missing-0", ReplicaOf: gone})
	late := s.add(launcher.RedisOptions{Name: "missing-1", ReplicaOf: gone})
	s.must(late.Kill())
	s.monitorWithReplicas()
	s.waitExplains("REPLICAOF NO ONE and CONFIG REWRITE on " + first.At)
	s.sleep(5 * time.Second) // Without the missing instance, it would be appointed after 4 s.
	if role, err := first.Role(s.t.Context()); err != nil || role == "master" {
		s.t.Fatalf("%s has the role %q, %v; want a replica while an instance is missing", first.Name(), role, err)
	}
	s.must(late.Restart(s.t.Context()))
	s.waitSettled(first)
}

// keylessGroupCrashes crashes a group that had no keys, but whose master may have saved some since.
// A replica that restarts without its files must take over only after failover-timeout.
func keylessGroupCrashes(s *group) {
	const timeout = 4 * time.Second
	s.Servers = s.newGroup(s.Name, groupOptions{replicas: 1, config: []string{"save 3600 1"}}).Servers
	master, replica := s.Servers[0], s.Servers[1]
	s.setOption("failover_timeout_ms", &sentinelv1.MasterOptions{FailoverTimeoutMs: new(timeout.Milliseconds())})
	s.must(master.Client.Del(s.t.Context(), "key").Err())
	s.waitDataKnown(master)
	began := time.Now()
	s.must(launcher.KillAll(master.Process, replica.Process))
	s.restartEmpty(replica)
	s.waitNewMaster(master)
	if took := time.Since(began); took < timeout {
		s.t.Errorf("replaced after %v; want a wait of %v for the master", took, timeout)
	}
}

// masterReplicatesForeignData points the master at a server outside the group. All instances soon
// have the foreign data, so an operator must decide which instance is the master.
func masterReplicatesForeignData(s *group) {
	const patience = 5 * time.Second // Longer than the full resyncs take.
	s.Servers = s.newGroup(s.Name, groupOptions{downAfter: patience}).Servers
	master, other := s.Servers[0], s.emptyGroup("other")
	x := other.add(launcher.RedisOptions{Name: "other"})
	s.must(x.Client.Set(s.t.Context(), "foreign", 1, 0).Err())
	s.must(master.ReplicaOf(s.t.Context(), x))
	s.eventually("all have the foreign data", waitLimit, func(ctx context.Context) error {
		for _, v := range s.Servers {
			if n, err := v.Client.Exists(ctx, "foreign").Result(); err != nil || n != 1 {
				return fmt.Errorf("%s: %d, %w", v.Name(), n, err)
			}
		}
		return nil
	})
	s.waitExplains("REPLICAOF NO ONE and CONFIG REWRITE on " + master.At)
	s.sleep(patience + 2*downAfter)
	s.checkMasterUnchanged("the group replicated from a foreign master")
	s.must(master.ReplicaOf(s.t.Context(), nil))
	s.waitSettled(master)
}

// masterDiesAfterFirstStart kills the master right after its first start. The replica must take
// over.
func masterDiesAfterFirstStart(s *group) {
	follows := ""
	for n := range 2 {
		v, err := s.Add(launcher.RedisOptions{Name: fmt.Sprint("unseen-", n), ReplicaOf: follows})
		s.must(err)
		follows = v.At
	}
	master, replica := s.Servers[0], s.Servers[1]
	s.monitorWithReplicas()
	s.must(replica.Start(s.t.Context()))
	s.must(master.Start(s.t.Context()))
	s.must(master.Client.Set(s.t.Context(), "key", "value", 0).Err())
	s.eventually("the replica has the data", waitLimit, func(ctx context.Context) error {
		return replica.Client.Get(ctx, "key").Err()
	})
	s.must(master.Kill())
	if to := s.waitNewMaster(master); to != replica {
		s.t.Errorf("%s is the master; want the replica", to.Name())
	}
	s.must(replica.Client.Get(s.t.Context(), "key").Err())
}

// formerMasterReturnsWithData lets an empty replica take over in a group without persistence. The
// former master then returns with data after all. The group must be held, so that the data
// survives.
func formerMasterReturnsWithData(s *group) {
	s.Servers = s.newGroup(s.Name, groupOptions{replicas: 1}).Servers
	master, replica := s.Servers[0], s.Servers[1]
	x := s.emptyGroup("dump").add(launcher.RedisOptions{Name: "dump"})
	s.must(x.Client.Set(s.t.Context(), "old", 1, 0).Err())
	s.save(x)
	dump, err := os.ReadFile(filepath.Join(x.Dir(), "dump.rdb"))
	s.must(err)
	s.waitNoPersistenceKnown()
	s.waitDataKnown(master)
	s.must(master.Kill())
	s.must(replica.Kill())
	s.restartEmpty(replica)
	s.waitNewMaster(master)
	s.must(replica.Client.Set(s.t.Context(), "new", 1, 0).Err())
	s.must(os.WriteFile(filepath.Join(master.Dir(), "dump.rdb"), dump, 0o600))
	s.must(master.Restart(s.t.Context()))
	s.eventually("the group is held", waitLimit, func(ctx context.Context) error {
		m, err := s.Nodes[0].Master(ctx, s.Name)
		if err == nil && m.GetHold() == nil {
			err = fmt.Errorf("got %v", m)
		}
		return err
	})
	s.must(master.Client.Get(s.t.Context(), "old").Err())
}

// replicaAnnouncesOtherAddress starts a replica with a copy of another replica's configuration,
// including the announced address. The leader must report the conflict.
func replicaAnnouncesOtherAddress(s *group) {
	s.Servers = s.newGroup(s.Name, groupOptions{replicas: 1}).Servers
	s.emptyGroup("twin").add(launcher.RedisOptions{
		Name: "twin", ReplicaOf: s.Servers[0].At,
		Config: []string{fmt.Sprint("replica-announce-port ", s.Servers[1].Port())},
	})
	s.waitExplains("announces the address of another instance, " + s.Servers[1].At)
}

// appendConfig adds a line to the configuration file of a server.
func (s *group) appendConfig(v *server, line string) {
	s.t.Helper()
	f, err := os.OpenFile(filepath.Join(v.Dir(), "redis.conf"), os.O_APPEND|os.O_WRONLY, 0)
	s.must(err)
	_, err = fmt.Fprintln(f, line)
	s.must(errors.Join(err, f.Close()))
}
