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
	r.expectPrice("till-redis-2.till-redis", "newest")
	r.send("till-redis-2.till-redis", "REPLICAOF", r.host(r.master()), 6379)
	r.waitHealthy()
}

// reinstallWithReplacedMaster gives the master more keys after it has been replaced, as a partition would. Its pod must be
// quarantined, and keep its data even if the nodes then lose their state.
func reinstallWithReplacedMaster(r *release) {
	old, next := r.master(), "till-redis-1"
	if old == next {
		next = "till-redis-0"
	}
	r.run(r.ctl("pause till --reason test"))
	r.send(next+".till-redis", "REPLICAOF", "NO", "ONE")
	r.send(next+".till-redis", "SET", "price", "current")
	for _, pod := range []string{"till-redis-0", "till-redis-1", "till-redis-2"} {
		if pod != old && pod != next {
			r.send(pod+".till-redis", "REPLICAOF", r.host(next), 6379)
		}
	}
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
	r.helm(fmt.Sprintf("redis.image=localhost/redis:8,redis.replicas=%d,sharedNodes.release=%s,sharedNodes.proxyPort=7001",
		replicas, r.nodes))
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
