package kube

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// downAfter is the chart's down-after-milliseconds.
const downAfter = 5 * time.Second

var (
	installed = fault{name: "fresh install", maxPause: 15 * time.Second, fromLastPod: true, do: (*release).waitReady}

	masterDeleted = fault{name: "master's pod deleted", maxPause: 2 * time.Second, do: func(r *release) {
		r.deletePods(r.master())
	}}

	upgraded = fault{name: "upgrade of every pod", maxPause: time.Second, do: func(r *release) {
		uids := "kubectl get pods -o jsonpath={.items[*].metadata.uid}" + r.selector()
		before := r.run(uids)
		r.helm("redis.image=localhost/redis:8,nodes.config=proxy-wait 6")
		r.waitReady()
		for uid := range strings.FieldsSeq(r.run(uids)) {
			if strings.Contains(before, uid) {
				r.Errorf("pod %s was not restarted", uid)
			}
		}
		if v := r.info(r.host(r.master()), "Server", "redis_version"); !strings.HasPrefix(v, "8.") {
			r.Errorf("the master runs Redis %s; want 8", v)
		}
	}}

	hostDrained = fault{name: "master's host drained", maxPause: time.Second, do: func(r *release) {
		host := r.run("kubectl get pod -o jsonpath={.spec.nodeName} " + r.master())
		r.run("kubectl drain --delete-emptydir-data " + host)
		r.waitWriting()
		r.run("kubectl uncordon " + host)
	}}

	hostLost = fault{
		name:         "master's host lost",
		maxPause:     downAfter + 2*time.Second,
		serviceExtra: 8 * time.Second,
		mayLose:      200,
		do: func(r *release) {
			master := r.master()
			n := strings.TrimPrefix(r.run("kubectl get pod -o jsonpath={.spec.nodeName} "+master), "node")
			// In the worst case, the lost host also runs the leader and the Sentinel to which an
			// application is subscribed.
			sentinel := master + "." + r.name + "-redis"
			if r.chart != usualChart {
				node := r.run(
					"kubectl get pods -o jsonpath={.items[0].metadata.name} --field-selector spec.nodeName=node" +
						n + r.selector() + ",app.kubernetes.io/component=nodes",
				)
				r.run(r.ctl("node transfer-leadership " + node))
				sentinel = node + "." + r.name + "-nodes"
			}
			r.writeBySentinel(sentinel)
			r.waitWriting()
			container := "kubectl get pod -o jsonpath={.status.containerStatuses[0].containerID} " + master
			before := r.run(container)
			r.run(*lab + "/bin/node.sh kill " + n)
			defer func() {
				r.run(*lab + "/bin/node.sh start " + n)
				// Kubernetes shows the old state of the pods until the host's kubelet reports.
				r.retry(container + " | grep -v " + before)
			}()
			r.waitWriting()
		},
	}

	allDeleted = fault{name: "all pods deleted", maxPause: 15 * time.Second, fromLastPod: true, do: func(r *release) {
		// No pod may start before the last one is gone. Otherwise the old nodes would appoint a
		// master while they stop.
		uncordon := r.cordonHosts()
		defer uncordon()
		r.deletePods(r.selector())
	}}

	allDeletedWithoutVolumes = fault{
		name: "all pods deleted without volumes", maxPause: allDeleted.maxPause, fromLastPod: true,
		mayLose: math.MaxInt, do: allDeleted.do,
	}

	volumeLost = fault{
		name:        "all nodes deleted, one with its volume",
		maxPause:    15 * time.Second,
		fromLastPod: true,
		do: func(r *release) {
			r.run("kubectl delete pvc data-a-nodes-1 --wait=false")
			r.deletePods(r.selector() + ",app.kubernetes.io/component=nodes")
		},
	}
)

// TestDefaultValuesSurviveFaults runs the faults with the default values and a Redis 6.2 image that has
// no shell.
func TestDefaultValuesSurviveFaults(t *testing.T) {
	r := newRelease(t, "a", "chart")
	r.helm("redis.image=localhost/redis:6.2")
	r.password = r.secret("a-sentineld", "password")
	r.startWriters()
	r.runFaults(tier.Pick(
		[]fault{installed, masterDeleted, upgraded, hostLost},
		[]fault{installed, masterDeleted, upgraded, hostDrained, hostLost, allDeleted, volumeLost},
	)...)
	if role := r.info("a-replicas"+domain, "Replication", "role"); role != "slave" {
		t.Errorf("the Service of the replicas routes to a %s", role)
	}
}

