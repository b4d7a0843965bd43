// Package programs builds sentineld and sentinelctl for the tests that run them as real processes.
//
// The programs are kept in bin/test, which all test packages share. The go command relinks a
// program only if its sources have changed, so a test run builds each program at most once and
// never uses a stale one.
package programs

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
)

// raceVariable makes the tests run programs that are built with the race detector, if it is not
// empty.
const raceVariable = "E2E_RACE"

// Sentineld returns the path of sentineld, built with the given build tags.
func Sentineld(tags ...string) (string, error) { return Build("cmd/sentineld", tags...) }

// Sentinelctl returns the path of sentinelctl.
func Sentinelctl() (string, error) { return Build("cmd/sentinelctl") }

// built has the paths that this process has already brought up to date.
var built sync.Map

// Build returns the path of the program in a package, which is given relative to the root of the
// module.
func Build(pkg string, tags ...string) (string, error) {
	root, err := moduleRoot()
	if err != nil {
		return "", err
	}
	args := []string{"build", "-tags", strings.Join(tags, ",")}
	variant := append([]string{"build"}, tags...)
	if os.Getenv(raceVariable) != "" {
		args, variant = append(args, "-race"), append(variant, "race")
	}
	path := filepath.Join(root, "bin", "test", strings.Join(variant, "-"), filepath.Base(pkg))
	if _, ok := built.Load(path); ok {
		return path, nil
	}
	unlock, err := lock(path + ".lock")
	if err != nil {
		return "", fmt.Errorf("build %s: %w", pkg, err)
	}
	defer unlock()
	cmd := exec.CommandContext(context.Background(), "go", append(args, "-o", path, "./"+pkg)...)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s: %w\n%s", pkg, err, out)
	}
	built.Store(path, true)
	return path, nil
}

// lock makes test packages that run in parallel wait for one build.
func lock(path string) (unlock func(), err error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	unlock = func() { _ = f.Close() }
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
		unlock()
		return nil, err
	}
	return unlock, nil
}

var moduleRoot = sync.OnceValues(func() (string, error) {
	out, err := exec.CommandContext(context.Background(), "go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("find the root of the module: %w", err)
	}
	return filepath.Dir(strings.TrimSpace(string(out))), nil
})
