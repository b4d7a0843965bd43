package clients

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/doctor"
)

const deploy = "../../deploy/"

// TestAlertRulesAreValid runs promtool on the alert rules, and checks that the metrics and finding codes in
// them exist.
func TestAlertRulesAreValid(t *testing.T) {
	t.Parallel()
	promtool(t, deploy+"prometheus", "test", "rules", "sentineld.tests.yml", "clients-failing.tests.yml")
	rules := read(t, deploy+"prometheus/sentineld.rules.yml")
	checkMetricNames(t, rules)
	for _, codes := range regexp.MustCompile(`code[!=~]+"(.*?)"`).FindAllStringSubmatch(rules, -1) {
		for code := range strings.SplitSeq(codes[1], "|") {
			if _, known := doctor.Catalogue[code]; !known {
				t.Errorf("the rules use %s, which is not a finding code", code)
			}
		}
	}
}

// TestEveryAlertLinksToExistingRunbookSection checks that every alert has a runbook, and that every link
// leads to an existing section of the docs.
func TestEveryAlertLinksToExistingRunbookSection(t *testing.T) {
	t.Parallel()
	rules := read(t, deploy+"prometheus/sentineld.rules.yml")
	if alerts, links := strings.Count(rules, "- alert:"), strings.Count(rules, "runbook_url: "); alerts == 0 ||
		alerts != links {
		t.Errorf("%d alerts have %d runbook links", alerts, links)
	}
	links := regexp.MustCompile(`/blob/main/(docs/[\w/.-]+\.md)(?:#([\w-]+))?`)
	for _, link := range links.FindAllStringSubmatch(rules+read(t, deploy+"webhooks/alertmanager.tmpl"), -1) {
		if known := anchors(t, link[1]); link[2] != "" && !slices.Contains(known, link[2]) {
			t.Errorf("%s has no anchor %s", link[1], link[2])
		}
	}
	var codes []string // the targets of #{{ $labels.code }}
	for code := range doctor.Catalogue {
		codes = append(codes, code)
	}
	known := anchors(t, "docs/reference/findings.md")
	for _, code := range codes {
		if !slices.Contains(known, code) {
			t.Errorf("docs/reference/findings.md has no anchor %s", code)
		}
	}
}

// anchors returns the anchors of a page's sections, and its explicit anchors.
func anchors(t *testing.T, page string) (all []string) {
	t.Helper()
	punctuation := regexp.MustCompile(`[^\w -]`)
	for _, m := range regexp.MustCompile(`(?m)^###? (.+)$|<a id="(.+?)">`).FindAllStringSubmatch(read(t, "../../"+page),
		-1) {
		all = append(all, strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")+m[2])
	}
	return all
}

// TestGrafanaDashboardQueriesAreValid checks that the queries in the Grafana dashboards are valid PromQL
// and use existing metrics.
func TestGrafanaDashboardQueriesAreValid(t *testing.T) {
	t.Parallel()
	paths, err := filepath.Glob(deploy + "grafana/*.json")
	if err != nil || len(paths) == 0 {
		t.Fatalf("found no Grafana dashboards: %v", err)
	}
	rules := "groups: [{name: boards, rules: [\n"
	for _, path := range paths {
		text := read(t, path)
		checkMetricNames(t, text)
		var board struct {
			Panels []struct{ Targets []struct{ Expr string } }
		}
		if err := json.Unmarshal([]byte(text), &board); err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		for _, p := range board.Panels {
			for _, target := range p.Targets {
				rules += fmt.Sprintf("{record: board%d, expr: %q},\n", len(rules), target.Expr)
			}
		}
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "boards.yml"), []byte(rules+"]}]\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	promtool(t, dir, "check", "rules", "boards.yml")
}

func promtool(t *testing.T, dir string, args ...string) {
	t.Helper()
	needClients(t)
	cmd := exec.CommandContext(t.Context(), filepath.Join(clientsDir, "promtool"), args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// checkMetricNames checks that nodes export every sentineld metric that the text names.
func checkMetricNames(t *testing.T, text string) {
	t.Helper()
	known := read(t, "../../api/web/testdata/metrics.golden")
	for _, name := range regexp.MustCompile(`sentineld_\w+`).FindAllString(text, -1) {
		if !strings.Contains(known, name+" ") {
			t.Errorf("there is no metric %s", name)
		}
	}
}
