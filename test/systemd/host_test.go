//go:build linux

package systemd

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/raftsentinel/raftsentinel/test/network"
)

const (
	// rebootExitCode is nspawn's exit status if the system inside has requested a reboot.
	rebootExitCode = 133
	// bootLimit limits a boot or an orderly shutdown.
	bootLimit = 60 * time.Second
	// commandLimit limits one command on a host.
	commandLimit = 90 * time.Second
)

// host is a container with its own systemd, disk, name and address.
type host struct {
	name  string
	addr  string
	place int
	dir   string
	api   *api
	// redisPassword is empty if Redis needs none.
	redisPassword string

	mu     sync.Mutex
	nspawn *exec.Cmd     // nil while the power is off
	off    chan struct{} // closed once the power is off
	boots  int
}

// newHost creates a powered-off host with a fresh disk, and connects it to the network.
func newHost(n *network.Network, place int) (*host, error) {
	h := &host{name: "n" + strconv.Itoa(place), addr: network.Subnet + strconv.Itoa(place), place: place}
	h.dir = filepath.Join("/run/hosts", h.name)
	var err error
	if h.api, err = newAPI(h.addr); err != nil {
		return nil, err
	}
	if err := n.Join(h.name, place); err != nil {
		return nil, err
	}
	for _, dir := range h.cgroups() {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return nil, err
		}
	}
	return h, h.resetDisk()
}

// cgroups returns the host's cgroup directories. nspawn creates further cgroups below the one that
// it is started in.
func (h *host) cgroups() []string {
	var out []string
	for _, dir := range hierarchies() {
		out = append(out, filepath.Join(dir, os.Getenv(cgroupEnv), h.name))
	}
	return out
}

// resetDisk gives a powered-off host a fresh overlay of the root file system.
func (h *host) resetDisk() error {
	root := h.path("/")
	if err := syscall.Unmount(root, 0); err != nil && !errors.Is(err, syscall.EINVAL) &&
		!errors.Is(err, syscall.ENOENT) {
		return fmt.Errorf("%s: unmount its disk: %w", h.name, err)
	}
	if err := os.RemoveAll(h.dir); err != nil {
		return err
	}
	upper, work := filepath.Join(h.dir, "upper"), filepath.Join(h.dir, "work")
	for _, dir := range []string{root, upper, work} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
	}
	options := "lowerdir=" + *rootfs + ",upperdir=" + upper + ",workdir=" + work
	if err := syscall.Mount("lab", root, "overlay", 0, options); err != nil {
		return fmt.Errorf("%s: mount its disk: %w", h.name, err)
	}
	id := make([]byte, 16)
	_, _ = rand.Read(id)
	return errors.Join(
		h.write("/etc/hostname", h.name+"\n", 0o644),
		h.write("/etc/machine-id", hex.EncodeToString(id)+"\n", 0o444),
		// The journal survives a reboot only if this directory exists.
		os.MkdirAll(h.path("/var/log/journal"), 0o755),
	)
}

// path returns the path at which the test can access a file on the host's disk. The host's /run and
// /tmp are not on its disk.
func (h *host) path(name string) string { return filepath.Join(h.dir, "root", name) }

