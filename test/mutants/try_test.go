package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestEveryMutantAppliesToTheCurrentSource(t *testing.T) {
	for _, m := range mutants {
		if _, err := m.mutatedSource("../.."); err != nil {
			t.Errorf("%s: %v", m.fault, err)
		}
	}
}

// TestMutantIsCaughtOnlyByAFailedTest tries mutants of a module that contains one constant.
func TestMutantIsCaughtOnlyByAFailedTest(t *testing.T) {
	root := t.TempDir()
	write := func(name, content string) {
		if err := os.WriteFile(filepath.Join(root, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("go.mod", "module small\n")
	write("small.go", "package small\nconst quorum = 2")
	write("small_test.go",
		`package small; import "testing"; func TestQuorum(t *testing.T) { if quorum < 2 { t.Fail() } }`)
	for _, c := range []struct{ text, replacement, test, err string }{
		{"2", "1", "TestQuorum", ""},
		{"2", "3", "", errSurvived.Error()},
		{"2", "two", "", "undefined: two"},
		{"7", "1", "", "0 times"},
		{"l", "1", "", "2 times"},
	} {
		test, err := mutant{file: "small.go", text: c.text, replacement: c.replacement}.try(t.Context(), root)
		if test != c.test || (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("%s for %s: got %q, %v; want %q, %s", c.replacement, c.text, test, err, c.test, c.err)
		}
	}
	if err := checkBaseline(t.Context(), root, suite{pkg: "."}); err != nil {
		t.Errorf("after the mutants: %v", err)
	}
	write("small.go", "package small\nconst quorum = 1")
	if err := checkBaseline(t.Context(), root, suite{pkg: "."}); err == nil {
		t.Error("the baseline check passed for a module with a failing test; want an error")
	}
}
