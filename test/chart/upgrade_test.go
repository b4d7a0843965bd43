package chart

import (
	"os"
	"os/exec"
	"testing"
)

// forEachRelease runs a subtest with the chart of each release from which a rolling upgrade is supported.
func forEachRelease(t *testing.T, test func(t *testing.T, released string)) {
	t.Helper()
	for _, release := range []struct{ version, commit string }{
		{"v0.16.0", "ad18bdc2a62fc664cc14221f5d3a37f2ee41fae0"},
	} {
		t.Run(release.version, func(t *testing.T) { test(t, releasedChart(t, release.commit)) })
	}
}

func releasedChart(t *testing.T, commit string) string {
	t.Helper()
	if exec.CommandContext(t.Context(), "git", "cat-file", "-e", commit).Run() != nil {
		t.Skipf("this clone does not have the release's commit %s", commit)
	}
	dir := t.TempDir()
	archive := dir + "/deploy.tar"
	must(t, exec.CommandContext(t.Context(),
		"git", "-C", "../..", "archive", "-o", archive, commit, "deploy").Run())
	must(t, exec.CommandContext(t.Context(), "tar", "-C", dir, "-xf", archive).Run())
	return dir + "/deploy/chart"
}

func TestUpgradeKeepsImmutableFields(t *testing.T) {
	forEachRelease(t, testImmutableFields)
}

func testImmutableFields(t *testing.T, released string) {
	for _, values := range []string{
		"", allObjects, "redis.enabled=false", "redis.persistence.enabled=false,nodes.persistence.storageClass=fast",
		"nodes.enabled=false,existingSecret=own,redis.endpoints={nodes:26479}",
	} {
		t.Run(values, func(t *testing.T) {
			checkImmutable(t, render(t, released, values), render(t, chartDir, values))
		})
	}
	t.Run("one alias", func(t *testing.T) {
		checkImmutable(t, render(t, umbrella(t, released, "a"), ""), render(t, umbrella(t, chartDir, "a"), ""))
	})
}

func checkImmutable(t *testing.T, before, after manifests) {
	t.Helper()
	if len(before) == 0 {
		t.Fatal("the released chart rendered no objects")
	}
	for id := range before {
		for _, field := range []string{
			"metadata name", "spec selector", "spec podSelector", "spec clusterIP", "spec serviceName",
			"spec podManagementPolicy", "spec volumeClaimTemplates 0 metadata", "spec volumeClaimTemplates 0 spec",
			"spec volumeClaimTemplates 1",
		} {
			path := id + " " + field
			wantEqual(t, path, after.get(path), before.get(path))
		}
	}
}

// TestUpgradeWithReusedValuesTreatsAbsentValuesAsDefaults renders the templates with the released values.yaml, as
// "helm upgrade --reuse-values" does. Absent values must behave like their defaults.
func TestUpgradeWithReusedValuesTreatsAbsentValuesAsDefaults(t *testing.T) {
	forEachRelease(t, testReuseValues)
}

func testReuseValues(t *testing.T, released string) {
	reused := t.TempDir()
	copyChart(t, chartDir, reused)
	must(t, os.Rename(released+"/values.yaml", reused+"/values.yaml"))
	for _, values := range []string{
		"", allObjects, withExporter, "metrics.enabled=true", "auth.enabled=false", "service.type=NodePort",
		"existingSecret=own,auth.existingSecretPasswordKey=p", "synchronous=true",
		"backup.enabled=true", "backup.enabled=true,backup.resources.limits.memory=1Gi," + allObjects,
	} {
		t.Run(values, func(t *testing.T) {
			set := "nodes.image=same," + values
			got, want := render(t, reused, set), render(t, chartDir, set)
			wantEqual(t, "number of objects", len(got), len(want))
			delete(want, "Secret/r-sentineld") // Its passwords are random.
			for id := range want {
				wantEqual(t, id, got[id], want[id])
			}
		})
	}
}

// The values of charts before v0.15.0 have no sharedNodes.
func TestUpgradeWithReusedValuesOfAnOlderChartIsRejected(t *testing.T) {
	wantRejected(t, chartDir, "sharedNodes=null", "use --reset-then-reuse-values")
}
