package chart

import (
	"os"
	"os/exec"
	"testing"
)

// releasedCommit is v0.13.0.
const releasedCommit = "9269490557029bf44b303e62321efac4fdb64e12"

func releasedChart(t *testing.T) string {
	t.Helper()
	if exec.CommandContext(t.Context(), "git", "cat-file", "-e", releasedCommit).Run() != nil {
		t.Skip("this clone does not have the commit of v0.13.0")
	}
	dir := t.TempDir()
	archive := dir + "/deploy.tar"
	must(t, exec.CommandContext(t.Context(),
		"git", "-C", "../..", "archive", "-o", archive, releasedCommit, "deploy").Run())
	must(t, exec.CommandContext(t.Context(), "tar", "-C", dir, "-xf", archive).Run())
	return dir + "/deploy/chart"
}

func TestUpgradeKeepsImmutableFields(t *testing.T) {
	released := releasedChart(t)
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

// TestReuseValues renders the templates with the released values.yaml, as
// "helm upgrade --reuse-values" does. Absent values must behave like their defaults.
func TestReuseValues(t *testing.T) {
	reused := t.TempDir()
	copyChart(t, chartDir, reused)
	must(t, os.Rename(releasedChart(t)+"/values.yaml", reused+"/values.yaml"))
	for _, values := range []string{
		"", allObjects, withExporter, "metrics.enabled=true", "auth.enabled=false", "service.type=NodePort",
		"existingSecret=own,auth.existingSecretPasswordKey=p", "synchronous=true",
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
