package docs

import (
	"go/scanner"
	"go/token"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// discouraged lists phrases that are unclear in every context, each with the term to use instead.
var discouraged = []struct {
	pattern *regexp.Regexp
	instead string
}{
	{phrase(`left alone|leaves? (it|them|something) alone`), "ignored, not reconfigured, in maintenance"},
	{phrase(`(is|are|be|not) heard`), "reachable, unreachable"},
	{phrase(`(is|are) silent|silent for`), "unresponsive"},
	{phrase(`(is|are) told`), "is sent, is reconfigured"},
	{phrase(`clients feel`), "client impact"},
	{phrase(`by (itself|themselves)`), "automatically"},
	{phrase(`anew`), "again"},
	{phrase(`alike`), "consistent"},
	{phrase(`mend(s|ed)?`), "fix"},
	{phrase(`somebody|nobody (is|has|can|knows|answers)`), "the name of the component"},
	{phrase(`full cop(y|ies)|cop(y|ies) the master`), "full resync"},
	{phrase(`lacks? writes`), "lags, is missing writes"},
	{phrase(`(is|are|was|were) cut off`), "partitioned, disconnected"},
	{phrase(`looks? whether`), "check"},
	{phrase(`holds? it down`), "considers it down"},
	{phrase(`by order`), "manually"},
	{phrase(`(the|its|their|no|and) rights`), "permissions"},
	{phrase(`two masters take writes`), "split-brain"},
	{phrase(`says that it is`), "reports"},
}

func phrase(pattern string) *regexp.Regexp {
	return regexp.MustCompile(`(?i)(^|[\s"(])(` + strings.ReplaceAll(pattern, " ", `\s+`) + `)($|[\s".,:;!?)])`)
}

func checkWording(t *testing.T, source, text string) {
	t.Helper()
	for _, d := range discouraged {
		for _, match := range d.pattern.FindAllStringSubmatch(text, -1) {
			t.Errorf("%s: replace %q (%s)", source, match[2], d.instead)
		}
	}
}

// TestPagesAvoidDiscouragedPhrases covers the help and the findings too, because their reference pages are
// generated.
func TestPagesAvoidDiscouragedPhrases(t *testing.T) {
	for _, name := range files(t, ".md", ".yml", ".yaml", ".json", ".txt", ".8") {
		if strings.HasPrefix(name, "docs/") || strings.HasPrefix(name, "deploy/") || name == "README.md" ||
			name == "CHANGELOG.md" {
			checkWording(t, name, read(t, name))
		}
	}
}

// TestFailoverScenariosAvoidDiscouragedPhrases checks the comments, events and output of the failover scenarios, which
// serve as documentation.
func TestFailoverScenariosAvoidDiscouragedPhrases(t *testing.T) {
	names, err := fs.Glob(repository, "failover/testdata/*.txt")
	if err != nil || len(names) == 0 {
		t.Fatalf("found %d scenario files: %v", len(names), err)
	}
	for _, name := range names {
		// a phrase may continue on the next line of a comment
		checkWording(t, name, strings.ReplaceAll(read(t, name), "\n#", "\n"))
	}
}

// TestMessagesAvoidDiscouragedPhrases checks the sentences in the programs.
func TestMessagesAvoidDiscouragedPhrases(t *testing.T) {
	for _, name := range files(t, ".go") {
		if strings.HasPrefix(name, "test/") || path.Dir(name) == "internal/frozen" {
			continue
		}
		scanGo(t, name, func(position string, kind token.Token, literal string) {
			if kind == token.STRING && strings.Contains(literal, " ") {
				checkWording(t, position, literal)
			}
		})
	}
}

// TestTestsAndHelpersAvoidDiscouragedPhrases checks the names, comments and messages of the tests and their helpers.
func TestTestsAndHelpersAvoidDiscouragedPhrases(t *testing.T) {
	tier.Extended(t)
	// These files quote discouraged phrases on purpose.
	exempt := []string{"test/docs/wording_test.go", "internal/frozen/frozen_test.go"}
	capital := regexp.MustCompile(`[A-Z]`)
	for _, name := range allFiles(t, ".go") {
		if !isTestFile(name) && !strings.HasPrefix(name, "test/") || slices.Contains(exempt, name) {
			continue
		}
		scanGo(t, name, func(position string, kind token.Token, literal string) {
			switch {
			case kind == token.COMMENT, kind == token.STRING && strings.Contains(literal, " "):
				checkWording(t, position, literal)
			case kind == token.IDENT && strings.HasPrefix(literal, "Test"):
				checkWording(t, position, capital.ReplaceAllString(literal, " $0"))
			}
		})
	}
}

// scanGo calls visit for each token and comment of a Go file.
func scanGo(t *testing.T, name string, visit func(position string, kind token.Token, literal string)) {
	t.Helper()
	source, positions := []byte(read(t, name)), token.NewFileSet()
	var s scanner.Scanner
	s.Init(positions.AddFile(name, -1, len(source)), source, nil, scanner.ScanComments)
	for at, kind, literal := s.Scan(); kind != token.EOF; at, kind, literal = s.Scan() {
		visit(positions.Position(at).String(), kind, literal)
	}
}
