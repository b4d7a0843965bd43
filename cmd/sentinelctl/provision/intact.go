package provision

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/config/files"
	"github.com/raftsentinel/raftsentinel/internal/userfile"
)

// checkIntact returns an error for a file in a host's directory that is empty or broken, as after an incomplete copy.
// It covers the faults that the node's own configuration check would accept.
func (m *Machine) checkIntact(dir string, set fileSet, settings *config.Config) error {
	for _, f := range hostFiles {
		if set.has(f.name) && userfile.TrimSecret(set[f.name]) == "" {
			return fmt.Errorf("%s is empty", filepath.Join(dir, f.name))
		}
	}
	if len(settings.Peers) == 0 {
		return fmt.Errorf("%s has no cluster-peers, so the node would form a cluster of its own",
			filepath.Join(dir, nodeConf))
	}
	if set.isMigration() { // The node reads the next ports only at the takeover.
		if _, err := checkSyntax(set.afterMigration(), true); err != nil {
			return fmt.Errorf("with %s: %w", filepath.Join(dir, nextPortsConf), err)
		}
	}
	user, err := m.CheckCtlConfig(filepath.Join(dir, ctlConf), set[ctlConf])
	if err != nil {
		return err
	}
	if _, err := files.Value(filepath.Join(dir, appPasswordFile), set[appPasswordFile]); err != nil {
		return err
	}
	return checkCtlPassword(dir, set, user)
}

// checkCtlPassword returns an error if the node would reject the password of sentinelctl's user.
func checkCtlPassword(dir string, set fileSet, user string) error {
	file := filepath.Join(dir, passwordFile)
	password, err := files.Value(file, set[passwordFile])
	if err != nil {
		return err
	}
	users, err := config.ParseUsers(set.input())
	if err != nil {
		return fmt.Errorf("invalid configuration: %w", err)
	}
	// Any other user may be a cluster-wide one, which the files do not show.
	if _, accepted := users.Login(user, password); !accepted && (user == adminUser || users.Defines(user)) {
		return fmt.Errorf("%s does not give the user %s the password in %s", filepath.Join(dir, accessConf), user, file)
	}
	return nil
}

// warnOfTruncation names the files that do not end as init has written them.
func warnOfTruncation(out *console.Console, dir string, set fileSet) {
	for _, f := range hostFiles {
		if set.has(f.name) && !strings.HasSuffix(set[f.name], "\n") {
			out.Noticef("warning: %s does not end with a line break; check that it was copied completely",
				filepath.Join(dir, f.name))
		}
	}
}
