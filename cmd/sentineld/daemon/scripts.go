package daemon

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/raftsentinel/raftsentinel/internal/conf"
)

// Runnable returns why a path is not that of an executable file; nil where it is.
func Runnable(path string) error {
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

// checkScript returns why a path is not that of a script which this node may run; nil where it is.
func (d *Daemon) checkScript(path string) error {
	whole, err := filepath.Abs(d.config.Path(path))
	if err != nil {
		return err
	}
	if err := conf.InDir(d.live.Load().ScriptsDir, whole); err != nil {
		return err
	}
	return Runnable(whole)
}
