package notify

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// Permissions determines which scripts may run on a node. The options of a master are replicated,
// so without this check, a user who can change them on any node could choose what every node
// executes.
type Permissions struct {
	// Configured maps each master to the script paths in this node's own configuration. They may
	// always run.
	Configured map[string][]string
	// Allowed are the paths in allow-scripts. They may run for any master.
	Allowed []string
	// Dir is the node's scripts-dir, or empty. If it is set, every other script must be inside it,
	// and any script inside it may run for any master.
	Dir string
	// AllowAny allows every path if Dir is empty (deny-scripts-reconfig no).
	AllowAny bool
}

// Permit returns the file to execute for a script path, or an error if the script may not run. For
// a script that is allowed by Dir, it resolves symbolic links, so that changing a link later has no
// effect. Any other allowed path is returned unchanged, without checking that the file exists.
func (p Permissions) Permit(master, path string) (file string, err error) {
	switch {
	case slices.Contains(p.Configured[master], path), slices.Contains(p.Allowed, path):
		return path, nil
	case p.Dir != "":
		return resolveInside(p.Dir, path)
	case p.AllowAny:
		return path, nil
	}
	return "",
		errors.New(
			"the script is not configured for this master in this node's configuration file, and scripts-dir is not set",
		)
}

// resolveInside resolves the symbolic links in path. It returns an error unless the result is
// inside dir.
func resolveInside(dir, path string) (file string, err error) {
	realDir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return "", fmt.Errorf("scripts-dir: %w", err)
	}
	if path, err = filepath.Abs(path); err != nil {
		return "", err
	}
	if file, err = filepath.EvalSymlinks(path); err != nil {
		return "", err
	}
	if rel, err := filepath.Rel(realDir, file); err == nil && rel != "." && filepath.IsLocal(rel) {
		return file, nil
	}
	targetNote := ""
	if file != path {
		targetNote = " (it resolves to " + file + ")"
	}
	return "",
		fmt.Errorf(
			"the script is not configured for this master in this node's configuration file, and is not inside scripts-dir %s%s",
			dir,
			targetNote,
		)
}

// withoutPrefixes returns environ without the variables that start with any of the prefixes.
func withoutPrefixes(environ []string, prefixes ...string) []string {
	out := make([]string, 0, len(environ))
	for _, v := range environ {
		if !slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(v, p) }) {
			out = append(out, v)
		}
	}
	return out
}
