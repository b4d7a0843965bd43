package raftsentinel

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

// withEffects lists the packages of other modules and of the standard library that a pure package
// must not import. Each path includes its subdirectories.
var withEffects = []string{
	"context", "crypto/rand", "io/ioutil", "math/rand", "net/http", "os", "runtime", "sync", "syscall", raftLibrary,
}

// partlyPure lists the packages of this module that a pure package may import although they are not
// pure: the protobuf messages, and the retry delays, whose jitter the linter forbids in pure packages.
var partlyPure = []string{"proto", "internal/backoff"}

func TestPurePackagesImportNothingWithEffects(t *testing.T) {
	for _, violation := range readImportGraph(t).purityViolations(readPurePackages(t)) {
		t.Error(violation)
	}
}

func TestEachPurityRuleCanFail(t *testing.T) {
	for _, c := range []struct {
		graph importGraph
		want  string
	}{
		{importGraph{"failover": {"time", "os/exec"}}, "the pure package failover imports os/exec"},
		{
			importGraph{"failover": {"detector/probe"}, "detector/probe": nil},
			"the pure package failover imports detector/probe",
		},
		{importGraph{}, "the pure package failover does not exist"},
	} {
		if got := c.graph.purityViolations([]string{"failover"}); !slices.Equal(got, []string{c.want}) {
			t.Errorf("%v: got %q; want only %q", c.graph, got, c.want)
		}
	}
}

func TestPurePackagesStartNoGoroutines(t *testing.T) {
	positions := token.NewFileSet()
	for _, pkg := range readPurePackages(t) {
		entries, err := os.ReadDir(pkg)
		if err != nil {
			t.Fatal(err)
		}
		for _, entry := range entries {
			if !isProductFile(entry.Name()) {
				continue
			}
			file, err := parser.ParseFile(positions, filepath.Join(pkg, entry.Name()), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for node := range ast.Preorder(file) {
				if _, ok := node.(*ast.GoStmt); ok {
					t.Errorf("%s: a pure package must not start a goroutine", positions.Position(node.Pos()))
				}
			}
		}
	}
}

func TestLinterForbidsClockAndJitterInExactlyThePurePackages(t *testing.T) {
	// The procedures have effects, but the scenarios run them with a simulated clock.
	want := append(readPurePackages(t), "failover/procedure")
	linted := readLinterPureFiles(t)
	for _, pkg := range readImportGraph(t).packages() {
		switch isLinted, isPure := linted.MatchString(pkg+"/file.go"), slices.Contains(want, pkg); {
		case isPure && !isLinted:
			t.Errorf("%s is in pure_packages.txt; add it to the pure packages in .golangci.yml", pkg)
		case isLinted && !isPure:
			t.Errorf("%s is among the pure packages in .golangci.yml; add it to pure_packages.txt", pkg)
		}
	}
}

// purityViolations describes each import that could give a pure package side effects.
func (g importGraph) purityViolations(pure []string) (violations []string) {
	for _, pkg := range pure {
		if !g.has(pkg) {
			violations = append(violations, fmt.Sprintf("the pure package %s does not exist", pkg))
		}
		for _, imported := range g[pkg] {
			isOursAndImpure := g.has(imported) && !slices.Contains(pure, imported) && !isWithin(imported, partlyPure...)
			if isOursAndImpure || isWithin(imported, withEffects...) {
				violations = append(violations, fmt.Sprintf("the pure package %s imports %s", pkg, imported))
			}
		}
	}
	return violations
}

func readPurePackages(t *testing.T) (packages []string) {
	t.Helper()
	content, err := os.ReadFile("pure_packages.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(content)) {
		if !strings.HasPrefix(line, "#") {
			packages = append(packages, strings.Fields(line)...)
		}
	}
	return packages
}

// readLinterPureFiles returns the pattern of the files to which the linter applies its rules for pure
// packages.
func readLinterPureFiles(t *testing.T) *regexp.Regexp {
	t.Helper()
	content, err := os.ReadFile(".golangci.yml")
	if err != nil {
		t.Fatal(err)
	}
	var config struct {
		Linters struct {
			Exclusions struct {
				Rules []struct {
					Text       string
					PathExcept string `yaml:"path-except"`
				}
			}
		}
	}
	if err := yaml.Unmarshal(content, &config); err != nil {
		t.Fatal(err)
	}
	for _, rule := range config.Linters.Exclusions.Rules {
		if rule.Text == "a pure package" && rule.PathExcept != "" {
			return regexp.MustCompile(rule.PathExcept)
		}
	}
	t.Fatal(".golangci.yml has no list of pure packages")
	return nil
}
