package provision

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/internal/userfile"
)

// checkTimeout limits "sentineld --check-config", which an interruption does not stop.
const checkTimeout = 30 * time.Second

// Account is the numeric owner of a file or a process.
type Account struct{ UID, GID int }

// Machine is the host on which [Install] runs.
type Machine struct {
	// Root is the root of the file system.
	Root string
	// Admin owns the files that are not secret, and Service is the account of the node.
	Admin, Service Account
	HostName       string
	IPs            []netip.Addr
	// CheckConfig checks an installed configuration file as the node would read it, and returns the warnings.
	CheckConfig func(ctx context.Context, file string) (warnings string, err error)
	// CheckCtlConfig checks the content of sentinelctl.conf as sentinelctl would read it, and returns its user.
	CheckCtlConfig func(path, content string) (user string, err error)
}

// ThisMachine returns the local host. It fails unless the process runs as root and sentineld is installed.
func ThisMachine() (*Machine, error) {
	if os.Geteuid() != 0 {
		return nil, exit.Usagef("--install must run as root, to write to %s; use sudo", configDir)
	}
	program, lookErr := exec.LookPath("sentineld")
	service, userErr := lookUpCredential(serviceUser)
	if err := errors.Join(lookErr, userErr); err != nil {
		return nil, exit.Failedf("%w; install sentineld first, as described in docs/guides/install.md", err)
	}
	m := &Machine{
		Root: "/", Service: Account{int(service.Uid), int(service.Gid)},
		CheckConfig: func(ctx context.Context, file string) (string, error) {
			return checkConfig(ctx, program, service, file)
		},
	}
	// The name and the addresses only help to detect the directory of another host, so errors do not matter.
	m.HostName, _ = os.Hostname()
	addrs, _ := net.InterfaceAddrs()
	for _, a := range addrs {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			m.IPs = append(m.IPs, prefix.Addr())
		}
	}
	return m, nil
}

// lookUpCredential returns the IDs with which systemd starts a service as the named user.
func lookUpCredential(name string) (*syscall.Credential, error) {
	u, err := user.Lookup(name)
	if err != nil {
		return nil, err
	}
	groups, err := u.GroupIds()
	if err != nil {
		return nil, err
	}
	var ids []uint32
	for _, text := range append([]string{u.Uid, u.Gid}, groups...) {
		id, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return nil, fmt.Errorf("user %s: %w", name, err)
		}
		ids = append(ids, uint32(id))
	}
	return &syscall.Credential{Uid: ids[0], Gid: ids[1], Groups: ids[2:]}, nil
}

// checkConfig runs "sentineld --check-config" as the service's user, so that it also finds unreadable files.
func checkConfig(ctx context.Context, program string, service *syscall.Credential, file string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var messages strings.Builder
	cmd := exec.CommandContext(ctx, program, "--check-config", file)
	cmd.Dir, cmd.Env, cmd.Stderr = "/", nodeInput(nil).Env, &messages
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: service}
	if err := cmd.Run(); err != nil {
		return "", exit.Usagef("the configuration check as the user %s failed (%w):\n%s", serviceUser, err,
			strings.TrimSpace(messages.String()))
	}
	return messages.String(), nil
}

// path returns the path at which this process finds a file of the machine.
func (m *Machine) path(name string) string { return filepath.Join(m.Root, name) }

// read returns the content of a file of the machine, if it is readable.
func (m *Machine) read(name string) (content string, ok bool) {
	content, err := userfile.Read(m.path(name))
	return content, err == nil
}

// hasAddress reports whether host is an IP address of the machine, or its name with or without a domain. It resolves
// no names.
func (m *Machine) hasAddress(host string) bool {
	if ip, err := netip.ParseAddr(host); err == nil {
		return slices.Contains(m.IPs, ip)
	}
	short, _, _ := strings.Cut(host, ".")
	ownShort, _, _ := strings.Cut(m.HostName, ".")
	return strings.EqualFold(short, ownShort)
}
