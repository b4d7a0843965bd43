package ctl

import (
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/config/options"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// setOptions parses OPTION=VALUE pairs into o, and returns the field paths for the update mask. An
// unknown option, an invalid value or a repeated option is a usage error. Only rename-command may
// be repeated, and it extends the renamed commands that o already has.
//
// The value @FILE is read from a file and the value - from stdin, which keeps passwords out of the
// process list.
func setOptions(out *console.Console, o *sentinelv1.MasterOptions, pairs []string) ([]string, error) {
	wanted := raftfsm.Options{RenameCommand: o.GetRenameCommand()}
	var given []string
	stdinRead := false
	for _, pair := range pairs {
		as, value, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, exit.Usagef("%q: expected OPTION=VALUE, OPTION=@FILE or OPTION=-", as)
		}
		name := strings.ToLower(as)
		if !slices.Contains(options.Names(), name) {
			return nil, exit.Usagef("unknown option %q; valid options are %s", as, strings.Join(options.Names(), ", "))
		}
		if !slices.Contains(given, name) {
			given = append(given, name)
		} else if name != options.Rename {
			return nil, exit.Usagef("option %s is specified twice", as)
		}
		if value == "-" && stdinRead {
			return nil, exit.Usagef("option %s: only one value can be read from stdin", as)
		}
		stdinRead = stdinRead || value == "-"
		value, err := out.ReadValue(value)
		if err != nil {
			return nil, exit.Usagef("option %s: %w", as, err)
		}
		if hint := text.StrayTextHint("the value of "+name, value); hint != "" && name == "auth-pass" {
			out.Noticef("warning: %s", hint)
		}
		if words, err := config.Split(value); err == nil && name == options.Rename {
			value = strings.Join(words, " ")
		}
		if wanted, err = wanted.Set(name, value); err != nil {
			return nil, exit.Usagef("%w", err)
		}
	}
	return options.Put(o, wanted, given...), nil
}
