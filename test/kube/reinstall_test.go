package kube

import (
	"context"
	"fmt"
	"strings"
	"testing"
)

// TestReinstalledGroupUsesItsNewestVolume removes a group as the guide says, and installs it again over its volumes.
func TestReinstalledGroupUsesItsNewestVolume(t *testing.T) {
	nodes := newLongRelease(t, "hub", "chart")
	nodes.helm("redis.enabled=false")
	nodes.waitReady()
	r := sharedGroup(t, nodes, "till", 7001, "redis.replicas=3")
	r.startServiceWriter()
	r.runFaults(installed, fault{name: "reinstalled under writes", maxPause: waitLimit, do: func(r *release) {
		r.removeGroup()
		r.installGroup(3)
	}})
	r.writers[0].Stop()
	reinstallWithOutdatedPod(r)
	r.run(r.ctl("events") + " | { ! grep -E 'quarantine|guess'; }")
	reinstallWithoutNewestVolume(r)
	loseNodesWithTwoMasters(r)
	reinstallWithReplacedMaster(r)
}

// reinstallWithOutdatedPod lets pod 0 miss an update. It has the most keys, so a comparison of key counts would choose it.
func reinstallWithOutdatedPod(r *release) {
	r.send("till-master", "MSET", "price", "old", "deleted", 1)
	uncordon := r.cordonHosts()
	r.deletePods("till-redis-0")
	r.send("till-master", "SET", "price", "new")
	r.send("till-master", "DEL", "deleted")
	r.removeGroup()
	uncordon()
	r.installGroup(3)
	r.waitHealthy()
	r.expectPrice("till-master", "new")
}

// reinstallWithoutNewestVolume leaves out the only pod with an update, and then adds it by a scale-up.
func reinstallWithoutNewestVolume(r *release) {
	if r.master() != "till-redis-2" {
		r.retry(r.ctl("switchover till --to " + r.host("till-redis-2") + ":6379"))
	}
	uncordon := r.cordonHosts()
	r.deletePods("till-redis-0 till-redis-1")
	r.send("till-master", "SET", "price", "newest")
	r.removeGroup()
	uncordon()
	r.installGroup(2)
	r.helm("redis.replicas=3")
	r.retry("kubectl events --for pod/till-redis-2 | grep -F 'never received'")
	r.deletePods(r.master()) // The pod must keep its data after a change of master too.
	r.retry("kubectl wait --for condition=Ready pod/till-redis-0 pod/till-redis-1")
	r.expectPrice("till-redis-2.till-redis", "newest")
	r.send("till-redis-2.till-redis", "REPLICAOF", r.host(r.master()), 6379)
	r.waitHealthy()
}

// replaceMasterUnnoticed promotes pod 1, while pod 0 remains a master as it would in a partition. It returns pod 0.
func replaceMasterUnnoticed(r *release) (old string) {
	old, next := "till-redis-0", "till-redis-1"
	if r.master() != old {
		r.retry(r.ctl("switchover till --to " + r.host(old) + ":6379"))
		r.waitHealthy()
	}
	r.run(r.ctl("pause till --reason test"))
	r.send(next+".till-redis", "REPLICAOF", "NO", "ONE")
	r.send(next+".till-redis", "SET", "price", "current")
	r.send("till-redis-2.till-redis", "REPLICAOF", r.host(next), 6379)
	return old
}

// loseNodesWithTwoMasters checks that new nodes use the later of two masters, and that the other keeps its data.
func loseNodesWithTwoMasters(r *release) {
	old := replaceMasterUnnoticed(r)
	r.send(old+".till-redis", "SET", "price", "stray")
	r.replaceNodes()
	r.retry("kubectl events --for pod/" + old + " | grep -F 'was a second master'")
	r.expectPrice("till-master", "current")
	r.expectPrice(old+".till-redis", "stray")
	r.send(old+".till-redis", "REPLICAOF", r.host("till-redis-1"), 6379)
	r.waitReady()
	r.waitHealthy()
}

// reinstallWithReplacedMaster gives the master more keys after it has been replaced, as a partition would. Its pod must be
// quarantined, and keep its data even if the nodes then lose their state.
func reinstallWithReplacedMaster(r *release) {
	old := replaceMasterUnnoticed(r)
	r.send(old+".till-redis", "MSET", "price", "stray", "extra", 1)
	r.removeGroup()
	r.installGroup(3)
	r.expectPrice("till-master", "current")
	r.expectPrice(old+".till-redis", "stray")
	r.run(r.ctl("events") + " | grep -E '[+]quarantine +slave " + old + "'")

	// A new cluster does not know of the quarantine, and must not resync the pod.
	r.replaceNodes()
	r.retry("kubectl events --for pod/" + old + " | grep -F 'was quarantined before'")
	r.expectPrice("till-master", "current")
	r.expectPrice(old+".till-redis", "stray")
}

func (r *release) removeGroup() {
	steps := r.guide(sharedGuide, "Remove a group", 1)[0]
	r.run("set -e\n" + strings.NewReplacer("shared-", r.nodes+"-", "shop", r.name).Replace(steps))
}

func (r *release) installGroup(replicas int) {
	const values = "redis.image=localhost/redis:8,redis.replicas=%d,sharedNodes.release=%s,sharedNodes.proxyPort=7001"
	r.helm(fmt.Sprintf(values, replicas, r.nodes))
	r.waitReady()
}

// send repeats a Redis command at a host of the default namespace until it succeeds, and returns the reply.
func (r *release) send(host string, command ...any) (reply any) {
	r.Helper()
	c := r.client(host + domain + ":6379")
	defer func() { _ = c.Close() }()
	poll.For(r.T, fmt.Sprint(host, " accepts ", command), func(ctx context.Context) (err error) {
		reply, err = c.Do(ctx, command...).Result()
		return err
	})
	return reply
}

func (r *release) expectPrice(host, want string) {
	r.Helper()
	if got := r.send(host, "GET", "price"); got != want {
		r.Errorf("%s has the price %q; want %q", host, got, want)
	}
}
