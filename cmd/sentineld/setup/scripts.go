package setup

import (
	"fmt"
	"os"

	"github.com/raftsentinel/raftsentinel/api/notify"
	"github.com/raftsentinel/raftsentinel/config"
)

// CheckExecutable returns an error unless path is an executable regular file.
func CheckExecutable(path string) error {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s is not a regular file", path)
	case info.Mode().Perm()&0o111 == 0:
		return fmt.Errorf("%s is not executable (mode %04o); run chmod +x on it", path, info.Mode().Perm())
	}
	return nil
}

// ScriptPermissions returns the rules for which scripts a node may run, from the scripts that c
// names for its masters, allow-scripts, deny-scripts-reconfig and scriptsDir.
func ScriptPermissions(c *config.Config, scriptsDir string) notify.Permissions {
	named := map[string][]string{}
	for _, s := range c.Seeds {
		for _, path := range []string{s.Options.NotificationScript, s.Options.ClientReconfigScript} {
			if path != "" {
				named[s.Name] = append(named[s.Name], c.Path(path))
			}
		}
	}
	return notify.Permissions{AllowAny: c.ScriptsReconfig, Configured: named, Allowed: c.AllowedScripts, Dir: scriptsDir}
}
