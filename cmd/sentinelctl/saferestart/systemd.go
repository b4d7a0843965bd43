package saferestart

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/internal/redisargs"
)

// Host is the machine whose units the command changes.
type Host struct {
	// UnitDir is the directory of the administrator's units.
	UnitDir string
	// Systemctl runs systemctl, and returns its output.
	Systemctl func(ctx context.Context, args ...string) (string, error)
	// HasAddress reports whether an IP address or a host name refers to this machine.
	HasAddress func(ctx context.Context, host string) bool
}

// ThisHost returns the local machine.
func ThisHost() Host {
	return Host{UnitDir: "/etc/systemd/system", Systemctl: systemctl, HasAddress: hasAddress}
}

// hasAddress reports whether host resolves to a loopback address or to the address of an interface.
func hasAddress(ctx context.Context, host string) bool {
	// After an error, the instance counts as remote, and the operator can name its unit.
	ips, _ := net.DefaultResolver.LookupIP(ctx, "ip", host)
	own, _ := net.InterfaceAddrs()
	return slices.ContainsFunc(ips, func(ip net.IP) bool {
		return ip.IsLoopback() || slices.ContainsFunc(own, func(a net.Addr) bool {
			network, ok := a.(*net.IPNet)
			return ok && network.IP.Equal(ip)
		})
	})
}

// systemctl runs the machine's systemctl. It fails unless the process runs as root.
func systemctl(ctx context.Context, args ...string) (string, error) {
	if os.Geteuid() != 0 {
		return "", exit.Usagef("this command must run as root, to read redis.conf and to change units; use sudo")
	}
	var messages strings.Builder
	cmd := exec.CommandContext(ctx, "systemctl", args...)
	cmd.Stderr = &messages
	out, err := cmd.Output()
	if err != nil {
		return "", exit.Failedf("systemctl %s failed (%w): %s\nwithout systemd, add or remove %s in the arguments "+
			"of Redis yourself", args[0], err, strings.TrimSpace(messages.String()), argument)
	}
	return string(out), nil
}

// service is a systemd service, as systemd has loaded it.
type service struct {
	name            string
	loaded, running bool
	// files are the unit file and its drop-ins, in the order in which they apply.
	files []string
	// program and args are those of ExecStart. The specifiers in args are expanded, but the variables are not.
	program string
	args    []string
	// environment has assignments, and environmentFiles has the paths of files with further assignments.
	environment, environmentFiles []string
	workDir                       string
}

// services returns the named services, or all loaded services if names is empty.
func (h Host) services(ctx context.Context, names []string) ([]service, error) {
	if len(names) == 0 {
		names = []string{"*.service"}
	}
	out, err := h.Systemctl(ctx, slices.Concat([]string{
		"show", "--all",
		"--property=Id,LoadState,ActiveState,FragmentPath,DropInPaths,ExecStart,Environment,EnvironmentFiles," +
			"WorkingDirectory",
		"--",
	}, names)...)
	if err != nil {
		return nil, err
	}
	var all []service
	for block := range strings.SplitSeq(strings.TrimSpace(out), "\n\n") {
		all = append(all, parseService(block))
	}
	slices.SortFunc(all, func(a, b service) int { return strings.Compare(a.name, b.name) })
	return slices.CompactFunc(all, func(a, b service) bool { return a.name == b.name }), nil
}

// parseService parses the output of "systemctl show" for one service.
func parseService(properties string) (s service) {
	for line := range strings.Lines(properties) {
		switch name, value, _ := strings.Cut(strings.TrimSpace(line), "="); name {
		case "Id":
			s.name = value
		case "LoadState":
			s.loaded = value == "loaded"
		case "ActiveState":
			s.running = value != "inactive" && value != "failed"
		case "FragmentPath":
			s.files = slices.Insert(s.files, 0, value)
		case "DropInPaths":
			s.files = append(s.files, splitList(value)...)
		case "ExecStart": // { path=PROGRAM ; argv[]=NAME ARGS ; ignore_errors=no ; ... }
			program, rest, _ := strings.Cut(strings.TrimPrefix(value, "{ path="), " ; argv[]=")
			args, _, _ := strings.Cut(rest, " ; ignore_errors=")
			_, args, _ = strings.Cut(args, " ")
			s.program, s.args = program, strings.Fields(args)
		case "Environment":
			s.environment = splitList(value)
		case "EnvironmentFiles": // PATH (ignore_errors=yes)
			if file, _, _ := strings.Cut(value, " ("); file != "" {
				s.environmentFiles = append(s.environmentFiles, file)
			}
		case "WorkingDirectory":
			s.workDir = strings.TrimLeft(value, "!-")
		}
	}
	return s
}

// splitList splits a property whose elements systemctl quotes if they contain a space or a backslash.
func splitList(value string) []string {
	if elements, err := redisargs.SplitInline(value); err == nil {
		return elements
	}
	return strings.Fields(value)
}

// runsServer reports whether the service starts Redis or Valkey directly. A wrapper might not pass the argument on.
func (s service) runsServer() bool {
	return slices.Contains([]string{"redis-server", "valkey-server"}, path.Base(s.program))
}

// hasDropIn reports whether the service has the drop-in of this package.
func (s service) hasDropIn() bool { return slices.ContainsFunc(s.files, isOwnDropIn) }

// ownArgs returns the service's arguments without the one that the drop-in adds, and with variables expanded.
func (s service) ownArgs() ([]string, error) {
	assignments := slices.Clone(s.environment)
	for _, file := range s.environmentFiles {
		content, err := os.ReadFile(file)
		if err != nil && !os.IsNotExist(err) {
			return nil, fmt.Errorf("cannot read its environment: %w", err)
		}
		assignments = append(assignments, strings.Split(string(content), "\n")...)
	}
	variables := map[string]string{}
	for _, assignment := range assignments {
		name, value, _ := strings.Cut(strings.TrimSpace(assignment), "=")
		variables[name] = strings.Trim(value, `"'`)
	}
	line := strings.Join(s.args, " ")
	if s.hasDropIn() {
		line = strings.TrimSuffix(line, argument)
	}
	return strings.Fields(os.Expand(line, func(name string) string { return variables[name] })), nil
}
