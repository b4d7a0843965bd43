package config

import (
	"slices"
	"strings"
)

const (
	envPrefix       = "SENTINELD_CONF_"
	maxIncludeDepth = 8
	// maxIncludeFiles limits the total number of files, which the depth limit alone does not.
	maxIncludeFiles = 256
)

// File is a configuration file that was read.
type File struct {
	Path string
	Text string
}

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
	// Open reads the configuration file and included files. The name may be a glob pattern.
	Open func(name string) ([]File, error)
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
	open      func(string) ([]File, error)
	fileCount int
	lines     []line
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
		r.readFile(r.newLocation(args[0], 0, fromFile), args[0], nil)
		args = args[1:]
	}
	r.readEnv(in.Env)
	r.readFlags(args)
}

// readFile collects the lines of a file, or of all files that match a pattern. Errors are recorded
// as faults at from. trail is the chain of including files, which is used to detect cycles.
func (r *reader) readFile(from Location, name string, trail []string) {
	files, err := r.open(name)
	if err != nil {
		r.addFault(from, "cannot read %q: %v", name, err)
		return
	}
	for _, f := range files {
		r.fileCount++
		switch {
		case slices.Contains(trail, f.Path):
			r.addFault(from, "include %q: the file includes itself through %s", f.Path, strings.Join(trail, ", "))
		case len(trail) == maxIncludeDepth || r.fileCount > maxIncludeFiles:
			r.addFault(from, "include %q: includes are limited to %d levels and %d files in total", f.Path,
				maxIncludeDepth, maxIncludeFiles)
		default:
			r.readText(f, append(slices.Clone(trail), f.Path))
		}
	}
}

// readText collects the lines of a file and expands its include directives.
func (r *reader) readText(f File, trail []string) {
	whole, err := NormalizeText(f.Text)
	if err != nil {
		r.addFault(r.newLocation(f.Path, 0, fromFile), "the file %v", err)
		return
	}
	n := 0
	for text := range strings.Lines(whole) {
		n++
		words := r.split(r.newLocation(f.Path, n, fromFile), text)
		switch {
		case len(words) == 0:
		case words[0] != "include":
			r.lines = append(r.lines, line{r.newLocation(f.Path, n, fromFile), words})
		case len(words) != 2:
			r.addFault(r.newLocation(f.Path, n, fromFile),
				"include expects one path or pattern, but got %d arguments", len(words)-1)
		default:
			r.readFile(r.newLocation(f.Path, n, fromFile), words[1], trail)
		}
	}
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
