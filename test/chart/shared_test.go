package chart

import (
	"strings"
	"testing"
)

const onSharedNodes = "sharedNodes.release=all,sharedNodes.proxyPort=7001,"

func TestGroupOnSharedNodes(t *testing.T) {
	m := render(t, chartDir, onSharedNodes+"backup.enabled=true")
	m.wantNowhere(t, "r-nodes", "r-sentinel.", "r-replicas", "mymaster")
	checkValues(t, onSharedNodes, []valueCase{
		{"", "Service/r-master spec ports 0 targetPort", "7001"},
		{"", "Service/r-master spec selector app.kubernetes.io/instance", "all"},
		{"", redisPod + "volumes nodes-secret secret secretName", "all-sentineld"},
		{"", redis + "env PASSWORD" + secretRef + " name", "r-sentineld"},
		{"sharedNodes.fullname=x", redisPod + "volumes nodes-secret secret secretName", "x-sentineld"},
		{"sharedNodes.existingSecret=own", redisPod + "volumes nodes-secret secret secretName", "own"},
		{"masterName=given", redis + "startupProbe exec command 3", "given"},
		{
			"backup.enabled=true",
			"CronJob/r-backup spec jobTemplate spec template spec volumes secret secret secretName",
			"all-sentineld",
		},
		{"networkPolicy.enabled=true", "NetworkPolicy/r-sentineld spec ingress 1 ports 0 port", "6379"},
	})
	wantRejected(t, chartDir, "sharedNodes.release=n", "sharedNodes.proxyPort")
}

// Only the pods read the options and the number of replicas, but a change must not restart them.
func TestSharedGroupIsNotRestartedByOptionsOrScaling(t *testing.T) {
	const pod = "StatefulSet/r-redis spec template"
	changed := render(t, chartDir, onSharedNodes+"redis.replicas=5,masterOptions.fence=on")
	wantEqual(t, pod, changed.get(pod), render(t, chartDir, onSharedNodes).get(pod))
}

func TestEnforceMasterOptionsRendersJobThatSetsOptions(t *testing.T) {
	render(t, chartDir, "").wantNowhere(t, "helm.sh/hook")
	const values = "enforceMasterOptions=true,synchronous=true,masterOptions.failover-timeout=1800000"
	m := render(t, chartDir, values)
	job := optionsJob(t, m)
	m.want(t, fields{
		job + " spec template spec initContainers await-turn args": "[pod, await-turn, --timeout=30s, --, mymaster]",
		job + " spec template spec containers options args":        "[pod, set-options, --timeout=10s, --, mymaster]",
		job + " spec template spec containers options env SENTINELD_POD_MASTER_OPTIONS valueFrom": "{configMapKeyRef: " +
			"{name: r-options, key: options, optional: true}}",
	})
	wantEqual(t, "the options", m.get("ConfigMap/r-options data options"),
		`["announce-proxy=yes","down-after-milliseconds=5000","failover-timeout=1800000","sync-replication=on"]`)
	// The Job of an earlier apply must do exactly what the latest one does.
	later := render(t, chartDir, values+",masterOptions.failover-timeout=5000,masterOptions.fence=on")
	wantEqual(t, "the Job of a later apply", later.get(optionsJob(t, later)+" spec"), m.get(job+" spec"))
	if optionsJob(t, render(t, chartDir, values)) == job {
		t.Errorf("%s has the same name each time, so kubectl apply would not run it again", job)
	}
	wantRejected(t, chartDir, "enforceMasterOptions=true,redis.enabled=false", "redis.enabled is false")
}

// optionsJob returns the ID of the Job that sets the options.
func optionsJob(t *testing.T, m manifests) string {
	t.Helper()
	for id := range m {
		if strings.HasPrefix(id, "Job/r-options-") {
			return id
		}
	}
	t.Fatal("the chart has rendered no Job for the options")
	return ""
}
