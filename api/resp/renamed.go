package resp

import (
	"strings"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Rename gives a command another name, or disables it if To is empty. Both names are in lower case.
type Rename struct{ From, To raftfsm.Secret }

// renamedCommands maps each name that renames have changed to the original name of its command, or to
// "" if the name is no longer a command.
type renamedCommands map[string]string

// newRenamedCommands applies renames in order, as Redis does. It skips commands that do not exist. If
// the new name is already taken, the command is disabled.
func newRenamedCommands(renames []Rename) renamedCommands {
	r := renamedCommands{}
	for _, rename := range renames {
		from, to := rename.From.Reveal(), rename.To.Reveal()
		original := r.originalName(from)
		// These entries are no commands, but protect against requests from web pages; see rejectHTTP.
		if original == "" || original == "post" || original == "host:" {
			continue
		}
		r[from] = ""
		if to != "" && r.originalName(to) == "" {
			r[to] = original
		}
	}
	return r
}

// originalName returns the name in the command table that a word stands for, or "" if there is none.
func (r renamedCommands) originalName(word string) string {
	if original, changed := r[strings.ToLower(word)]; changed {
		return original
	}
	cmd, _ := findCommand(commands, word)
	return cmd.name
}

// resolve is like [resolveCommand], but knows the commands by their new names. It may change args[0].
func (r renamedCommands) resolve(args []string) (cmd command, rest []string, errReply reply) {
	if len(r) > 0 {
		original := r.originalName(args[0])
		if original == "" {
			return cmd, nil, unknownCommand(args)
		}
		args[0] = original
	}
	return resolveCommand(args)
}
