package kube

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/test/tier"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// newLongRelease is [newRelease] for a test of the long suite.
func newLongRelease(t *testing.T, name, chart string) *release {
	t.Helper()
	if !tier.Long() {
		tier.Elsewhere(t, "TEST_LONG=1 make test-kube")
	}
	return newRelease(t, name, chart)
}

// TestUpgradeFromReleasedChart upgrades the last release's chart and image, and then injects faults that only
// the new ones handle.
func TestUpgradeFromReleasedChart(t *testing.T) {
	r := newLongRelease(t, "f", "released")
	r.helm("redis.image=localhost/redis:8,nodes.image=localhost/released:released")
	r.password = r.secret("f-sentineld", "password")
	r.waitHealthy()
	r.startWriters()
	r.waitWriting()
	r.chart = "chart"
	r.runFaults(
		fault{name: "upgrade", maxPause: time.Second, do: func(r *release) { r.helm("redis.replicas=3") }},
		fault{name: "node's volume lost", maxPause: time.Second, do: func(r *release) {
			r.run("kubectl delete pvc data-f-nodes-1 --wait=false")
			r.deletePods("f-nodes-1")
		}},
	)
	r.checkDefaultUser(r.password, false)
	setup := r.guide("kubernetes-passwords.md", "Rotate the password and the cluster secret", 4)[0]
	separate := r.guide("kubernetes-passwords.md", "Separate the administrator from the applications", 1)[0]
	r.shell()(strings.ReplaceAll(setup, "cache", "f") + "\n" + separate)
	r.checkDefaultUser(r.password, true)
	r.runFaults(fault{name: "master hangs", maxPause: downAfter + 2*time.Second, mayLose: 1, do: hangMaster})

	// This application does not depend on DNS itself.
	o := r.options(r.run("kubectl get service f-master -o jsonpath={.spec.clusterIP}") + ":6379")
	o.ConnMaxLifetime = time.Millisecond
	r.writers = []*application{startApplication(t, "by the Service's IP address", redis.NewClient(o))}
	r.runFaults(fault{name: "master's pod deleted without DNS", maxPause: 5 * time.Second, do: stopWithoutDNS})
}

// hangMaster suspends the master's process, and waits until Kubernetes has restarted it.
func hangMaster(r *release) {
	master := r.master()
	field := "kubectl get pod " + master + " -o jsonpath="
	host, container := r.run(field+"{.spec.nodeName}"), r.run(field+"{.status.containerStatuses[0].containerID}")
	r.run(fmt.Sprintf("nsenter -t $(cat %s/run/%s.pid) -m -p ctr -n k8s.io task kill -s SIGSTOP %s",
		*lab, host, strings.TrimPrefix(container, "containerd://")))
	begun := time.Now()
	r.retry(field + "{.status.containerStatuses[0].ready} | grep -x false")
	r.retry(field + "{.status.containerStatuses[0].restartCount} | grep -x 1")
	r.Logf("restarted after %v", time.Since(begun))
	if time.Since(begun) < time.Minute {
		r.Error("the restart came too soon after the failover")
	}
}

func stopWithoutDNS(r *release) {
	master, dns := r.master(), r.run("cat "+*lab+"/run/dns.pid")
	r.run("kill -STOP " + dns)
	defer r.run("kill -CONT " + dns)
	r.retry("{ " + r.ctl("status -o json") + " || true; } | grep dns_unavailable")
	if n, first := r.writers[0].Failures(); n > 0 {
		r.Errorf("%d writes failed without DNS, the first with: %v", n, first.Err)
	}
	r.deletePods(master)
	r.waitWriting()
}

// TestScalingNodesAndRedisPods changes the replica counts of a release that has no password.
func TestScalingNodesAndRedisPods(t *testing.T) {
	r := newLongRelease(t, "g", "chart")
	r.helm("redis.image=localhost/redis:8,auth.enabled=false,redis.replicas=5,nodes.replicas=5")
	r.waitHealthy()
	r.startWriters()
	r.waitWriting()
	r.runFaults(fault{name: "pods are down", maxPause: time.Second, do: func(r *release) {
		uncordon := r.cordonHosts()
		defer uncordon()
		r.deletePods("g-redis-4 g-nodes-4")
		r.retry("{ " + r.ctl("status -o json") + " || true; } | grep instance_silent")
		status := r.run(r.ctl("status || true"))
		if strings.Contains(status, "systemctl") || !strings.Contains(status, "kubectl ") {
			r.Errorf("the advice does not fit Kubernetes:\n%s", status)
		}
		for line := range strings.Lines(status) {
			if line = strings.TrimSpace(line); strings.HasPrefix(line, "kubectl describe ") {
				r.run(line)
			}
		}
		// A wrong removal would follow once a quorum considers the pods down.
		wait.Sleep(r.Context(), 3*downAfter)
		r.waitSize(5, 3)
	}}, fault{name: "scaled down and upgraded", maxPause: time.Second, do: func(r *release) {
		r.run(r.ctl("switchover mymaster --to " + r.host("g-redis-4") + ":6379"))
		r.helm("redis.replicas=3,nodes.replicas=3,nodes.config=proxy-wait 6")
		r.waitSize(3, 2)
		r.waitReady()
		r.waitNoFindings()
	}}, fault{name: "scaled up on the old volumes", maxPause: time.Second, do: func(r *release) {
		r.helm("redis.replicas=5,nodes.replicas=5")
		r.waitSize(5, 2)
	}})
}

// waitSize waits until the cluster has n nodes, n Redis instances and the given quorum.
func (r *release) waitSize(n, quorum int) {
	r.Helper()
	c := redis.NewSentinelClient(r.options(r.name + "-sentinel" + domain + ":26379"))
	defer func() { _ = c.Close() }()
	poll.For(r.T, "the cluster has the release's size", func(ctx context.Context) error {
		m, err := c.Master(ctx, "mymaster").Result()
		got := fmt.Sprint([]string{m["num-other-sentinels"], m["num-slaves"], m["quorum"]})
		if want := fmt.Sprint([]int{n - 1, n - 1, quorum}); err == nil && got != want {
			return fmt.Errorf("the other nodes, replicas and quorum are %s; want %s", got, want)
		}
		return err
	})
}
