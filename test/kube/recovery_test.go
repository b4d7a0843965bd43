package kube

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

const sharedGuide = "kubernetes-shared-nodes.md"

// TestSharedNodesRecover checks that the groups on shared nodes outlast faults of the nodes and of other groups.
func TestSharedNodesRecover(t *testing.T) {
	nodes := newLongRelease(t, "common", "chart")
	nodes.helm("redis.enabled=false")
	nodes.waitReady()
	cart := sharedGroup(t, nodes, "cart", 7001, "masterOptions.parallel-syncs=2")
	gone := sharedGroup(t, nodes, "gone", 7002, "redis.replicas=2")
	cart.startServiceWriter()
	gone.waitReady()
	cart.runFaults(installed)
	cart.run("kubectl create --dry-run=server --validate=strict -f - <<'E'\n" +
		cart.guide(sharedGuide, "Install the nodes and a group", 2)[1] + "E")

	cart.runFaults(
		fault{name: "administrator password rotated", maxPause: masterDeleted.maxPause, do: rotateSharedPassword},
		fault{name: "options applied without Helm", maxPause: time.Second, do: applyOptionsWithKubectl},
	)
	nodes.run(nodes.ctl("proxy remove 7002") + " && " + nodes.ctl("remove gone --yes"))
	gone.retry(`for n in 0 1; do kubectl exec gone-redis-$n -- grep -x removed /run/redis/registered || exit; done`)
	if cart.master() == "cart-redis-0" { // The registration must not rely on the order of the pods.
		cart.run(cart.ctl("switchover cart"))
	}
	cart.runFaults(fault{name: "nodes lose their volumes", maxPause: waitLimit, do: loseNodeVolumes})
	if masters := nodes.run(nodes.ctl("masters")); strings.Contains(masters, "gone") {
		t.Errorf("the removed group has registered again:\n%s", masters)
	}

	// The other team registers its group again, and then uninstalls it without removing it.
	gone.deletePods("gone-redis-0")
	gone.waitReady()
	gone.uninstall()
	nodes.retry("{ " + nodes.ctl("status") + "; test $? = 5; } || { " + nodes.ctl("doctor gone") + "; test $? = 5; }")
	cart.run(cart.run("helm get notes cart | sed -n 's/^Health check: *//p'"))
}

// rotateSharedPassword follows the guide, and then deletes the master's pod, whose hook needs the new password.
func rotateSharedPassword(r *release) {
	steps, sh := r.guide("kubernetes-passwords.md", "Rotate the password and the cluster secret", 4), r.shell()
	selection := r.guide(sharedGuide, "Rotate the administrator password", 1)[0]
	selection = strings.NewReplacer("shared-", r.nodes+"-", "shop", "cart", "jobs", "gone").Replace(selection)
	old := r.secret(r.nodes+"-sentineld", "password")
	sh(selection + strings.SplitN(steps[0], "\n", 3)[2])
	for _, step := range steps[1:] {
		sh(step)
	}
	if r.secret(r.nodes+"-sentineld", "password") == old {
		r.Fatal("the password has not changed")
	}
	r.deletePods(r.master())
}

// applyOptionsWithKubectl changes an option and reverts it, as a pipeline without Helm's hooks would.
func applyOptionsWithKubectl(r *release) {
	for _, value := range []string{"3", "2"} {
		r.run(
			"helm get values cart -o yaml | helm template cart " + *lab + "/bin/chart -f - -s templates/options.yaml " +
				"--set enforceMasterOptions=true,masterOptions.parallel-syncs=" + value + " | kubectl apply -f -",
		)
		r.retry(r.ctl("master cart -o json") + ` | grep -E '"parallel_syncs": ?` + value + `\b'`)
	}
	// The first of two Jobs runs last, as it does if it has to retry.
	const render = " | helm template cart %s/bin/chart -f - -s templates/options.yaml " +
		"--set enforceMasterOptions=true,masterOptions.parallel-syncs=%s"
	const suspend = ` | sed 's/^  backoffLimit:/  suspend: true\n&/'`
	const awaitJobs = "kubectl wait --for=condition=complete --timeout=2m jobs"
	r.run("kubectl delete jobs" + r.selector())
	r.run("helm get values cart -o yaml" + fmt.Sprintf(render, *lab, "3") + suspend + " | kubectl apply -f -")
	first := strings.TrimSpace(r.run("kubectl get jobs -o name" + r.selector()))
	r.run("helm get values cart -o yaml" + fmt.Sprintf(render, *lab, "2") + " | kubectl apply -f -")
	r.retry("kubectl get jobs" + r.selector() + " | grep -w Complete")
	r.run("kubectl patch " + first + ` -p '{"spec": {"suspend": false}}'`)
	r.run(awaitJobs + r.selector())
	if got := r.option("parallel_syncs"); got != "2" {
		r.Errorf("parallel-syncs is %s; want 2, from the last apply", got)
	}
	// Helm would refuse to adopt the ConfigMap.
	r.run("kubectl delete jobs" + r.selector() + " && kubectl delete configmap cart-options")
}

// replaceNodes replaces all shared nodes with empty ones.
func (r *release) replaceNodes() {
	nodes := " -l app.kubernetes.io/instance=" + r.nodes + ",app.kubernetes.io/component=nodes"
	uncordon := r.cordonHosts() // No new node may copy the state of an old one.
	defer uncordon()
	r.run("kubectl delete pvc --wait=false" + nodes)
	r.deletePods(nodes)
}

// loseNodeVolumes checks that the group returns to new nodes with the same master and options.
func loseNodeVolumes(r *release) {
	master := r.master()
	r.replaceNodes()
	r.retry(r.ctl("get-master-addr cart") + " | grep -F " + master + ".")
	r.waitHealthy()
	if r.master() != master || r.option("parallel_syncs") != "2" {
		r.Errorf(
			"the master is %s, with parallel-syncs %s; want %s and 2",
			r.master(),
			r.option("parallel_syncs"),
			master,
		)
	}
}

// TestNodesOutlastAMistypedOption checks the chart's validation, and a bad option that bypasses it.
func TestNodesOutlastAMistypedOption(t *testing.T) {
	r := newLongRelease(t, "typo", "chart")
	r.helm("redis.image=localhost/redis:8,redis.replicas=2")
	r.password = r.secret("typo-sentineld", "password")
	r.startWriters()
	r.runFaults(installed, fault{name: "mistyped option", maxPause: time.Second, do: func(r *release) {
		r.run("{ helm upgrade typo " + *lab + "/bin/chart --reuse-values --set masterOptions.down-after-millis=3000 " +
			"2>&1 || true; } | grep 'is not an option'")
		r.helm("nodes.config=sentinel down-after-millis mymaster 3000")
		r.waitReady()
		r.retry(r.ctl("doctor") + " | grep down-after-millis")
	}})
}

// TestNodesOutlastAMissingScript checks that nodes with empty volumes monitor a master whose script cannot run.
func TestNodesOutlastAMissingScript(t *testing.T) {
	r := newLongRelease(t, "script", "chart")
	r.helm("redis.image=localhost/redis:8,redis.replicas=2")
	r.password = r.secret("script-sentineld", "password")
	r.startWriters()
	r.runFaults(installed, fault{name: "missing script", maxPause: waitLimit, do: func(r *release) {
		master := r.master()
		r.helm("masterOptions.notification-script=/missing")
		r.replaceNodes()
		r.retry(r.ctl("get-master-addr mymaster") + " | grep -F " + master + ".")
		r.retry("{ " + r.ctl("doctor") + " || true; } | grep script_cannot_run")
	}})
}
