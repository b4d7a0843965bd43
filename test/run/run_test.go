package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// sample has one package for each way in which go test reports a result.
var sample = map[string]string{
	"go.mod": "module " + module + "\n\ngo 1.27\n",
	"good/good_test.go": `package good
		import "testing"
		func TestPasses(t *testing.T) {}
		func TestSkips(t *testing.T) { t.Skip("no such tool") }
		func TestExtended(t *testing.T) { t.Attr("skipped-tier", "extended"); t.Skip() }`,
	"bad/bad_test.go": `package bad
		import ("os"; "testing")
		func TestTable(t *testing.T) {
			t.Run("it's (1)", func(t *testing.T) { t.Errorf("got %s, want 2", os.Getenv("TEST_VALUE")) })
			t.Run("it's (1) too", func(t *testing.T) {})
		}`,
	"crash/crash_test.go": `package crash
		import "testing"
		func TestCrashes(t *testing.T) { go func() { panic("in a goroutine") }(); select {} }`,
	"broken/broken_test.go": "package broken\nvar _ = undefinedName",
}

func TestReportShowsFailuresSkipsAndRerunCommands(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", t.TempDir())
	for name, text := range sample {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700),
			os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	summary := func(wantErr error, args ...string) string {
		t.Helper()
		var out strings.Builder
		if err := run(t.Context(), &out, dir, parseCommand(nil, args)); !errors.Is(err, wantErr) {
			t.Fatalf("%q: got %v, want %v\n%s", args, err, wantErr, &out)
		}
		return out.String()
	}
	matches := func(got, pattern string) []string {
		t.Helper()
		found := regexp.MustCompile(pattern).FindStringSubmatch(got)
		if found == nil {
			t.Fatalf("no match for %q in\n%s", pattern, got)
		}
		return found
	}

	matches(summary(nil, "./good"),
		`NOT RUN  ./good TestSkips: .*no such tool\n1 passed, 0 failed, 1 not run, in \w+; 1 more belong`)
	matches(summary(errFailed, "./crash"),
		`(?s)\nFAIL  ./crash TestCrashes\npanic: in a goroutine\n.*Rerun: go test -count 1 ./crash\n`)
	matches(summary(errFailed, "./broken"),
		`(?s)\nFAIL  ./broken\n.*undefined: undefinedName\nRerun: go test -count 1 ./broken\n`)

	found := matches(summary(errFailed, "TEST_VALUE=one two", "-run", "Table", "./bad"),
		`\n\nFAIL  ./bad TestTable/it's_\(1\)\n +bad_test.go:4: got one two, want 2\nRerun: (.*)\n\nLogs: (.*)\n$`)
	if text, err := os.ReadFile(filepath.Join(found[2], "output.txt")); !strings.Contains(string(text), "want 2") {
		t.Errorf("the log directory has %q, %v; want the test's output", text, err)
	}
	rerun := exec.CommandContext(t.Context(), "sh", "-c", found[1]+" -v")
	rerun.Dir = dir
	if out, _ := rerun.CombinedOutput(); !strings.Contains(string(out), "got one two, want 2") ||
		strings.Contains(string(out), "too") {
		t.Errorf("%s must run exactly the failed test:\n%s", found[1], out)
	}
}

func TestExcerptKeepsAnErrorAmongManyMessages(t *testing.T) {
	const failure = "    a_test.go:20: got 1, want 2\n"
	noise := strings.Repeat("    a_test.go:10: progress\n", 100)
	got := excerpt(noise + failure + noise)
	if !strings.Contains(got, failure) || strings.Count(got, "\n") != headLines+tailLines+3 {
		t.Errorf("want the failure, one more message and a note between the head and the tail; got\n%s", got)
	}
}
