package config

import (
	"slices"
	"strings"
)

const envPrefix = "SENTINELD_CONF_"

// Input holds all sources of a configuration.
type Input struct {
	// Args are the command-line arguments: [CONFIG-FILE] [--directive value ...].
	Args []string
	// Env is the environment as NAME=VALUE. Only SENTINELD_CONF_* and STATE_DIRECTORY are used.
	Env []string
	// HostName is the machine's host name. The part before the first dot is the default node-id.
	HostName string
	// WorkDir is the absolute path against which a relative dir is resolved.
	WorkDir string
	// Read returns the content of the configuration file, an included file or the ACL file.
	Read func(path string) (string, error)
	// Glob returns the sorted paths that match the pattern of an include line.
	Glob func(pattern string) ([]string, error)
	// CheckScript returns an error if the script at path cannot run on this machine. If it is nil,
	// the check is skipped.
	CheckScript func(path string) error
	// TolerateScriptFaults makes a script that cannot run a warning instead of a fault.
	TolerateScriptFaults bool
	// CheckCertificates returns an error if the certificates cannot be used. If it is nil, the
	// check is skipped.
	CheckCertificates func(TLS) error
	// CheckCertificateUses returns an error if clients or other nodes would reject the certificates. If it
	// is nil, the check is skipped.
	CheckCertificateUses func(*Config) error
	// HasCluster reports whether the node with the data directory dir already has a cluster. Such a node
	// must start after an upgrade, so some faults are only warnings. If it is nil, the node is new.
	HasCluster func(dir string) bool
	// StoredNodeID returns the name under which the node with the data directory dir belongs to a cluster, or "".
	// That name takes precedence over HostName. If StoredNodeID is nil, the node is new.
	StoredNodeID func(dir string) string
	// DeferOptionFaults turns the fault of a master's option into a warning, and records it in [Seed.Faults].
	DeferOptionFaults bool
}

// line is one directive with its arguments. The first word is the directive's name in lower case.
type line struct {
	location Location
	words    []string
}

// reader collects the lines of all sources.
type reader struct {
	diagnostics
	readPath func(path string) (string, error)
	glob     func(pattern string) ([]string, error)
	// fileCount and size cover all files so far.
	fileCount, size int
	// unknown counts the lines with an unknown directive.
	unknown int
	// dir is the directory of the dir lines so far, in which Redis looks for a relative include.
	dir   string
	lines []line
}

func (r *reader) newLocation(file string, n int, l precedence) Location {
	return Location{File: file, Line: n, precedence: l, order: len(r.lines) + 1}
}

// read collects the lines of the configuration file, then of the environment, then of the flags.
// The file is optional, and is named by the first argument unless that is a flag. Errors are
// recorded as faults.
func (r *reader) read(in Input) {
	args := in.Args
	if len(args) > 0 && !isFlag(args[0]) {
		if text, err := r.readPath(args[0]); err != nil {
			r.addFault(r.newLocation(args[0], 0, fromFile), "cannot read %q: %v", args[0], err)
		} else {
			r.readText(text, []string{args[0]})
		}
		args = args[1:]
	}
	r.readEnv(in.Env)
	r.readFlags(args)
}

// readText collects the lines of a file and expands its include directives. trail is the chain of including files, and
// ends with the file's own path.
func (r *reader) readText(content string, trail []string) {
	path := trail[len(trail)-1]
	r.fileCount, r.size = r.fileCount+1, r.size+len(content)
	whole, err := NormalizeText(content)
	if err != nil {
		r.addFault(r.newLocation(path, 0, fromFile), "the file %v", err)
		return
	}
	n := 0
	for text := range strings.Lines(whole) {
		n++
		at := r.newLocation(path, n, fromFile)
		switch words := r.split(at, text); {
		case len(words) == 0:
		case r.dropsUnknown(words[0]):
		case words[0] != "include":
			r.lines = append(r.lines, line{at, words})
			r.followDir(words)
		case len(words) != 2:
			r.addFault(at, "include expects one path or pattern, but got %d arguments", len(words)-1)
		default:
			r.include(at, words[1], trail)
		}
	}
}

// dropsUnknown reports whether a line is only counted as a fault, because it has one unknown directive too many.
func (r *reader) dropsUnknown(name string) bool {
	if _, known := lookupDirective(name); known || name == "sentinel" || name == "include" {
		return false
	}
	if r.unknown++; r.unknown <= maxKept {
		return false
	}
	r.dropped++
	return true
}

// split returns the words of a line, with the first in lower case. It returns nil for a blank line
// or a comment. For a malformed line, it returns nil and records a fault, which does not quote the
// line because the line may contain a password.
func (r *reader) split(p Location, text string) []string {
	text = strings.Trim(text, " \t\r\n")
	if text == "" || text[0] == '#' {
		return nil
	}
	words, err := Split(text)
	if err != nil {
		r.addFault(p, "%v", err)
		return nil
	}
	if len(words) > 0 {
		words[0] = strings.ToLower(words[0])
	}
	return words
}

// readEnv collects the lines of the SENTINELD_CONF_* variables in name order. Each line of a value
// counts as one use of the directive, so an empty variable counts as unset.
func (r *reader) readEnv(env []string) {
	for _, pair := range slices.Sorted(slices.Values(env)) {
		name, value, _ := strings.Cut(pair, "=")
		directive, ours := strings.CutPrefix(name, envPrefix)
		if !ours {
			continue
		}
		directive = strings.ToLower(strings.ReplaceAll(directive, "_", "-"))
		for text := range strings.Lines(value) {
			p := r.newLocation(name, 0, fromEnv)
			words, err := Split(text)
			if err != nil {
				r.addFault(p, "%v", err)
				continue
			}
			if len(words) > 0 {
				r.lines = append(r.lines, line{p, append([]string{directive}, words...)})
			}
		}
	}
}

// readFlags reads "--directive value ..." as redis-server does: all arguments up to the next flag
// are values. If a directive takes several values and gets a single argument, that argument is
// split.
func (r *reader) readFlags(args []string) {
	for i := 0; i < len(args); {
		p := r.newLocation(args[i], 0, fromFlag)
		if !isFlag(args[i]) {
			r.addFault(
				p,
				"this argument is neither a --directive nor a directive's value; a configuration file must be the first argument",
			)
			i++
			continue
		}
		words := []string{strings.ToLower(args[i][2:])}
		for i++; i < len(args) && !isFlag(args[i]); i++ {
			words = append(words, args[i])
		}
		if len(words) == 2 && takesMultipleValues(words[0]) {
			several, err := Split(words[1])
			if err != nil {
				r.addFault(p, "%v", err)
				continue
			}
			words = append(words[:1], several...)
		}
		r.lines = append(r.lines, line{p, words})
	}
}

func takesMultipleValues(name string) bool {
	d, known := lookupDirective(name)
	return known && d.maxArgs == 0 && d.ignoreReason == "" || name == "sentinel"
}

func isFlag(word string) bool { return len(word) > 2 && strings.HasPrefix(word, "--") }
