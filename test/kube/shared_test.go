package kube

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"
)

// sharedGroup returns a release that is installed on the shared nodes, and starts its application.
func sharedGroup(t *testing.T, nodes *release, name string, port int, values string) *release {
	t.Helper()
	r := newRelease(t, name, "chart")
	r.nodes = nodes.name
	r.helm(
		fmt.Sprintf("redis.image=localhost/redis:8,redis.replicas=2,sharedNodes.release=%s,sharedNodes.proxyPort=%d,%s",
			nodes.name, port, values),
	)
	r.password = r.secret(name+"-sentineld", "password")
	return r
}

func (r *release) startServiceWriter() {
	r.writers = []*application{startApplication(r.T, byService, r.client(r.name+"-master"+domain+":6379"))}
}

// waitUnready waits until the startup probe of the release's first pod fails with the given reason.
func (r *release) waitUnready(reason string) {
	r.Helper()
	r.retry(fmt.Sprintf("kubectl events --for pod/%s-redis-0 | grep -F '%s'", r.name, reason))
	r.run("kubectl get pod " + r.name + "-redis-0 -o jsonpath={.status.containerStatuses[0].ready} | grep -x false")
}

// option returns the value of an option of the release's master, as the JSON output has it.
func (r *release) option(field string) string {
	r.Helper()
	_, rest, _ := strings.Cut(r.run(r.ctl("master "+r.name+" -o json")), `"`+field+`":`)
	value, _, _ := strings.Cut(rest, "\n")
	return strings.Trim(value, ` ",`)
}

// TestGroupsOnSharedNodes installs one release with nodes, and several releases that use them.
func TestGroupsOnSharedNodes(t *testing.T) {
	nodes := newLongRelease(t, "shared", "chart")
	nodes.helm("redis.enabled=false")
	nodes.waitReady()
	nodes.waitVerdict("No master is monitored. No problems found")

	shop := sharedGroup(t, nodes, "shop", 7001, "masterOptions.parallel-syncs=2")
	shop.startServiceWriter()
	shop.runFaults(installed, masterDeleted)
	jobs := sharedGroup(t, nodes, "jobs", 7002, "synchronous=true")
	jobs.startServiceWriter()
	jobs.runFaults(installed, masterDeleted)
	if shop.password == jobs.password || jobs.option("sync_replication") != "on" ||
		shop.option("parallel_syncs") != "2" {
		t.Error("the groups have the same password, or do not have the options of their values")
	}

	t.Run("other releases", func(t *testing.T) { joinsNoForeignGroup(t, nodes) })
	t.Run("upgrade with external nodes", func(t *testing.T) { upgradeWithExternalNodes(t, nodes) })
	t.Run("reinstallation", func(t *testing.T) { reinstallWithNewPassword(t, nodes) })
	shop.runFaults(fault{name: "options change", maxPause: time.Second, do: changeOptions})
	shop.writers[0].Stop()
	rotateGroupPassword(shop)
	shop.startServiceWriter()
	shop.waitWriting()
	shop.runFaults(fault{name: "another group and two nodes stop", maxPause: 5 * time.Second, do: func(r *release) {
		outlastOtherGroup(r, jobs)
	}})

	remove := shop.guide("kubernetes-shared-nodes.md", "Remove a group", 1)[0]
	shop.run("set -e\n" + remove)
	nodes.retry(nodes.ctl("status --wait healthy --max-wait 20s"))
	nodes.run(nodes.ctl("proxy list") + " | { ! grep shop; }")
}

// joinsNoForeignGroup installs releases whose master name or proxy port the group shop has.
func joinsNoForeignGroup(t *testing.T, nodes *release) {
	t.Helper()
	legacy := newRelease(t, "legacy", "chart")
	legacy.helm("redis.image=localhost/redis:8,redis.replicas=1,nodes.enabled=false,masterName=shop," +
		"redis.endpoints={shared-sentinel:26479},existingSecret=shared-sentineld")
	sameName := sharedGroup(t, nodes, "twin", 7003, "masterName=shop,redis.replicas=1")
	legacy.run(
		"{ helm install late " + *lab + "/bin/chart --set sharedNodes.release=shared,sharedNodes.proxyPort=7001 " +
			"2>&1 || true; } | grep -F 'the Service shop-master already uses'",
	)
	legacy.run(nodes.ctl("proxy add shop 7004")) // Helm cannot see a port that has no Service.
	samePort := sharedGroup(t, nodes, "late", 7004, "redis.replicas=1")
	legacy.waitUnready("belongs to another release")
	sameName.waitUnready("belongs to another release")
	samePort.waitUnready("already routes to shop")
	if replicas := legacy.run(nodes.ctl("replicas shop")); strings.Contains(replicas, "legacy") ||
		strings.Contains(replicas, "twin") {
		t.Errorf("another release has joined the group:\n%s", replicas)
	}
	samePort.uninstall()
	legacy.run(nodes.ctl("remove late --yes"))
	legacy.run(nodes.ctl("proxy remove 7004"))

	legacy.run(
		"! helm upgrade legacy " + *lab + "/bin/chart --reuse-values --timeout 1s --set enforceMasterOptions=true",
	)
	options := legacy.selector() + ",app.kubernetes.io/component=options"
	legacy.retry("kubectl logs" + options + " -c check-group | grep -F 'belongs to another release'")
	legacy.run("kubectl delete jobs" + options)
}

