package launcher

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// FindRedis returns the path of redis-server or valkey-server in PATH. If neither is there, it
// looks for the RDB check tool from Debian's redis-tools or valkey-tools, which acts as the server
// when run under the server's name. It then creates a symbolic link with that name in dir, and
// returns the link. The error names the package to install.
func FindRedis(dir string) (string, error) {
	for _, name := range []string{"redis-server", "valkey-server"} {
		if path, err := exec.LookPath(name); err == nil {
			return path, nil
		}
	}
	for _, family := range []string{"redis", "valkey"} {
		path, err := exec.LookPath(family + "-check-rdb")
		if err != nil {
			continue
		}
		link := filepath.Join(dir, family+"-server")
		if err := os.Symlink(path, link); err != nil && !errors.Is(err, os.ErrExist) {
			return "", fmt.Errorf("link %s to %s: %w", link, path, err)
		}
		return link, nil
	}
	return "",
		fmt.Errorf(
			"%w: neither redis-server nor valkey-server is in PATH; to install Redis without starting a service, run: sudo apt-get install -y redis-tools",
			errNoRedis,
		)
}

// FindNode returns the path of sentineld, from the directory of the running program or from PATH.
func FindNode() (string, error) {
	if self, err := os.Executable(); err == nil {
		beside := filepath.Join(filepath.Dir(self), "sentineld")
		if info, err := os.Stat(beside); err == nil && info.Mode()&0o111 != 0 && !info.IsDir() {
			return beside, nil
		}
	}
	path, err := exec.LookPath("sentineld")
	if err != nil {
		return "", fmt.Errorf("%w: it is neither in this program's directory nor in PATH; to build it, run: make build",
			errNoNode)
	}
	return path, nil
}
