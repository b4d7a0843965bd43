package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
	"github.com/raftsentinel/raftsentinel/test/writer"
)

// TestFenceAdjustsAndRestoresMinReplicasToWrite checks that a fenced master requires all of its replicas
// for writes, and promptly stops requiring one that dies. A new master requires no replica at first.
// When the fence is turned off, all instances get their original settings back.
func TestFenceAdjustsAndRestoresMinReplicasToWrite(t *testing.T) {
	l := newLab(t)
	s := l.newGroup("fence", groupOptions{config: []string{"min-replicas-max-lag 7"}})
	s.setFence(true)
	master := s.Servers[0]
	s.waitMinReplicas(master, "2 4")
	for round := range rounds(t, 2) {
		replica := s.Servers[1]
		if replica == master {
			replica = s.Servers[2]
		}
		w := s.writeTo(master, writer.Options{Prefix: "outage", Interval: busyInterval})
		s.must(replica.Kill())
		s.waitMinReplicas(master, "1 4")
		s.eventually("writes continue", waitLimit, w.Progress(2))
		w.Stop()
		t.Logf("round %d: writes were refused for %v after a replica had died", round,
			writer.LongestGap(w.Acknowledged(), time.Time{}))
		s.must(replica.Restart(t.Context()))
		s.waitMinReplicas(master, "2 4")

		s.must(master.Kill())
		to := s.waitNewMaster(master)
		s.must(to.Client.Set(t.Context(), "after", round, 0).Err())
		s.must(master.Restart(t.Context()))
		s.waitSettled(to)
		s.waitMinReplicas(to, "2 4")
		s.waitMinReplicas(master, "0 7")
		master = to
	}
	id := "fenced"
	s.switchover(id, nil)
	if row := s.waitSwitchoverEnd(id); !row.GetSwitched() {
		t.Errorf("%v", row)
	}
	s.waitMinReplicas(s.waitAgreedMaster(nil), "2 4")
	s.setFence(false)
	for _, v := range s.Servers {
		s.waitMinReplicas(v, "0 7")
		dir, err := v.Client.ConfigGet(t.Context(), "dir").Result()
		s.must(err)
		if text, err := os.ReadFile(filepath.Join(dir["dir"], "redis.conf")); err != nil ||
			strings.Contains(string(text), "min-replicas-to-write 2") {
			t.Errorf("%s: %v: its configuration file still has the fence's setting:\n%s", v.Name(), err, text)
		}
	}
	s.setFence(true)
	s.waitMinReplicas(s.waitAgreedMaster(nil), "2 4")
	s.setFence(false)
	if _, err := s.Nodes[0].Admin.RemoveMaster(t.Context(), &sentinelv1.RemoveMasterRequest{Name: s.Name}); err != nil {
		t.Fatal(err)
	}
	for _, v := range s.Servers { // No node would restore the setting after the removal.
		if c, err := v.Client.ConfigGet(t.Context(), "min-replicas-to-write").Result(); err != nil ||
			c["min-replicas-to-write"] != "0" {
			t.Errorf("%s was left with %v, %v; want 0", v.Name(), c, err)
		}
	}
}

// setFence turns the fence option on or off. It retries until the feature level allows the option.
func (s *group) setFence(on bool) {
	s.t.Helper()
	s.eventually("the fence is set", waitLimit, func(ctx context.Context) error {
		_, err := s.Nodes[0].Admin.UpdateMaster(ctx, &sentinelv1.UpdateMasterRequest{
			Name: s.Name, Options: &sentinelv1.MasterOptions{Fence: &on},
			UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{"fence"}},
		})
		return err
	})
}

// waitMinReplicas waits until a server has the given min-replicas-to-write and
// min-replicas-max-lag.
func (s *group) waitMinReplicas(v *server, want string) {
	s.t.Helper()
	s.eventually(v.Name()+" has the limits "+want, waitLimit, func(ctx context.Context) error {
		c, err := v.Client.ConfigGet(ctx, "min-replicas-*").Result()
		if got := c["min-replicas-to-write"] + " " + c["min-replicas-max-lag"]; err != nil || got != want {
			return fmt.Errorf("it has %s, %w", got, err)
		}
		return nil
	})
}

// TestFenceLimitsSplitBrainInAPartition partitions the master, alone or with a replica, while
// applications write on both sides. With a fence, the master rejects writes soon after it loses its
// replicas. Without a fence, it accepts writes until the partition ends, and they are lost.
func TestFenceLimitsSplitBrainInAPartition(t *testing.T) {
	tier.Extended(t)
	if os.Getenv(namespaceEnv) == "" {
		runInNamespaces(t)
		return
	}
	l, net, nodes, hosts := newHosts(t, 3)
	for _, fence := range []bool{true, false} {
		for _, replicas := range []int{1, 2} {
			t.Run(fmt.Sprintf("fence %t, %d replicas", fence, replicas), func(t *testing.T) {
				l := l.in(t)
				count := 1 // One round without a fence shows that the test can detect split-brain.
				if fence {
					count = rounds(t, 1)
				}
				for round := range count {
					s := l.newGroup(fmt.Sprintf("cut-%t-%d-%d", fence, replicas, round), groupOptions{
						replicas: 1, downAfter: 2 * time.Second, masterHost: hosts[0], replicaHost: hosts[1],
					})
					master, beside := s.Servers[0], hosts[0]
					if replicas == 2 { // One replica on each side of the partition.
						beside = hosts[2]
						s.add(launcher.RedisOptions{Name: s.Name + "-beside", Host: beside, ReplicaOf: master.At})
						s.waitSettled(master)
					}
					if fence {
						s.setFence(true)
						s.waitMinReplicas(master, fmt.Sprint(replicas, " 4"))
					}
					old, now := s.increment(master), s.increment(s.Servers[1])
					s.eventually("the master accepts writes", waitLimit, old.Progress(1))
					others := slices.Concat(nodes, hosts[1:2])
					s.must(errors.Join(net.CutOff(hosts[0], others...), net.CutOff(beside, others...)))
					to := s.waitNewMaster(master)
					l.sleep(7 * time.Second)
					s.eventually("the new master accepts writes", waitLimit, now.Progress(1))
					old.Stop()
					now.Stop()
					both := old.Acknowledged()[old.Count()-1].Acked.Sub(now.Acknowledged()[0].Acked)
					t.Logf("round %d: the split-brain lasted %v", round, both)
					if fence == (both > 5*time.Second) {
						t.Errorf(
							"round %d: want split-brain throughout without a fence, and only briefly with one",
							round,
						)
					}
					s.must(net.Heal())
					s.waitSettled(to)
					s.setFence(false)
					s.remove()
				}
			})
		}
	}
}

// increment starts an application that writes a single key. A former master with many keys of its
// own would be quarantined.
func (s *group) increment(v *server) *writer.Writer {
	return s.startWriter(writer.Options{Interval: busyInterval}, func(ctx context.Context, _ *writer.Write) error {
		return v.Client.Incr(ctx, "acknowledged").Err()
	})
}
