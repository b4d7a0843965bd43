package ctl

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/config"
)

func doc(t *testing.T, page string) string {
	t.Helper()
	r := ctl(t.Context(), t, "", nil, "docs", page)
	if r.status != exit.OK || r.stderr != "" {
		t.Fatalf("got exit %d, stderr %q; want %d, %q", r.status, r.stderr, exit.OK, "")
	}
	return r.stdout
}

// TestDocsSampleConfigMatchesTheGoldenFile pins the file that packages install, because any change
// to it prompts operators during an upgrade.
func TestDocsSampleConfigMatchesTheGoldenFile(t *testing.T) {
	golden(t, "docs-sentineld.conf", doc(t, "sentineld.conf"))
}

// TestDocsConfiguration checks that docs/reference/configuration.md matches the table of
// directives; -update writes it.
func TestDocsConfiguration(t *testing.T) {
	current(t, "../../../docs/reference/configuration.md", doc(t, "configuration.md"))
}

// TestDocsCommandReference checks that docs/reference/commands.md matches the commands; -update
// writes it.
func TestDocsCommandReference(t *testing.T) {
	current(t, "../../../docs/reference/commands.md", doc(t, "commands.md"))
}

// TestEveryTopLevelCommandHasAHelpGroup checks that every top-level command is in a group. The
// command reference omits a command that is not.
func TestEveryTopLevelCommandHasAHelpGroup(t *testing.T) {
	root := newApp(nil, nil, nil).newRootCommand()
	for _, c := range root.Commands() {
		if !root.ContainsGroup(c.GroupID) {
			t.Errorf("%s has no group; register it with addGroup", c.CommandPath())
		}
	}
}

// TestHelpOfEveryCommandFitsWidthLimit checks that the help of every command fits in helpWidth columns.
func TestHelpOfEveryCommandFitsWidthLimit(t *testing.T) {
	root := newApp(nil, nil, nil).newRootCommand()
	for _, c := range append(visibleCommands(root), root) {
		r := ctl(t.Context(), t, "", nil, append(strings.Fields(c.CommandPath())[1:], "--help")...)
		if r.status != exit.OK {
			t.Errorf("%s --help: got exit %d, stderr %q; want %d", c.CommandPath(), r.status, r.stderr, exit.OK)
		}
		for line := range strings.SplitSeq(r.stdout, "\n") {
			if len(line) > helpWidth {
				t.Errorf("%s --help: line has %d columns, want at most %d: %s", c.CommandPath(), len(line),
					helpWidth, line)
			}
		}
	}
}

// TestEveryCommandHasValidHelpExamples checks that every visible command has an example of itself,
// and that each command line in an example has an existing command, valid flags and the right
// number of arguments.
func TestEveryCommandHasValidHelpExamples(t *testing.T) {
	root := newApp(nil, nil, nil).newRootCommand()
	for _, c := range append(visibleCommands(root), root) {
		shown := false
		for _, words := range invocations(c.Example) {
			// Parsing stores the flag values, so each line needs a new command tree.
			target, rest, err := newApp(nil, nil, nil).newRootCommand().Find(words)
			if err == nil {
				err = target.ParseFlags(rest)
			}
			if err == nil {
				err = target.ValidateArgs(target.Flags().Args())
			}
			switch {
			case err != nil:
				t.Errorf("%s: example %q: %v", c.CommandPath(), words, err)
			case target.HasSubCommands():
				t.Errorf("%s: example %q: no such command", c.CommandPath(), words)
			case strings.HasPrefix(target.CommandPath()+" ", c.CommandPath()+" "):
				shown = true
			}
		}
		if !shown {
			t.Errorf("%s has no example that runs it", c.CommandPath())
		}
	}
}

var (
	exampleComment = regexp.MustCompile(`(?m)(^|\s)#.*$`)
	// shellWord matches one word, which may contain quotes and command substitutions.
	shellWord = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|\$\([^)]*\)|[^\s'"|;&<>()])+`)
	// invocation matches a call of sentinelctl up to the end of the line or the next shell
	// operator.
	invocation = regexp.MustCompile(`(?:^|[\s(])sentinelctl((?: +` + shellWord.String() + `)+)`)
)

// invocations returns the arguments of each call of sentinelctl in an example.
func invocations(example string) [][]string {
	script := strings.ReplaceAll(exampleComment.ReplaceAllString(example, ""), "\\\n", " ")
	var all [][]string
	for _, found := range invocation.FindAllStringSubmatch(script, -1) {
		words := shellWord.FindAllString(found[1], -1)
		for i, word := range words {
			words[i] = strings.Trim(word, `'"`)
		}
		all = append(all, words)
	}
	return all
}

func TestInvocationsAreExtractedFromShellExamples(t *testing.T) {
	got := invocations(`  # Not sentinelctl itself
  source <(sentinelctl completion bash)
  sentinelctl user set app '+a|b' \
    --generate >out
  sentinelctl backup $(date +%F).backup && sentinelctl status # done`)
	want := [][]string{
		{"completion", "bash"},
		{"user", "set", "app", "+a|b", "--generate"},
		{"backup", "$(date +%F).backup"},
		{"status"},
	}
	if !slices.EqualFunc(got, want, slices.Equal) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestDocsManPagesCoverEveryCommandAndDirective checks that the man pages cover every command and
// directive, and use only requests that man(7) defines.
func TestDocsManPagesCoverEveryCommandAndDirective(t *testing.T) {
	var commands, directives []string
	var walk func(of *cobra.Command)
	walk = func(of *cobra.Command) {
		for _, c := range of.Commands() {
			if c.Runnable() && !c.HasSubCommands() && !c.Hidden {
				commands = append(commands, "\n.SS "+escapeRoff(strings.TrimPrefix(c.CommandPath(), "sentinelctl ")))
			}
			walk(c)
		}
	}
	walk(newApp(nil, nil, nil).newRootCommand())
	for _, c := range config.Manual() {
		for _, e := range c.Entries {
			directives = append(directives, "\n.B "+escapeRoff(e.Name))
		}
	}
	for page, wants := range map[string][]string{"sentinelctl.1": commands, "sentineld.conf.5": directives} {
		got := doc(t, page)
		for _, want := range wants {
			if n := strings.Count(got, want+" ") + strings.Count(got, want+"\n"); n != 1 {
				t.Errorf("%s has %q %d times; want 1", page, want, n)
			}
		}
		for line := range strings.Lines(got) {
			request, _, _ := strings.Cut(strings.TrimSpace(line), " ")
			known := []string{".TH", ".SH", ".SS", ".PP", ".TP", ".B", ".br", ".nf", ".fi"}
			if strings.IndexAny(line, ".'") == 0 && !slices.Contains(known, request) {
				t.Errorf("%s: %q is not a man(7) request", page, line)
			}
		}
	}
	if r := ctl(t.Context(), t, "", nil, "docs", "sentineld.9"); r.status != exit.Usage ||
		!strings.Contains(r.stderr, "sentinelctl.1") {
		t.Errorf("an unknown page: got exit %d, %s; want exit %d and output that contains %q",
			r.status, r.stderr, exit.Usage, "sentinelctl.1")
	}
}

func TestEscapeRoffEscapesSpecialCharacters(t *testing.T) {
	for text, want := range map[string]string{
		"plain":           "plain",
		".conf is hidden": `\&.conf is hidden`,
		"a\n.b\n'c'":      "a\n\\&.b\n\\&'c'",
		`--port \n`:       `\-\-port \en`,
	} {
		if got := escapeRoff(text); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}
