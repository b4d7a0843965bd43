package ctl

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
)

// helpWidth is the terminal width, in columns, that all help text fits in.
const helpWidth = 100

// addGroup adds commands to root, and lists them under one heading in the help.
func addGroup(root *cobra.Command, id, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: id, Title: title + ":"})
	for _, c := range commands {
		c.GroupID = id
		wrapFlagValues(c) // A walk from root would sort its commands, and so reorder the suggestions for a typo.
	}
	root.AddCommand(commands...)
}

// wrapFlagUsages wraps the flag descriptions of root and all its subcommands at helpWidth.
func wrapFlagUsages(root *cobra.Command) {
	root.SetUsageTemplate(strings.ReplaceAll(root.UsageTemplate(), ".FlagUsages ",
		fmt.Sprintf(".FlagUsagesWrapped %d ", helpWidth)))
}

// visibleCommands returns the commands below parent that are not hidden, each followed by its own
// subcommands.
func visibleCommands(parent *cobra.Command) []*cobra.Command {
	var all []*cobra.Command
	for _, c := range parent.Commands() {
		if c.IsAvailableCommand() {
			all = append(append(all, c), visibleCommands(c)...)
		}
	}
	return all
}

// description returns the long help of a command, or its summary as a sentence if it has no long
// help.
func description(c *cobra.Command) string { return cmp.Or(c.Long, c.Short+".") }

// helpBlock is a paragraph of help text, or a run of indented lines whose layout must be kept.
type helpBlock struct {
	text     string
	verbatim bool
}

// helpBlocks splits help text at empty lines, and between indented and unindented lines.
func helpBlocks(text string) []helpBlock {
	var blocks []helpBlock
	open := false
	for line := range strings.SplitSeq(text, "\n") {
		indented := strings.HasPrefix(line, " ")
		switch last := len(blocks) - 1; {
		case line == "":
		case open && blocks[last].verbatim == indented:
			blocks[last].text += "\n" + line
		default:
			blocks = append(blocks, helpBlock{line, indented})
		}
		open = line != ""
	}
	return blocks
}

// wrapHelp breaks a paragraph into lines of at most helpWidth columns. It breaks only at spaces, so
// option names stay whole.
func wrapHelp(paragraph string) string {
	var lines []string
	for word := range strings.FieldsSeq(paragraph) {
		if last := len(lines) - 1; last >= 0 && len(lines[last])+1+len(word) <= helpWidth {
			lines[last] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return strings.Join(lines, "\n")
}

// exitCodes documents the exit codes for the help and the command reference.
var exitCodes = []struct {
	code    int
	meaning string
}{
	{exit.OK, "Success, or there was nothing to change."},
	{exit.Failed, "The command failed."},
	{exit.Usage, "Invalid arguments or flags."},
	{exit.Unreachable, "No node is reachable, or the cluster has no leader."},
	{exit.Refused, "The request was refused and nothing changed. Exception: a drain may be partly complete."},
	{exit.CheckFailed, "A check found a problem or a difference."},
	{exit.Unknown, "The outcome is unknown. The change may or may not have been applied."},
	{exit.Forbidden, "Authentication failed, or permission was denied."},
	{exit.Interrupted, "The command was interrupted."},
}

// exitCodesHelp lists the exit codes as help text.
func exitCodesHelp() string {
	var b strings.Builder
	b.WriteString("Exit codes:")
	for _, e := range exitCodes {
		fmt.Fprintf(&b, "\n  %-4d %s", e.code, e.meaning)
	}
	return b.String()
}
