package raftsentinel

import (
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const (
	module      = "github.com/raftsentinel/raftsentinel/"
	raftLibrary = "github.com/hashicorp/raft"
)

// layers lists the top-level folders from the top down, as the diagram in DESIGN.md does.
var layers = []string{
	"cmd", "api", "proxy", "doctor", "failover", "detector", "config", "raftfsm", "proto", "internal",
}

// dependencyRules restrict the dependencies that the layers would allow. They apply to direct and
// indirect imports. Each path includes its subdirectories.
var dependencyRules = []struct {
	packages, mustNotUse []string
	because              string
}{
	{
		packages:   []string{"proxy", "api/client"},
		mustNotUse: []string{"raftfsm", "proto/raftlog", "proto/peer"},
		because:    "the proxy and the SDK also run outside a node",
	},
	{
		packages:   []string{"api", "proxy", "doctor", "failover", "detector", "config", "proto", "internal"},
		mustNotUse: []string{raftLibrary, raftLibrary + "-boltdb"},
		because:    "only raftfsm/node runs Raft, and other packages reach it through interfaces",
	},
	{
		packages:   []string{"cmd/sentinelctl"},
		mustNotUse: []string{"cmd/sentineld"},
		because:    "code that both programs need belongs in a lower layer",
	},
	{
		packages:   []string{"cmd/sentineld"},
		mustNotUse: []string{"cmd/sentinelctl"},
		because:    "code that both programs need belongs in a lower layer",
	},
}

// importGraph maps each package of the product to the imports of its non-test files. The packages
// of this module are named by their directory, such as "api/client".
type importGraph map[string][]string

func TestImportsFollowTheRules(t *testing.T) {
	graph := readImportGraph(t)
	for _, violation := range slices.Concat(graph.layerViolations(), graph.dependencyViolations()) {
		t.Error(violation)
	}
}

func TestEachImportRuleCanFail(t *testing.T) {
	for _, c := range []struct {
		graph importGraph
		want  string
	}{
		{importGraph{"util": nil}, "util is not in any layer"},
		{importGraph{"detector": {"failover"}, "failover": nil}, "detector imports failover, which is in a higher"},
		{importGraph{"api": {"test/wait"}}, "api imports the test helper test/wait"},
		{importGraph{"proxy": {"config"}, "config": {"raftfsm"}}, "proxy -> config -> raftfsm:"},
		{importGraph{"api/client/goredis": {"proto/raftlog/v1"}}, "api/client/goredis -> proto/raftlog/v1:"},
		{
			importGraph{"detector": {"raftfsm/node"}, "raftfsm/node": {raftLibrary}},
			"detector -> raftfsm/node -> " + raftLibrary,
		},
		{importGraph{"cmd/sentinelctl/ctl": {"cmd/sentineld/setup"}}, "cmd/sentinelctl/ctl -> cmd/sentineld/setup:"},
		{importGraph{"cmd/sentineld": {"cmd/sentinelctl/render"}}, "cmd/sentineld -> cmd/sentinelctl/render:"},
	} {
		got := slices.Concat(c.graph.layerViolations(), c.graph.dependencyViolations())
		if len(got) != 1 || !strings.HasPrefix(got[0], c.want) {
			t.Errorf("%v: got %q; want one violation that starts with %q", c.graph, got, c.want)
		}
	}
}

// layerViolations describes each import of a higher layer or of a test helper.
func (g importGraph) layerViolations() (violations []string) {
	layerOf := func(pkg string) int {
		return slices.IndexFunc(layers, func(layer string) bool { return isWithin(pkg, layer) })
	}
	for _, pkg := range g.packages() {
		if layerOf(pkg) < 0 {
			violations = append(violations, pkg+" is not in any layer")
		}
		for _, imported := range g[pkg] {
			switch {
			case isWithin(imported, "test"):
				violations = append(violations, fmt.Sprintf("%s imports the test helper %s", pkg, imported))
			case g.has(imported) && layerOf(imported) < layerOf(pkg):
				violations = append(violations, fmt.Sprintf("%s imports %s, which is in a higher layer", pkg, imported))
			}
		}
	}
	return violations
}

// dependencyViolations describes a chain of imports for each package that breaks one of the
// [dependencyRules].
func (g importGraph) dependencyViolations() (violations []string) {
	for _, rule := range dependencyRules {
		for _, pkg := range g.packages() {
			if !isWithin(pkg, rule.packages...) {
				continue
			}
			if chain := g.findChain(pkg, rule.mustNotUse, map[string]bool{}); chain != nil {
				violations = append(violations,
					fmt.Sprintf("%s: not allowed, because %s", strings.Join(chain, " -> "), rule.because))
			}
		}
	}
	return violations
}

// findChain returns a chain of imports from pkg to a package within targets, or nil if there is none.
func (g importGraph) findChain(pkg string, targets []string, visited map[string]bool) []string {
	if isWithin(pkg, targets...) {
		return []string{pkg}
	}
	if visited[pkg] {
		return nil
	}
	visited[pkg] = true
	for _, imported := range g[pkg] {
		if chain := g.findChain(imported, targets, visited); chain != nil {
			return append([]string{pkg}, chain...)
		}
	}
	return nil
}

func (g importGraph) packages() []string { return slices.Sorted(maps.Keys(g)) }

func (g importGraph) has(pkg string) bool {
	_, ok := g[pkg]
	return ok
}

// isWithin reports whether pkg is one of the roots, or is in a subdirectory of one.
func isWithin(pkg string, roots ...string) bool {
	return slices.ContainsFunc(roots, func(root string) bool { return pkg == root || strings.HasPrefix(pkg, root+"/") })
}

// readImportGraph parses the source files itself. Unlike "go list", this includes the files of all
// platforms and build tags, and lets the test cache notice a changed file.
func readImportGraph(t *testing.T) importGraph {
	t.Helper()
	graph := importGraph{}
	err := filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && hasNoProductCode(path):
			return fs.SkipDir
		case filepath.Dir(path) == "." || !isProductFile(path):
			return nil
		}
		imports, err := readImports(path)
		pkg := filepath.ToSlash(filepath.Dir(path))
		graph[pkg] = slices.Compact(slices.Sorted(slices.Values(append(graph[pkg], imports...))))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return graph
}

func hasNoProductCode(dir string) bool {
	return slices.Contains([]string{".git", "bin", "dist", "test"}, dir) ||
		slices.Contains([]string{"node_modules", "testdata"}, filepath.Base(dir))
}

func isProductFile(path string) bool {
	return strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go")
}

func readImports(path string) ([]string, error) {
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ImportsOnly)
	if err != nil {
		return nil, err
	}
	var imports []string
	for _, spec := range file.Imports {
		name, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			return nil, err
		}
		imports = append(imports, strings.TrimPrefix(name, module))
	}
	return imports, nil
}
