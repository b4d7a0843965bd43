package provision

import (
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
)

// installed is the result of [Install], and its JSON output.
type installed struct {
	Files []installedFile `json:"files"`
	// RestartNeeded is set if a node that started with the previous files needs a restart to use the new ones.
	RestartNeeded bool `json:"restart_needed"`

	dryRun, hadNode bool
}

// needsRestart reports whether the change matters to a running node.
func (f installedFile) needsRestart() bool {
	switch f.file.name {
	case ctlConf, passwordFile, appPasswordFile, nextPortsConf: // The node does not read these.
		return false
	case nodeConf, accessConf, portsConf:
		return !slices.Equal(effectiveLines(f.previous), effectiveLines(f.content))
	}
	return strings.TrimSpace(f.previous) != strings.TrimSpace(f.content)
}

// effectiveLines returns the lines of a configuration file without comments and cluster-peers. A member finds the
// other members in the cluster state.
func effectiveLines(conf string) (lines []string) {
	for line := range strings.Lines(conf) {
		words := strings.Fields(line)
		if len(words) > 0 && !strings.HasPrefix(words[0], "#") && !strings.EqualFold(words[0], "cluster-peers") {
			lines = append(lines, strings.TrimSpace(line))
		}
	}
	return lines
}

// lostDirectives names the lines of a configuration file that the change removes or replaces. It omits their values,
// which can be secret.
func (f installedFile) lostDirectives() (names []string) {
	if !strings.HasSuffix(f.file.name, ".conf") {
		return nil
	}
	kept := effectiveLines(f.content)
	for _, line := range effectiveLines(f.previous) {
		words := strings.Fields(line)
		name := words[0]
		if strings.EqualFold(name, "user") && len(words) > 1 {
			name += " " + words[1]
		}
		if !slices.Contains(kept, line) && name != "endpoints" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

func (r installed) print(out *console.Console, dir string) error {
	for _, f := range r.Files {
		if lost := f.lostDirectives(); r.hadNode && len(lost) > 0 {
			out.Noticef("warning: the installation replaces or removes these lines of %s: %s. If they were edited on "+
				"this host, make the same edits in %s", f.Path, render.Printable(strings.Join(lost, ", ")), dir)
		}
	}
	if out.JSON {
		return out.WriteValue(r)
	}
	verb := "installed"
	if r.dryRun {
		verb = "would install"
	}
	for _, f := range r.Files {
		switch {
		case !f.Changed:
			out.Linef("%s is up to date", f.Path)
		case f.Backup != "":
			out.Linef("%s %s, with the previous file as %s", verb, f.Path, f.Backup)
		default:
			out.Linef("%s %s", verb, f.Path)
		}
	}
	r.printNextStep(out, dir)
	return nil
}

func (r installed) printNextStep(out *console.Console, dir string) {
	if r.dryRun {
		out.Linef("\nThis was a dry run, and nothing was changed.")
	} else {
		out.Linef("\nThe configuration is valid. This host no longer needs %s, which contains secrets.", dir)
	}
	switch {
	case r.hadNode && !r.RestartNeeded:
		out.Linef("The node needs no restart.")
	case r.hadNode && r.dryRun:
		out.Linef("The node would need a restart.")
	case r.hadNode:
		out.Linef("Restart one node at a time, and only while the cluster is healthy:\n\n%s", restartCommand)
	case !r.dryRun:
		out.Linef("Start the node:\n\n%s", startCommand)
	}
}
