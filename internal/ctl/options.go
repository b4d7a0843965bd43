package ctl

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/raftsentinel/raftsentinel/internal/conf"
	"github.com/raftsentinel/raftsentinel/internal/conf/files"
	"github.com/raftsentinel/raftsentinel/internal/options"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// setOptions puts k=v arguments into o and returns the fields that they name. A value @FILE is the file's text and - is
// what stdin holds, each without the line's end, so that no password stands in a process list.
func (a *app) setOptions(o *sentinelv1.MasterOptions, pairs []string) ([]string, error) {
	wanted := raftfsm.Options{RenameCommand: o.GetRenameCommand()}
	var given []string
	stdinRead := false
	for _, pair := range pairs {
		as, value, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, usagef("%q: expected OPTION=VALUE, OPTION=@FILE or OPTION=-", as)
		}
		name := strings.ToLower(as)
		if !slices.Contains(options.Names(), name) {
			return nil, usagef("unknown option %q; valid options are %s", as, strings.Join(options.Names(), ", "))
		}
		if !slices.Contains(given, name) {
			given = append(given, name)
		} else if name != options.Rename {
			return nil, usagef("option %s is specified twice", as)
		}
		if value == "-" && stdinRead {
			return nil, usagef("option %s: only one value can be read from stdin", as)
		}
		stdinRead = stdinRead || value == "-"
		value, err := a.value(value)
		if err != nil {
			return nil, usagef("option %s: %w", as, err)
		}
		if words, err := conf.Split(value); err == nil && name == options.Rename {
			value = strings.Join(words, " ")
		}
		if wanted, err = wanted.Set(name, value); err != nil {
			return nil, usagef("%w", err)
		}
	}
	return options.Put(o, wanted, given...), nil
}

func (a *app) value(v string) (string, error) {
	name, isFile := strings.CutPrefix(v, "@")
	if !isFile && v != "-" {
		return v, nil
	}
	in, what := a.stdin, "stdin"
	if isFile {
		f, err := os.Open(name)
		if err != nil {
			return "", err
		}
		defer func() { _ = f.Close() }()
		in, what = f, "file "+name
	}
	raw, err := files.Read(in)
	if err != nil {
		return "", fmt.Errorf("%s: %w", what, err)
	}
	text, err := conf.Text(raw)
	if err != nil {
		return "", fmt.Errorf("%s %w", what, err)
	}
	if !utf8.ValidString(text) {
		return "", fmt.Errorf("%s does not contain valid UTF-8", what)
	}
	return strings.TrimRight(text, "\n"), nil
}
