//go:build linux

package systemd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/raftsentinel/raftsentinel/test/network"
)

var (
	rootfs   = flag.String("rootfs", "", "a root file system from scripts/get-rootfs.sh; required")
	deb      = flag.String("deb", "", "the package to install")
	newer    = flag.String("newer", "", "a package of a later version, to upgrade to")
	previous = flag.String("previous", "", "the package of the previous release, for the chapter \"Ansible upgrade\"")
)

// cgroupEnv is the environment variable that passes the name of the lab's cgroup to the child
// process, which runs in the lab's namespaces.
const cgroupEnv = "SENTINELD_LAB_CGROUP"

// cgroupPrefix is the prefix of the labs' cgroup names. The ID of the creating process follows it.
const cgroupPrefix = "sentineld-lab-"

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	flag.Parse()
	switch {
	case *rootfs == "": // The test itself reports why it is skipped.
		return m.Run()
	case os.Getenv(cgroupEnv) != "":
		if err := network.SettleIn(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		logging.Disable()
		return m.Run()
	}
	if err := checkRequirements(); err != nil {
		fmt.Fprintf(os.Stderr, "no hosts can be booted here:\n%v\n", err)
		return 1
	}
	code, err := runEnclosed()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return code
}

// checkRequirements returns an error that lists everything that is missing to boot hosts.
func checkRequirements() error {
	var errs []error
	if os.Geteuid() != 0 {
		errs = append(errs, errors.New("booting hosts needs root"))
	}
	for _, name := range []string{"systemd-nspawn", "nsenter", "ip", "nft"} {
		if _, err := exec.LookPath(name); err != nil {
			errs = append(errs, fmt.Errorf("%w; run scripts/get-rootfs.sh to get it", err))
		}
	}
	for _, path := range []string{filepath.Join(*rootfs, "usr/lib/systemd/systemd"), *deb, *newer} {
		if _, err := os.Stat(path); err != nil {
			errs = append(errs, fmt.Errorf("%w; run make test-systemd to build it", err))
		}
	}
	if len(hierarchies()) == 0 {
		errs = append(errs, errors.New("no cgroup2 is mounted at /sys/fs/cgroup or /sys/fs/cgroup/unified"))
	}
	return errors.Join(errs...)
}

// hierarchies returns the cgroup hierarchies in which a host needs its own cgroup: cgroup2 and, if
// the machine has both versions, systemd's version 1 hierarchy.
func hierarchies() []string {
	const cgroup2 = 0x63677270
	for _, dirs := range [][]string{{"/sys/fs/cgroup"}, {"/sys/fs/cgroup/unified", "/sys/fs/cgroup/systemd"}} {
		var fs syscall.Statfs_t
		if err := syscall.Statfs(dirs[0], &fs); err == nil && fs.Type == cgroup2 {
			return dirs
		}
	}
	return nil
}

// runEnclosed runs this program again in new namespaces and returns its exit status. It removes the
// cgroups afterwards, even after an interrupt.
func runEnclosed() (int, error) {
	removeStaleCgroups()
	cgroup := cgroupPrefix + strconv.Itoa(os.Getpid())
	defer func() {
		if err := removeCgroup(cgroup); err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
	}()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	return network.Enclose(ctx, os.Stdout, os.Stderr, os.Args[1:], cgroupEnv+"="+cgroup)
}

// removeStaleCgroups removes the cgroups left behind by runs that were killed.
func removeStaleCgroups() {
	for _, dir := range hierarchies() {
		left, _ := filepath.Glob(filepath.Join(dir, cgroupPrefix+"*"))
		for _, path := range left {
			pid, err := strconv.Atoi(strings.TrimPrefix(filepath.Base(path), cgroupPrefix))
			if err == nil && errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) {
				_ = removeTree(path)
			}
		}
	}
}

// removeCgroup removes a cgroup from all hierarchies. Its processes must have exited.
func removeCgroup(name string) error {
	var errs []error
	for _, dir := range hierarchies() {
		errs = append(errs, removeTree(filepath.Join(dir, name)))
	}
	return errors.Join(errs...)
}

// removeTree removes a directory tree of a cgroup file system, whose files cannot be removed
// individually. It retries on EBUSY, because a process that has just exited may briefly remain in
// its cgroup.
func removeTree(path string) error {
	var err error
	for range 50 {
		if err = removeFolders(path); err == nil || !errors.Is(err, syscall.EBUSY) {
			return err
		}
		time.Sleep(20 * time.Millisecond)
	}
	return err
}

func removeFolders(path string) error {
	entries, err := os.ReadDir(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.IsDir() {
			if err := removeFolders(filepath.Join(path, e.Name())); err != nil {
				return err
			}
		}
	}
	return os.Remove(path)
}
