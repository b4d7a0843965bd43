package chart

import (
	"os"
	"strings"
	"testing"
)

func TestNameOverridesAndNamespaceApplyToAllObjects(t *testing.T) {
	for values, prefix := range map[string]string{
		"nameOverride=a": "r-a-", "fullnameOverride=b": "b-", "nameOverride=a,fullnameOverride=b": "b-",
	} {
		m := render(t, chartDir, allObjects+","+withExporter+","+withBackup+","+values)
		m.wantLine(t, "ConfigMap/"+prefix+"nodes data sentineld.conf",
			"cluster-peers "+prefix+"nodes.ns.svc.cluster.local")
		m.wantNowhere(t, "r-nodes", "r-redis", "r-sentinel", "cluster-name r\n", "ns/r ")
		for id := range m {
			m.want(t, fields{id + " metadata namespace": "ns"})
			if !strings.Contains(id, "/"+prefix) {
				t.Errorf("%s: the name of %s does not start with %s", values, id, prefix)
			}
		}
	}
}

// umbrella creates a parent chart that includes chart once for each alias.
func umbrella(t *testing.T, chart string, aliases ...string) string {
	t.Helper()
	dir := t.TempDir()
	copyChart(t, chart, dir+"/charts/sentineld")
	text := []byte("apiVersion: v2\nname: parent\nversion: 1.0.0\ndependencies:\n")
	for _, alias := range aliases {
		text = append(text, "- {name: sentineld, version: '*', alias: "+alias+"}\n"...)
	}
	must(t, os.WriteFile(dir+"/Chart.yaml", text, 0o600))
	return dir
}

func TestTwoAliasesNeedDistinctNamesAndSelectors(t *testing.T) {
	parent := umbrella(t, chartDir, "a", "b")
	wantRejected(t, parent, "", "its own nameOverride")
	wantRejected(t, parent, "a.nameOverride=x,b.fullnameOverride=r-x", "its own nameOverride") // same names
	wantRejected(t, parent, "a.nameOverride=x,b.fullnameOverride=x", "its own nameOverride")   // same selectors

	const optional = "," + allObjects + "," + withExporter + "," + withBackup
	both := strings.ReplaceAll(optional, ",", ",a.") + strings.ReplaceAll(optional, ",", ",b.")
	for _, names := range []string{"b.nameOverride=b", "b.fullnameOverride=r-b", "a.nameOverride=a,b.nameOverride=b"} {
		m := render(t, parent, names+both)
		for id := range m {
			checkSelector(t, m, id)
		}
	}
}

// checkSelector checks that an object's selector, if it has one, matches pods of its own alias only.
func checkSelector(t *testing.T, m manifests, id string) {
	t.Helper()
	var selector map[string]any
	for _, path := range []string{"selector", "selector matchLabels", "podSelector matchLabels"} {
		if labels, ok := m.get(id + " spec " + path).(map[string]any); ok {
			selector = labels
		}
	}
	if selector == nil {
		return
	}
	found := false
	for other := range m {
		labels, matches := m.get(other + " spec template metadata labels").(map[string]any)
		for key, value := range selector {
			matches = matches && labels[key] == value
		}
		if matches && strings.Contains(id, "/r-b-") != strings.Contains(other, "/r-b-") {
			t.Errorf("%s selects the pods of %s", id, other)
		}
		found = found || matches
	}
	if !found {
		t.Errorf("%s selects no pods", id)
	}
}
