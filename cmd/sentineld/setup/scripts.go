package setup

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/raftsentinel/raftsentinel/api/notify"
	"github.com/raftsentinel/raftsentinel/config"
)

// CheckExecutable returns an error unless path is a regular file that this process may execute.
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
	if path, err = filepath.Abs(path); err != nil {
		return err
	}
	_, err = exec.LookPath(path) // The mode may allow only another user to execute the file.
	return err
}

// ScriptPermissions returns the rules for which scripts a node may run, from the scripts that c
// names for its masters, allow-scripts, deny-scripts-reconfig and scriptsDir. Naming a script
// for a master does not exempt it from scriptsDir.
func ScriptPermissions(c *config.Config, scriptsDir string) notify.Permissions {
	named := map[string][]string{}
	for _, s := range c.Seeds {
		for _, path := range []string{s.Options.NotificationScript, s.Options.ClientReconfigScript} {
			whole, err := filepath.Abs(c.Path(path))
			if path != "" && err == nil && config.CheckScriptInDir(scriptsDir, whole) == nil {
				named[s.Name] = append(named[s.Name], c.Path(path))
			}
		}
	}
	return notify.Permissions{
		AllowAny:   c.ScriptsReconfig,
		Configured: named,
		Allowed:    c.AllowedScripts,
		Dir:        scriptsDir,
	}
}
