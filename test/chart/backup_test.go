package chart

import (
	"strings"
	"testing"
)

const (
	withBackup     = "backup.enabled=true"
	backupClaim    = "PersistentVolumeClaim/r-backup "
	backupCronJob  = "CronJob/r-backup spec "
	backupMetadata = backupCronJob + "jobTemplate spec template metadata "
	backupPod      = backupCronJob + "jobTemplate spec template spec "
	backup         = backupPod + "containers backup "
)

func TestBackupIsOptInAndRendersCronJobWithDefaults(t *testing.T) {
	defaults := render(t, chartDir, allObjects)
	delete(defaults, "PrometheusRule/r-sentineld") // Its alerts also cover backups that are made elsewhere.
	defaults.wantNowhere(t, "backup")

	m := render(t, chartDir, withBackup)
	m.want(t, fields{
		backupCronJob + "concurrencyPolicy":                 "Forbid",
		backupClaim + "metadata annotations":                "{helm.sh/resource-policy: keep}",
		backupPod + "volumes backups persistentVolumeClaim": "{claimName: r-backup}",
		backupPod + "restartPolicy":                         "Never",
		backupPod + "affinity":                              "null",
		backup + "args":                                     "[data, backup, --keep=7, --, mymaster, /backups]",
		backup + "env REDISCLI_AUTH" + secretRef:            "{name: r-sentineld, key: password}",
	})
}

func TestBackupValuesAreRenderedAndValidated(t *testing.T) {
	checkValues(t, withBackup+",", []valueCase{
		{"backup.schedule=@hourly", backupCronJob + "schedule", `"@hourly"`},
		{"backup.keep=30", backup + "args 2", "--keep=30"},
		{"backup.size=1Ti", backupClaim + "spec resources requests storage", "1Ti"},
		{"backup.storageClass=slow", backupClaim + "spec storageClassName", "slow"},
		{"backup.existingClaim=own", backupClaim, "null"},
		{"backup.existingClaim=own", backupPod + "volumes backups persistentVolumeClaim claimName", "own"},
		{"backup.activeDeadlineSeconds=60", backupCronJob + "jobTemplate spec activeDeadlineSeconds", "60"},
		{"backup.extraArgs={--allow-master}", backup + "args 3", "--allow-master"},
		{"backup.resources.limits.memory=1Gi", backup + "resources limits", "{memory: 1Gi}"},
		{"backup.podAnnotations.a=b", backupMetadata + "annotations a", "b"},
		{"backup.podLabels.a=b", backupMetadata + "labels a", "b"},
		{"backup.pod.nodeSelector.a=b", backupPod + "nodeSelector", "{a: b}"},
		{"backup.pod.containers[0].name=x", backupPod + "containers 1", "{name: x}"},
		{"backup.pod.volumes[0].name=x", backupPod + "volumes x", "{name: x}"},
		{"nodes.image=example:1", backup + "image", "example:1"},
		{"tlsSecret=x", backup + "args 3", "--redis-cacert=/tls/ca.crt"},
		{"tlsSecret=x", backupPod + "volumes tls secret items", "[{key: ca.crt, path: ca.crt}]"},
		{
			"existingSecret=own,auth.existingSecretPasswordKey=p", backupPod + "volumes secret secret items",
			"[{key: p, path: password}]",
		},
		{
			"nodes.enabled=false,existingSecret=own,redis.endpoints={a:1,b:2}",
			backup + "env SENTINELCTL_ENDPOINTS value", `"a:1,b:2"`,
		},
	})
	render(t, chartDir, withBackup+",auth.enabled=false").wantNowhere(t, "PASSWORD", "password", "REDISCLI_AUTH")

	longest := strings.Repeat("a", 46)
	render(t, chartDir, withBackup+",fullnameOverride="+longest).
		want(t, fields{"CronJob/" + longest[:45] + "-backup kind": "CronJob"})

	wantRejected(t, chartDir, withBackup+",backup.keep=0", "/backup/keep")
	wantRejected(t, chartDir, withBackup+",redis.enabled=false", "the release that deploys Redis")
}