// upgradeWithExternalNodes upgrades a release of the last chart, whose master was added by hand.
func upgradeWithExternalNodes(t *testing.T, nodes *release) {
	t.Helper()
	r := newRelease(t, "older", "released")
	r.nodes = nodes.name
	// The last chart has only one password, so it must be that of the nodes' administrator.
	r.run("kubectl create secret generic older --from-literal={password,sentineld-admin-password}=" +
		r.secret("shared-sentineld", "sentineld-admin-password"))
	r.helm(
		"redis.image=localhost/redis:8,redis.replicas=2,nodes.image=localhost/released:released,nodes.enabled=false," +
			"masterName=older,redis.endpoints={shared-sentinel:26479},existingSecret=older," +
			"redis.extraEnvVars[0].name=SENTINELCTL_USER,redis.extraEnvVars[0].value=sentineld-admin",
	)
	r.retry(r.run("helm get notes older | grep ' monitor older '"))
	r.waitReady()
	r.chart = "chart"
	r.helm("enforceMasterOptions=true,masterOptions.parallel-syncs=2")
	r.waitReady()
	r.retry(r.ctl("status --wait healthy --max-wait 20s"))
	r.uninstall()
	r.run(r.ctl("remove older --yes"))
	r.run("kubectl delete secret older")
}

// reinstallWithNewPassword installs a group again that the nodes still monitor with its former password.
func reinstallWithNewPassword(t *testing.T, nodes *release) {
	t.Helper()
	r := sharedGroup(t, nodes, "again", 7005, "redis.replicas=2")
	r.waitReady()
	r.uninstall()
	r.run("kubectl delete secret again-sentineld")
	r = sharedGroup(t, nodes, "again", 7005, "redis.replicas=2")
	r.waitReady()
	r.uninstall()
	r.run(r.ctl("proxy remove 7005") + " && " + r.ctl("remove again --yes"))
}

func changeOptions(r *release) {
	r.helm("masterOptions.parallel-syncs=3")
	r.run("helm get notes " + r.name + " | grep 'did not change the options'")
	if got := r.option("parallel_syncs"); got != "2" {
		r.Errorf("without enforceMasterOptions, parallel-syncs is %s; want 2", got)
	}
	r.run(r.run("helm get notes " + r.name + " | grep ' set shop '"))
	r.helm("masterOptions.parallel-syncs=4,enforceMasterOptions=true")
	if got := r.option("parallel_syncs"); got != "4" {
		r.Errorf("with enforceMasterOptions, parallel-syncs is %s; want 4", got)
	}
}

// rotateGroupPassword follows the guide. The nodes must use the new password before the old one is revoked.
func rotateGroupPassword(r *release) {
	old := r.password
	r.run("set -e\n" + r.guide("kubernetes-shared-nodes.md", "Rotate the password of a group", 1)[0])
	if r.password = r.secret(r.name+"-sentineld", "password"); r.password == old {
		r.Fatal("the password has not changed")
	}
	r.run(r.ctl("switchover " + r.name))
	r.retry("{ " + r.ctl("doctor -o json") + " || true; } | { ! grep -E 'login_rejected|former_login'; }")
}

// outlastOtherGroup stops the pods of a synchronous group, and then a majority of the nodes. The remaining
// node must keep serving the group r.
func outlastOtherGroup(r, other *release) {
	other.writers[0].Stop()
	r.run(
		"kubectl scale statefulset " + other.name + "-redis --replicas 0 && kubectl wait --for delete pods" + other.selector(),
	)
	r.run("kubectl scale statefulset shared-nodes --replicas 1 && kubectl wait --for delete pod/shared-nodes-{1,2}")
	// The readiness probe would remove the node from the Service within a few seconds of losing the leader.
	r.retry("! kubectl exec shared-nodes-0 -- sentineld health readyz")
	for end := time.Now().Add(10 * time.Second); time.Now().Before(end); {
		r.run("kubectl get pod shared-nodes-0 -o jsonpath={.status.containerStatuses[0].ready} | grep -x true")
	}
	fresh := r.client(r.name + "-master" + domain + ":6379")
	defer func() { _ = fresh.Close() }()
	poll.For(r.T, "a new connection works", func(ctx context.Context) error { return fresh.Ping(ctx).Err() })
	r.run(
		"kubectl scale statefulset shared-nodes --replicas 3 && kubectl scale statefulset " + other.name + "-redis --replicas 2",
	)
	r.run("kubectl rollout status statefulset/shared-nodes statefulset/" + other.name + "-redis")
}
