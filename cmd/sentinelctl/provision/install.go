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
	"github.com/raftsentinel/raftsentinel/config/files"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
)

// installed is the result of [Install], and its JSON output.
type installed struct {
	Files []installedFile `json:"files"`
}

// Install puts the files of a host's directory in place on machine m, and lets sentineld check them. If anything
// fails, it restores the previous files. It starts no service, and does not change redis.conf.
func Install(ctx context.Context, out *console.Console, m *Machine, dir string) error {
	set, err := readHostDirectory(dir)
	if err != nil {
		return err
	}
	settings, err := set.settings()
	if err != nil {
		return exit.Usagef("%s: %w", dir, err)
	}
	if err := errors.Join(m.checkUnused(settings.Dir), m.checkHost(dir, settings)); err != nil {
		return exit.With(exit.Refused, err)
	}

	defer out.DelayExit("finishing the installation")()
	var change replacement
	warnings, err := m.place(context.WithoutCancel(ctx), &change, set)
	if err != nil {
		if undoErr := change.undo(); undoErr != nil {
			return exit.Failedf("%w\nthe previous files could not be restored: %w", err, undoErr)
		}
		return fmt.Errorf("%w\nnothing was changed", err)
	}
	for line := range strings.Lines(warnings) {
		out.Noticef("%s", strings.TrimSpace(line))
	}
	return installed{change.files}.print(out, dir)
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

// checkUnused returns an error if a node is running or has a cluster. It checks the data directory of the new
// configuration, that of the present one, and the default.
func (m *Machine) checkUnused(newDataDir string) error {
	dirs := []string{dataDir, newDataDir}
	present, err := config.ParseOnly(nodeInput(func(name string) ([]config.File, error) {
		return files.Open(m.path(name))
	}), "dir")
	if err == nil { // No node can run with an unreadable configuration.
		dirs = append(dirs, present.Dir)
	}
	for _, dir := range dirs {
		switch err := identity.CheckUnused(m.path(dir)); {
		case errors.Is(err, identity.ErrInUse):
			return errors.New("a node is running on this host, although it has no cluster yet; nothing was changed; " +
				"stop it first: sudo systemctl stop sentineld")
		case errors.Is(err, identity.ErrHasCluster):
			return fmt.Errorf("this node already belongs to a cluster, and new secrets would disconnect it; nothing "+
				"was changed. To move it to another cluster, remove it with sentinelctl node remove, stop it, and "+
				"empty %s, which deletes its copy of the cluster state", dir)
		case err != nil:
			return fmt.Errorf("cannot tell whether this node belongs to a cluster: %w; nothing was changed; "+
				"if the node's state is not needed, move the contents of %s away", err, dir)
		}
	}
	return nil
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

// place writes the files, and returns the warnings of the configuration check.
func (m *Machine) place(ctx context.Context, change *replacement, set fileSet) (warnings string, err error) {
	for _, f := range hostFiles {
		if !set.has(f.name) {
			continue
		}
		owner, mode := m.ownership(f)
		if err := change.put(m.path(f.installedPath()), set[f.name], owner, mode); err != nil {
			return "", err
		}
	}
	return m.CheckConfig(ctx, path.Join(configDir, nodeConf))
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

func (r installed) print(out *console.Console, dir string) error {
	if out.JSON {
		return out.WriteValue(r)
	}
	for _, f := range r.Files {
		switch {
		case !f.Changed:
			out.Linef("%s is up to date", f.Path)
		case f.Backup != "":
			out.Linef("installed %s; the previous file is %s", f.Path, f.Backup)
		default:
			out.Linef("installed %s", f.Path)
		}
	}
	out.Linef("\nThe configuration is valid. This host no longer needs %s, which contains secrets.\n"+
		"Start the node:\n\n%s", dir, startCommand)
	return nil
}
