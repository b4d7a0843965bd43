package provision

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/internal/text"
)

// Install puts the files of a host's directory in place on machine m, and lets sentineld check them. If anything
// fails, it restores the previous files. It starts no service, and does not change redis.conf. A dry run only parses
// the configuration, because sentineld can check only files that are in place.
func Install(ctx context.Context, out *console.Console, m *Machine, dir string, dryRun bool) error {
	set, err := readHostDirectory(dir)
	if err != nil {
		return err
	}
	settings, err := set.settings()
	if err != nil {
		return exit.Usagef("%s: %w", dir, err)
	}
	if err := m.checkIntact(dir, set, settings); err != nil {
		return exit.Usagef("%w; nothing was changed; correct the file, or copy the directory again", err)
	}
	warnOfTruncation(out, dir, set)
	node, err := m.findNode(settings.Dir)
	if err == nil {
		err = errors.Join(m.checkHost(dir, settings), node.checkAccepts(set))
	}
	if err != nil {
		return exit.With(exit.Refused, err)
	}
	if node != nil {
		m.keepPorts(set)
	}
	plan, err := m.plan(set)
	if err != nil {
		return err
	}
	var warnings string
	if dryRun {
		warnings, err = checkSyntax(set, node != nil)
	} else {
		defer out.DelayExit("finishing the installation")()
		warnings, err = m.place(context.WithoutCancel(ctx), plan)
	}
	if err != nil {
		return err
	}
	for line := range strings.Lines(warnings) {
		out.Noticef("%s", strings.TrimSpace(line))
	}
	result := installed{
		Files: plan, RestartNeeded: slices.ContainsFunc(plan, installedFile.needsRestart),
		dryRun: dryRun, hadNode: node != nil,
	}
	if node != nil && node.id == "" { // A node without a cluster still depends on cluster-peers.
		result.RestartNeeded = result.RestartNeeded || slices.ContainsFunc(plan, func(f installedFile) bool {
			return f.file.name == nodeConf && f.Backup != ""
		})
	}
	return result.print(out, dir)
}

// readHostDirectory is [readFileSet] with errors for an operator who has named the wrong directory.
func readHostDirectory(dir string) (fileSet, error) {
	if hosts, _ := hostDirectories(dir); len(hosts) > 0 && !exists(filepath.Join(dir, nodeConf)) {
		return nil, exit.Usagef("%s is not the directory of one host; choose a subdirectory: %s",
			dir, text.JoinFirstFew(hosts, ", "))
	}
	set, err := readFileSet(dir)
	if err != nil {
		return nil, exit.Usagef("%w; --install needs a host's directory from sentinelctl init", err)
	}
	return set, nil
}

// checkHost returns an error if the files are for another host of the cluster. A host may not know its own address,
// for example behind NAT, so the error needs a match with another peer.
func (m *Machine) checkHost(dir string, c *config.Config) error {
	peers := hostsOf(c.Peers)
	if i := slices.IndexFunc(peers, m.hasAddress); i >= 0 && c.AnnounceIP != "" && !m.hasAddress(c.AnnounceIP) &&
		slices.Contains(peers, c.AnnounceIP) {
		return fmt.Errorf("%s has the files for %s, but this host is %s; nothing was changed; "+
			"copy the directory of %[3]s instead", dir, c.AnnounceIP, peers[i])
	}
	return nil
}

// keepPorts keeps the installed ports.conf of a migration. The host's directory still disables the Sentinel ports after
// the node has taken them over.
func (m *Machine) keepPorts(set fileSet) {
	if set[portsConf] != disabledPorts {
		return
	}
	if ports, ok := m.read(path.Join(configDir, portsConf)); ok {
		set[portsConf] = ports
	}
}

// plan compares the files with the installed ones.
func (m *Machine) plan(set fileSet) (plan []installedFile, err error) {
	for _, f := range hostFiles {
		if !set.has(f.name) {
			continue
		}
		file := installedFile{Path: m.path(f.installedPath()), file: f, content: set[f.name]}
		file.owner, file.mode = m.ownership(f)
		if err := file.compare(); err != nil {
			return nil, err
		}
		plan = append(plan, file)
	}
	return plan, nil
}

// checkSyntax returns the parser's warnings about the files.
func checkSyntax(set fileSet, hasCluster bool) (warnings string, err error) {
	in := set.input()
	in.HasCluster = func(string) bool { return hasCluster }
	_, found, err := config.Parse(in)
	if err != nil {
		return "", exit.Usagef("invalid configuration: %w", err)
	}
	var lines strings.Builder
	for _, w := range found {
		fmt.Fprintf(&lines, "warning: %s\n", w)
	}
	return lines.String(), nil
}

// place writes the files, and returns the warnings of the configuration check. After an error, it restores the files.
func (m *Machine) place(ctx context.Context, plan []installedFile) (warnings string, err error) {
	var change replacement
	for _, f := range plan {
		if err = change.put(f); err != nil {
			break
		}
	}
	if err == nil {
		warnings, err = m.CheckConfig(ctx, path.Join(configDir, nodeConf))
	}
	if err == nil {
		return warnings, nil
	}
	if undoErr := change.undo(); undoErr != nil {
		return "", exit.Failedf("%w\nthe previous files could not be restored: %w", err, undoErr)
	}
	return "", fmt.Errorf("%w\nnothing was changed", err)
}

// ownership returns the owner and the mode of an installed file. sentineld.conf keeps those of the package, because
// an operator may add passwords to it.
func (m *Machine) ownership(f hostFile) (Account, fs.FileMode) {
	switch {
	case f.secret:
		return m.Service, f.mode()
	case f.name == nodeConf:
		return Account{UID: m.Admin.UID, GID: m.Service.GID}, 0o640
	}
	return m.Admin, f.mode()
}