// TestValkeyWithTLSAndSyncModeSurvivesFaults runs Valkey without volumes, with TLS, an ACL user, an
// existing Secret and synchronous replication.
func TestValkeyWithTLSAndSyncModeSurvivesFaults(t *testing.T) {
	r := newRelease(t, "b", "chart")
	r.issueCertificate()
	r.run(
		"kubectl create secret generic b --from-literal={redis-password='a $ecret #1',password-app='of the app',cluster-secret=" + strings.Repeat(
			"secret",
			6,
		) + "}",
	)
	r.user, r.password = "app", "of the app"
	r.helm(
		"redis.image=localhost/valkey:8,redis.persistence.enabled=false,nodes.persistence.enabled=false,redis.antiAffinity=required," +
			"synchronous=true," +
			"auth.existingSecretPasswordKey=redis-password,existingSecret=b,tlsSecret=b-tls,users.app=~b* +@all -@admin,networkPolicy.enabled=true",
	)
	r.startWriters()
	r.runFaults(installed)
	r.waitNoFindings()
	r.checkDefaultUser(r.secret("b", "redis-password"), true) // The Secret has no key for the administrator.
	sentinel := r.client("b-sentinel" + domain + ":26379")
	addr, err := sentinel.Do(t.Context(), "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster").StringSlice()
	if err != nil || !strings.HasSuffix(strings.Join(addr, ":"), ".b-nodes"+domain+":26779") {
		t.Errorf("Sentinel clients get %v, %v; want the proxy of a node", addr, err)
	}
	_ = sentinel.Close()
	r.runFaults(masterDeleted)
	if tier.Long() {
		r.runFaults(allDeletedWithoutVolumes)
	}
	for addr, command := range map[string][]any{
		"b-master" + domain + ":6379":    {"GET", "other"},
		"b-sentinel" + domain + ":26379": {"SENTINEL", "REMOVE", "mymaster"},
	} {
		c := r.client(addr)
		if err := c.Do(t.Context(), command...).Err(); !strings.HasPrefix(fmt.Sprint(err), "NOPERM") {
			t.Errorf("%v as app: %v; want NOPERM", command, err)
		}
		_ = c.Close()
	}

	r.Run("backup and restore with Jobs", func(t *testing.T) { sub := *r; sub.T = t; restoreWithJob(&sub) })

	// A rotation also works with TLS, for a user, and with other key names.
	setup := r.guide("kubernetes-passwords.md", "Rotate the password and the cluster secret", 4)[0]
	r.shell()(strings.NewReplacer("cache-sentineld", "b", "cache", "b").Replace(setup) +
		`update "secondary-password-app: $new_password, secondary-redis-password: $new_cluster"; wait_for_pods`)
	r.checkPassword(r.secret("b", "secondary-password-app"), true)
}

// TestNodesAndRedisAsSeparateReleases installs the nodes and Redis as separate releases. A master that
// cannot switch over must stop without using up its grace period.
func TestNodesAndRedisAsSeparateReleases(t *testing.T) {
	nodes, r := newRelease(t, "c", "chart"), newRelease(t, "d", "chart")
	// A master whose hostname does not resolve must not keep the proxies from opening their ports.
	nodes.helm("redis.enabled=false,nodes.replicas=1,nodes.config=sentinel monitor other pending" + domain + " 6379 1")
	r.helm(
		"nodes.enabled=false,redis.replicas=1,redis.image=localhost/redis:8,redis.endpoints={c-sentinel:26479},existingSecret=c-sentineld",
	)
	r.password = r.secret("c-sentineld", "password")
	monitor := strings.Replace(r.run("helm get notes d | grep ^kubectl"), "6379 2", "6379 1", 1)
	r.retry(monitor)
	stop := func(why string) {
		begun := time.Now()
		limit := poll
		limit.Limit = 15 * time.Second // The pod's hook may take 30 s.
		r.deletePodsWithin(limit, "d-redis-0")
		t.Logf("%s: the pod was gone after %d ms", why, time.Since(begun).Milliseconds())
	}
	r.waitReady()
	if role := r.info("c-master"+domain, "Replication", "role"); role != "master" {
		t.Errorf("the Service of the master routes to a %s", role)
	}
	stop("no replica")
	r.waitReady()
	r.master()
	r.run("helm uninstall c && kubectl delete pods --now" + nodes.selector())
	stop("no node")
}

// TestOptionalFeaturesRenderAndInvalidValuesFail renders the features that this cluster cannot run, and
// checks that invalid values are rejected.
func TestOptionalFeaturesRenderAndInvalidValuesFail(t *testing.T) {
	r := newRelease(t, "e", "chart")
	chart := *lab + "/bin/chart --set "
	r.run("helm lint --strict " + chart +
		"monitoring.enabled=true,monitoring.rules=true,networkPolicy.enabled=true,tlsSecret=x")
	r.run("helm template e " + chart +
		"networkPolicy.enabled=true,tlsSecret=x,redis.pod.nodeSelector.a=b | kubectl create --dry-run=server --validate=strict -f -")
	got := r.run("helm template e " + chart +
		"monitoring.enabled=true,monitoring.rules=true -s templates/monitoring.yaml | " +
		"kubectl label --local -f - a=b -o jsonpath='{.kind} {.spec.endpoints[*].port} {.spec.groups[*].rules[*].alert} '")
	if !strings.Contains(got, "ServiceMonitor http") || !strings.Contains(got, " RedisMasterDown ") {
		t.Errorf("monitoring: %s", got)
	}
	for values, want := range map[string]string{
		"redis.replica=2": "'replica' not allowed", "nodes.replicas=2": "/nodes/replicas",
		"users.default=+@all": "'default'", "nodes.enabled=false": "redis.endpoints",
	} {
		if _, err := try("helm template e " + chart + values); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v; want an error with %q", values, err, want)
		}
	}
}
