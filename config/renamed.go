package config

import (
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/redisargs"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// renameDirective renames the node's own commands. "sentinel rename-command" is about those of Redis.
const renameDirective = "rename-command"

// clientCommands are the commands that Sentinel clients send. Releases up to v0.16.0 ignored rename-command, so
// applying it to one of them would interrupt clients after an upgrade.
var clientCommands = []string{
	"AUTH", "CLIENT", "HELLO", "INFO", "PING", "PSUBSCRIBE", "PUNSUBSCRIBE", "QUIT", "ROLE", "SENTINEL", "SUBSCRIBE",
	"UNSUBSCRIBE",
}

// RenamedCommand gives a command of the Sentinel protocol another name. Both names are in lower case.
type RenamedCommand struct {
	// From is a secret too, because it may be the result of an earlier line.
	From raftfsm.Secret
	// To is empty if the command is disabled.
	To raftfsm.Secret
}

// addRenamedCommand applies a rename-command line. Its messages show only standard command names, because
// any other argument may be a secret.
func (p *parser) addRenamedCommand(l line) {
	if len(l.words) != 3 {
		p.addTolerable(l.location, `%s cannot be applied: wrong number of arguments (%d); expected COMMAND NAME, `+
			`or COMMAND "" to disable the command%s`, renameDirective, len(l.words)-1, commentHint(l.words))
		return
	}
	if command := strings.ToUpper(l.words[1]); slices.Contains(clientCommands, command) {
		p.addTolerable(l.location, "%s cannot be applied: Sentinel clients need %s; remove the line, "+
			"and restrict individual users with ACL rules", renameDirective, command)
		return
	}
	p.config.RenamedCommands = append(p.config.RenamedCommands, RenamedCommand{
		From: raftfsm.NewSecret(strings.ToLower(l.words[1])), To: raftfsm.NewSecret(strings.ToLower(l.words[2])),
	})
}

// renameLines returns the rename-command lines as they were given, including their secrets.
func (p *parser) renameLines() (lines []string) {
	for _, l := range p.lines {
		if l.words[0] == renameDirective {
			lines = append(lines, redisargs.Join(l.words...))
		}
	}
	return lines
}

// showRenamedCommands returns the rename-command lines without the new names.
func (c *Config) showRenamedCommands() (lines []string) {
	isNewName := map[string]bool{}
	for _, r := range c.RenamedCommands {
		from, to := r.From.Reveal(), ""
		if isNewName[from] {
			from = withheld
		}
		if !r.To.IsZero() {
			to, isNewName[r.To.Reveal()] = withheld, true
		}
		lines = append(lines, redisargs.Join(renameDirective, from, to))
	}
	return lines
}