func (h *host) write(name, text string, mode os.FileMode) error {
	path := h.path(name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(path, []byte(text), mode); err != nil {
		return err
	}
	return os.Chmod(path, mode)
}

// copyIn copies a local file to the host's disk.
func (h *host) copyIn(from, to string) error {
	data, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return h.write(to, string(data), 0o644)
}

// boot powers the host on and returns when systemd has started all units.
func (h *host) boot(ctx context.Context) error {
	off := make(chan struct{})
	h.mu.Lock()
	h.off = off
	h.mu.Unlock()
	if err := h.spawn(); err != nil {
		return err
	}
	go h.superviseReboots(off)
	return h.awaitBoot(ctx)
}

// spawn starts nspawn in the host's cgroups.
func (h *host) spawn() error {
	console, err := os.OpenFile(filepath.Join(h.dir, "console"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = console.Close() }()
	const script = `for dir in $CGROUPS; do echo $$ >"$dir/cgroup.procs" || exit; done; exec systemd-nspawn "$@"`
	cmd := exec.Command("sh", "-c", script, "nspawn",
		// The outer machine's systemd and machined are not involved.
		"--quiet", "--boot", "--register=no", "--keep-unit", "--console=pipe",
		"--directory="+h.path("/"), "--machine="+h.name, "--network-namespace-path=/run/netns/"+h.name,
		// Without these options, IPAddressDeny and DevicePolicy would silently have no effect.
		"--capability=CAP_BPF,CAP_NET_ADMIN,CAP_PERFMON", "--system-call-filter=bpf")
	cmd.Env = append(os.Environ(), "CGROUPS="+strings.Join(h.cgroups(), " "), "SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1")
	cmd.Stdout, cmd.Stderr = console, console
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("%s: %w", h.name, err)
	}
	h.nspawn = cmd
	h.boots++
	return nil
}

// superviseReboots restarts nspawn each time it exits for a reboot. It closes off when nspawn exits
// for another reason or cannot be restarted.
func (h *host) superviseReboots(off chan struct{}) {
	defer close(off)
	for {
		h.mu.Lock()
		cmd := h.nspawn
		h.mu.Unlock()
		_ = cmd.Wait() // The exit status is checked below.
		h.mu.Lock()
		h.nspawn = nil
		h.mu.Unlock()
		if cmd.ProcessState.ExitCode() != rebootExitCode || h.spawn() != nil {
			return
		}
	}
}

// awaitBoot waits until systemd has started all units and none has failed.
func (h *host) awaitBoot(ctx context.Context) error {
	return poll.Within(bootLimit).Until(ctx, func(ctx context.Context) error {
		out, err := h.run(ctx, "systemctl", "is-system-running", "--wait")
		if err == nil {
			return nil
		}
		if strings.TrimSpace(out) == "degraded" {
			units, _ := h.run(ctx, "systemctl", "list-units", "--failed", "--plain", "--no-legend")
			return fmt.Errorf("%s: failed: %s", h.name, units)
		}
		return err
	})
}

// consoleTail returns the end of the host's console output.
func (h *host) consoleTail() string {
	out, err := os.ReadFile(filepath.Join(h.dir, "console"))
	if err != nil {
		return err.Error()
	}
	return string(out[max(0, len(out)-4<<10):])
}

// pid returns the ID of the host's init process in the test's PID namespace.
func (h *host) pid() (int, error) {
	h.mu.Lock()
	cmd := h.nspawn
	h.mu.Unlock()
	if cmd == nil {
		return 0, fmt.Errorf("%s is off", h.name)
	}
	id := strconv.Itoa(cmd.Process.Pid)
	children, err := os.ReadFile("/proc/" + id + "/task/" + id + "/children")
	if err != nil {
		return 0, fmt.Errorf("%s: %w", h.name, err)
	}
	first, _, _ := strings.Cut(string(children), " ")
	pid, err := strconv.Atoi(first)
	if err != nil {
		return 0, fmt.Errorf("%s is not yet up", h.name)
	}
	return pid, nil
}

// command returns a command that runs as root on the host, outside of any service.
func (h *host) command(ctx context.Context, args ...string) (*exec.Cmd, error) {
	pid, err := h.pid()
	if err != nil {
		return nil, err
	}
	enter := []string{
		"-t", strconv.Itoa(pid), "-m", "-u", "-i", "-n", "-p", "-C", "-r", "-w", "--",
		"env", "-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "LANG=C.UTF-8",
		"DEBIAN_FRONTEND=noninteractive",
	}
	return exec.CommandContext(ctx, "nsenter", append(enter, args...)...), nil
}

// run runs a command on the host and returns its standard output.
func (h *host) run(ctx context.Context, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, commandLimit)
	defer cancel()
	cmd, err := h.command(ctx, args...)
	if err != nil {
		return "", err
	}
	var out, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &stderr
	if err := cmd.Run(); err != nil {
		return out.String(), &commandError{
			h.name, args, cmd.ProcessState.ExitCode(), strings.TrimSpace(stderr.String()), err,
		}
	}
	return out.String(), nil
}

// commandError describes a command that did not exit with status 0.
type commandError struct {
	host   string
	args   []string
	code   int
	stderr string
	err    error
}

// Error returns the command, its exit status and its standard error.
func (f *commandError) Error() string {
	return fmt.Sprintf("%s: %s: %v: %s", f.host, strings.Join(f.args, " "), f.err, f.stderr)
}

// Unwrap returns the error from running the command.
func (f *commandError) Unwrap() error { return f.err }

// reboot runs systemctl reboot and returns when the host is up again.
func (h *host) reboot(ctx context.Context) error {
	h.mu.Lock()
	before := h.boots
	h.mu.Unlock()
	if _, err := h.run(ctx, "systemctl", "reboot"); err != nil {
		return err
	}
	err := poll.Within(bootLimit).Until(ctx, func(context.Context) error {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.boots == before || h.nspawn == nil {
			return fmt.Errorf("%s has not gone down to reboot", h.name)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return h.awaitBoot(ctx)
}

// crash powers the host off immediately. Data written to the disk is preserved.
func (h *host) crash(ctx context.Context) error {
	pid, err := h.pid()
	if err != nil {
		return err
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		return err
	}
	h.mu.Lock()
	off := h.off
	h.mu.Unlock()
	select {
	case <-off:
		return nil
	case <-time.After(bootLimit):
		return fmt.Errorf("%s did not power off within %v", h.name, bootLimit)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// freeze suspends or resumes all processes on the host.
func (h *host) freeze(still bool) error {
	state := "0"
	if still {
		state = "1"
	}
	return os.WriteFile(filepath.Join(h.cgroups()[0], "payload", "cgroup.freeze"), []byte(state), 0o644)
}
