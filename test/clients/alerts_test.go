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

// TestAlerts has Prometheus's own tool try the alert rules, and holds their links against what there is.
func TestAlerts(t *testing.T) {
	t.Parallel()
	promtool(t, deploy+"prometheus", "test", "rules", "sentineld.tests.yml")
	rules := read(t, deploy+"prometheus/sentineld.rules.yml")
	areMetrics(t, rules)
	for _, codes := range regexp.MustCompile(`code[!=~]+"(.*?)"`).FindAllStringSubmatch(rules, -1) {
		for code := range strings.SplitSeq(codes[1], "|") {
			if _, known := doctor.Catalogue[code]; !known {
				t.Errorf("the rules name %s, which is the code of no finding", code)
			}
		}
	}
	var sections []string
	for line := range strings.Lines(read(t, "../../docs/troubleshooting.md")) {
		if title, ok := strings.CutPrefix(line, "## "); ok {
			title = regexp.MustCompile("[^a-z0-9 -]").ReplaceAllString(strings.ToLower(strings.TrimSpace(title)), "")
			sections = append(sections, strings.ReplaceAll(title, " ", "-"))
		}
	}
	for _, link := range regexp.MustCompile(`runbook_url\S* \S+troubleshooting.md#([a-z0-9-]+)`).FindAllStringSubmatch(rules+read(t, deploy+"webhooks/alertmanager.tmpl"), -1) {
		if !slices.Contains(sections, link[1]) {
			t.Errorf("troubleshooting.md has no section %s; it has %v", link[1], sections)
		}
	}
	if alerts, links := strings.Count(rules, "- alert:"), strings.Count(rules, "runbook_url: "); alerts == 0 || alerts != links {
		t.Errorf("%d alerts have %d links", alerts, links)
	}
}

// TestBoards: Prometheus understands what Grafana's boards ask it.
func TestBoards(t *testing.T) {
	t.Parallel()
	paths, err := filepath.Glob(deploy + "grafana/*.json")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no boards: %v", err)
	}
	rules := "groups: [{name: boards, rules: [\n"
	for _, path := range paths {
		text := read(t, path)
		areMetrics(t, text)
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
	cmd := exec.CommandContext(t.Context(), filepath.Join(provided, "promtool"), args...)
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

// areMetrics holds the names in a text against those that nodes have.
func areMetrics(t *testing.T, text string) {
	t.Helper()
	known := read(t, "../../api/web/testdata/metrics.golden")
	for _, name := range regexp.MustCompile(`sentineld_\w+`).FindAllString(text, -1) {
		if !strings.Contains(known, name+" ") {
			t.Errorf("there is no metric %s", name)
		}
	}
}
