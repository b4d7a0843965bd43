package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const (
	usersPage   = "../../docs/reference/benchmarks.md"
	targetsPage = "README.md"
)

// section returns the text between the named markers of a document.
func section(t *testing.T, path, name string) string {
	t.Helper()
	doc, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	_, rest, hasBegin := strings.Cut(string(doc), "<!-- "+name+": begin -->\n")
	text, _, hasEnd := strings.Cut(rest, "<!-- "+name+": end -->")
	if !hasBegin || !hasEnd {
		t.Fatalf("%s has no markers for %s", path, name)
	}
	return text
}

func copyOf(t *testing.T, path string) string {
	t.Helper()
	doc, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	copied := filepath.Join(t.TempDir(), "page.md")
	if err := os.WriteFile(copied, doc, 0o600); err != nil {
		t.Fatal(err)
	}
	return copied
}

func TestPublishScaleKeepsTargetsAndPreviousReleaseOffThePageForUsers(t *testing.T) {
	const (
		intro    = "One run.\n\n"
		headings = "| Measurement | Unit | sentineld | v0.16.0 | redis-sentinel | Target | Result |\n" +
			"|---|---|---|---|---|---|---|\n"
		memory   = "| Memory | MiB | **60** | **39** | **34** | ≤ 50 | **missed** |\n"
		events   = "| Events |  | **0** |  |  | 0 in every run | met |\n"
		compared = "| Measurement | Unit | sentineld | redis-sentinel |\n|---|---|---|---|\n" +
			"| Memory | MiB | **60** | **34** |\n"
		others = "| Measurement | Unit | sentineld |\n|---|---|---|\n| Events |  | **0** |\n"
	)
	for name, tt := range map[string]struct{ rows, want string }{
		"the comparison comes first": {events + memory, compared + "\n" + others},
		"only compared rows":         {memory, compared},
		"no compared rows":           {events, others},
	} {
		t.Run(name, func(t *testing.T) {
			o := options{write: copyOf(t, usersPage), writeTargets: copyOf(t, targetsPage)}
			if err := publishScale(o, intro, headings+tt.rows); err != nil {
				t.Fatal(err)
			}
			if got, want := section(t, o.write, "bench"), intro+tt.want; got != want {
				t.Errorf("the page for users has\n%s\nwant\n%s", got, want)
			}
			if got, want := section(t, o.writeTargets, "bench-targets"), intro+headings+tt.rows; got != want {
				t.Errorf("the page with the targets has\n%s\nwant\n%s", got, want)
			}
		})
	}
}

func TestBothPagesShowTheSameScaleRun(t *testing.T) {
	intro, table, _ := strings.Cut(section(t, targetsPage, "bench-targets"), "\n\n")
	if got, want := section(t, usersPage, "bench"), intro+"\n\n"+tablesForUsers(table); got != want {
		t.Errorf("%s has\n%s\nwant\n%s", usersPage, got, want)
	}
}

func TestPageForUsersHasMarkersForEveryBenchmark(t *testing.T) {
	for _, name := range []string{"failover", "crash", "protocol", "proxy", "switchover"} {
		section(t, usersPage, "bench-"+name)
	}
}
