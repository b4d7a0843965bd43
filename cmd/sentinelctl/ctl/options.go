package ctl

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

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
func setOptions(
	ctx context.Context,
	out *console.Console,
	o *sentinelv1.MasterOptions,
	pairs []string,
) ([]string, error) {
	wanted := raftfsm.Options{RenameCommand: o.GetRenameCommand()}
	var given []string
	stdinRead := false
	for _, pair := range pairs {
		as, value, ok := strings.Cut(pair, "=")
		if !ok {
			// The word may be the unit of the previous option's value.
			return nil, exit.Usagef("%q: expected OPTION=VALUE, OPTION=@FILE or OPTION=-%s", as, durationHint(given...))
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
		value, err := readOptionValue(ctx, out, name, value)
		if err != nil {
			return nil, exit.Usagef("option %s: %w", as, err)
		}
		if hint := text.StrayTextHint("the value of "+name, value); hint != "" && name == "auth-pass" {
			out.Noticef("warning: %s", hint)
		}
		if words, err := config.Split(value); err == nil && name == options.Rename {
			value = strings.Join(words, " ")
		}
		if wanted, err = wanted.Set(name, inMilliseconds(name, value)); err != nil {
			return nil, exit.Usagef("%w%s", err, durationHint(name))
		}
	}
	return options.Put(o, wanted, given...), nil
}

// readOptionValue resolves @FILE and -. If a password is to be read from a terminal, it prompts without echo. A password
// from any of these sources must not be empty, because that is usually a failed export.
func readOptionValue(ctx context.Context, out *console.Console, name, value string) (password string, err error) {
	switch {
	case !options.Named(name).Secret || value != "-" && !strings.HasPrefix(value, "@"):
		return out.ReadValue(value)
	case value == "-" && out.IsTerminal(out.In):
		password = out.ReadPassword(ctx, "Redis password: ")
	default:
		password, err = out.ReadValue(value)
	}
	if err == nil && strings.TrimSpace(password) == "" {
		err = fmt.Errorf("the password is empty; to remove the password, specify %s=", name)
	}
	return password, err
}

// durationHint returns examples of a duration to append to an error, if any of the options is a duration.
func durationHint(names ...string) string {
	if slices.ContainsFunc(names, func(name string) bool { return options.Named(name).IsDuration() }) {
		return "; a duration can also have a unit, as in 5s, 1.5s or 500ms"
	}
	return ""
}

// inMilliseconds converts a duration such as 5s for an option in milliseconds. Any other value is returned unchanged.
func inMilliseconds(name, value string) string {
	d, err := text.ParseDuration(value)
	if err != nil || !options.Named(name).IsDuration() || d%time.Millisecond != 0 {
		return value
	}
	return strconv.FormatInt(d.Milliseconds(), 10)
}

// describeChanges returns a line with the new and the previous value of each option that q changes, except passwords.
func describeChanges(previous *sentinelv1.MasterOptions, q *sentinelv1.UpdateMasterRequest) (lines []string) {
	for _, o := range options.Table() {
		if previous == nil || o.Secret || !slices.Contains(q.GetUpdateMask().GetPaths(), o.Field) {
			continue
		}
		if was, now := options.Get(previous, o.Name), options.Get(q.GetOptions(), o.Name); was != now {
			lines = append(lines, fmt.Sprintf("  %s: %s (was %s)", o.Name, cmp.Or(now, "unset"), cmp.Or(was, "unset")))
		}
	}
	return lines
}