func TestBackupWithExternalNodesChecksTheOwnerOfTheGroup(t *testing.T) {
	render(t, chartDir, withBackup).wantNowhere(t, "check-group")

	const external = ",nodes.enabled=false,existingSecret=own,redis.endpoints={a:1}"
	render(t, chartDir, withBackup+external+",backup.pod.initContainers[0].name=x").want(t, fields{
		backupPod + "initContainers x":                                           "{name: x}",
		backupPod + "initContainers check-group command 2":                       "check-group",
		backupPod + "initContainers check-group env SENTINELCTL_ENDPOINTS value": `"a:1"`,
	})
}

// TestBindJobIsRenamedIfItsPodChanges checks that an upgrade never modifies the Job's pod template,
// which is immutable.
func TestBindJobIsRenamedIfItsPodChanges(t *testing.T) {
	job := func(values string) string {
		for id := range render(t, chartDir, withBackup+","+values) {
			if strings.HasPrefix(id, "Job/") {
				return id
			}
		}
		return ""
	}
	name := job("")
	wantEqual(t, "Job after an unrelated change", job("backup.keep=1"), name)
	wantEqual(t, "Job with an existing claim", job("backup.existingClaim=own"), "")
	for _, values := range []string{"nodes.image=example:1", "backup.pod.nodeSelector.a=b", "backup.podLabels.a=b"} {
		if job(values) == name {
			t.Errorf("%s: the Job is still named %q", values, name)
		}
	}
}

func TestBackupPodsHaveTheSecuritySettingsOfRedis(t *testing.T) {
	for _, values := range []string{
		"", "imagePullSecrets[0].name=x,redis.pod.securityContext.runAsUser=7,redis.containerSecurityContext.runAsUser=8",
	} {
		m := render(t, chartDir, withBackup+","+values)
		for _, field := range []string{"securityContext", "automountServiceAccountToken", "imagePullSecrets"} {
			wantEqual(t, field, m.get(backupPod+field), m.get(redisPod+field))
		}
		wantEqual(t, "container", m.get(backup+"securityContext"), m.get(redis+"securityContext"))
	}
}

// TestOnlyTheNetworkPolicySelectsBackupPods checks every selector of the release, including those of
// the anti-affinity rules.
func TestOnlyTheNetworkPolicySelectsBackupPods(t *testing.T) {
	m := render(t, chartDir, withBackup+","+allObjects)
	labels := m.get(backupMetadata + "labels")
	for id, object := range m {
		selectors := findSelectors(object)
		if strings.HasPrefix(id, "Service/") {
			selectors = append(selectors, m.get(id+" spec selector"))
		}
		for _, selector := range selectors {
			pairs, matches := selector.(map[string]any)
			for key, value := range pairs {
				matches = matches && child(labels, key) == value
			}
			if want := strings.HasPrefix(id, "NetworkPolicy/"); matches != want {
				t.Errorf("%s: the selector %v matches the backup pods: %t; want %t", id, selector, matches, want)
			}
		}
	}
}

// TestNetworkPolicyAllowsAllPortsWithinTheRelease checks the rule that a restore needs, because Redis
// connects to a random port of the Job's pod.
func TestNetworkPolicyAllowsAllPortsWithinTheRelease(t *testing.T) {
	render(t, chartDir, withBackup+",networkPolicy.enabled=true").want(t, fields{
		"NetworkPolicy/r-sentineld spec policyTypes": "[Ingress]",
		"NetworkPolicy/r-sentineld spec ingress 0": "{from: [{podSelector: {matchLabels: " +
			"{app.kubernetes.io/name: sentineld, app.kubernetes.io/instance: r}}}]}",
	})
}

// findSelectors returns the values of all matchLabels fields in an object.
func findSelectors(object any) (selectors []any) {
	switch object := object.(type) {
	case map[string]any:
		if selector, ok := object["matchLabels"]; ok {
			return []any{selector}
		}
		for _, value := range object {
			selectors = append(selectors, findSelectors(value)...)
		}
	case []any:
		for _, item := range object {
			selectors = append(selectors, findSelectors(item)...)
		}
	}
	return selectors
}
