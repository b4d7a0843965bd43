package config

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
)

const (
	maxIncludeDepth = 8
	// maxIncludeFiles and maxIncludeSize limit all files together, which the depth limit alone does not.
	maxIncludeFiles = 256
	maxIncludeSize  = 64 << 20
)

var patternEscapes = strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`)

// followDir updates r.dir if words are a dir line. Redis changes its working directory at that line.
func (r *reader) followDir(words []string) {
	switch {
	case len(words) != 2 || words[0] != "dir":
	case path.IsAbs(words[1]):
		r.dir = words[1]
	default:
		r.dir = path.Join(r.dir, words[1])
	}
}

// include collects the lines of the files that an include line names. As in Redis, a relative name is looked up in
// r.dir, and a pattern may match nothing. Unlike in Redis, the working directory is tried next.
func (r *reader) include(from Location, name string, trail []string) {
	err, relative := fs.ErrNotExist, !path.IsAbs(name)
	if relative && r.dir != "" {
		err = r.includeIn(r.dir+"/", from, name, trail)
	}
	if err != nil {
		err = r.includeIn("", from, name, trail)
	}
	switch {
	case err == nil:
	case !isPattern(name):
		r.addFault(from, "cannot read %q: %v", name, err)
	case relative && !path.IsAbs(r.dir): // The program may have been started in the wrong directory.
		r.warnings = append(r.warnings, Warning{Location: from, MayBeIncomplete: true, Text: fmt.Sprintf(
			"include %q matches no file in the working directory; if files are missing, use an absolute path", name)})
	}
}

func isPattern(name string) bool { return strings.ContainsAny(name, "*?[") }

// includeIn is [reader.include] for one directory, which is empty or ends with a slash. It returns an error only if
// nothing exists there, and records all other errors as faults.
func (r *reader) includeIn(dir string, from Location, name string, trail []string) error {
	var matches []string
	if isPattern(name) {
		matches, _ = r.glob(patternEscapes.Replace(dir) + name) // An invalid pattern matches nothing.
	}
	paths := matches
	if len(matches) == 0 {
		// Unlike a pattern, the literal name reveals a directory that cannot be searched.
		paths = []string{dir + name}
	}
	for _, file := range paths {
		if slices.Contains(trail, file) {
			r.addFault(from, "include %q: the file includes itself through %s", file, strings.Join(trail, ", "))
			continue
		}
		if len(trail) == maxIncludeDepth || r.fileCount >= maxIncludeFiles || r.size > maxIncludeSize {
			r.addLimitFault(from, file)
			break
		}
		switch text, err := r.readPath(file); {
		case errors.Is(err, fs.ErrNotExist) && len(matches) == 0:
			return err
		case err != nil:
			r.addFault(from, "cannot read %q: %v", file, err)
			return nil // A wrong pattern may match many more files that are too large.
		case r.size+len(text) > maxIncludeSize:
			r.size += len(text)
			r.addLimitFault(from, file)
			return nil
		default:
			r.readText(text, append(slices.Clone(trail), file))
		}
	}
	return nil
}

func (r *reader) addLimitFault(from Location, file string) {
	r.addFault(from, "include %q: includes are limited to %d levels, and to %d files and %d MiB in total", file,
		maxIncludeDepth, maxIncludeFiles, maxIncludeSize>>20)
}
