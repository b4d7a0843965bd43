// Command sentineld is one node of a sentineld cluster.
//
//	sentineld [CONFIG-FILE] [--directive value ...]
//	sentineld --check-config FILE
//	sentineld --version
//	sentineld proxy --endpoints HOST ... --proxy NAME PORT
//	sentineld health [livez | readyz] [CONFIG-FILE] [--directive value ...]
//	sentineld recover --force-new-cluster [CONFIG-FILE] [--directive value ...] [--yes]
//
// Exit codes: 0 success, 1 failure, 2 invalid usage or configuration, 4 refused with nothing
// changed, 130 interrupted before it ran.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/daemon"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/kubernetes"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/setup"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/systemd"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/internal/userfile"
	"github.com/raftsentinel/raftsentinel/internal/version"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
)

const (
	exitDone   = 0
	exitFailed = 1
	exitUsage  = 2
	// exitRefused means that the current state forbids the action, and that nothing was changed.
	exitRefused = 4
)

func main() { os.Exit(run(context.Background(), os.Args[1:], os.Stdin, os.Stdout, os.Stderr)) }

// run executes the subcommand that args select, by default a node, and returns the exit code.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	recovers := len(args) > 0 && args[0] == "recover"
	proxies := len(args) > 0 && args[0] == "proxy"
	switch {
	case slices.Contains(args, "--version") || slices.Contains(args, "-v"):
		fmt.Fprintln(stdout, "sentineld", version.String())
		return exitDone
	case slices.Contains(args, "--help") || slices.Contains(args, "-h"):
		if recovers {
			fmt.Fprintln(stdout, recoverUsage)
			return exitDone
		}
		if proxies {
			fmt.Fprint(stdout, proxyUsage)
			return exitDone
		}
		fmt.Fprint(stdout, usage)
		return exitDone
	case proxies:
		return serveProxy(ctx, args[1:], stderr)
	case recovers:
		return recoverCluster(ctx, args[1:], stdin, stdout, stderr)
	case len(args) > 0 && args[0] == "health":
		return runHealthCheck(ctx, args[1:], stdout, stderr)
	}
	check := len(args) > 0 && args[0] == "--check-config"
	hasCluster := identity.HasCluster
	if check {
		args, hasCluster = args[1:], nil // The check reports every fault, as for a new node.
		if len(args) == 0 {
			fmt.Fprintln(stderr, "sentineld: --check-config requires a file")
			return exitUsage
		}
	}
	c, ok := loadConfig(args, hasCluster, stderr)
	if !ok {
		return exitUsage
	}
	if check {
		if err := setup.CheckFiles(c); err != nil {
			fmt.Fprintln(stderr, "sentineld:", err)
			return exitUsage
		}
		fmt.Fprintln(stdout, "configuration is valid")
		return exitDone
	}
	return serveNode(ctx, daemon.Options{
		Config: c, Stderr: stderr, Exit: os.Exit, ConfigFile: configFile(args),
		Platform: doctor.PlatformOf(os.Getpid(), os.Getenv),
		Reload:   func() (*config.Config, []config.Warning, error) { return parseConfig(args, hasCluster) },
	})
}

// loadConfig reads the configuration and prints all warnings and errors. It returns false if the
// configuration is invalid. hasCluster is [config.Input.HasCluster].
func loadConfig(args []string, hasCluster func(dir string) bool, stderr io.Writer) (*config.Config, bool) {
	c, warnings, err := parseConfig(args, hasCluster)
	for _, w := range warnings {
		fmt.Fprintln(stderr, "warning:", w)
	}
	if _, faults := errors.AsType[config.Faults](err); err != nil && !faults {
		err = fmt.Errorf("sentineld: %w", err)
	}
	if err != nil {
		fmt.Fprintln(stderr, err)
		if file := args[max(0, len(args)-1):]; configFile(args) == "" && configFile(file) != "" {
			if _, err := os.Stat(file[0]); err == nil {
				fmt.Fprintf(stderr, "the configuration file must be the first argument: put %s before %s\n",
					file[0], args[0])
			}
		}
		return nil, false
	}
	if here, _ := os.Getwd(); c.Dir == here && c.Location("dir") == (config.Location{}) {
		fmt.Fprintf(stderr, "warning: dir is not set, so the state is stored in the current directory, %s\n", here)
	}
	return c, true
}

// parseConfig reads the configuration from the file, the environment and the flags in args.
func parseConfig(args []string, hasCluster func(dir string) bool) (*config.Config, []config.Warning, error) {
	dir, err := os.Getwd()
	if err != nil {
		return nil, nil, err
	}
	host, err := os.Hostname()
	if err != nil {
		return nil, nil, err
	}
	return config.Parse(config.Input{
		Args: args, Env: os.Environ(), HostName: host, WorkDir: dir, Read: userfile.Read, Glob: filepath.Glob,
		CheckScript: setup.CheckExecutable, CheckCertificates: setup.CheckCertificates,
		CheckCertificateUses: setup.CheckCertificateUses, HasCluster: hasCluster, StoredNodeID: identity.StoredNodeID,
		// A node must monitor its masters even without their scripts. Only --check-config has no hasCluster.
		TolerateScriptFaults: hasCluster != nil,
		// Kubernetes changes the file of all pods without a check, so a typo would otherwise cost the majority.
		DeferOptionFaults: kubernetes.ReleaseFile() != "",
	})
}

// configFile returns the absolute path of the configuration file, which must be the first argument,
// or "" if there is none.
func configFile(args []string) string {
	if len(args) == 0 || strings.HasPrefix(args[0], "-") {
		return ""
	}
	path, err := filepath.Abs(args[0])
	if err != nil {
		return args[0]
	}
	return path
}

// serveNode runs a node until it is stopped or fails, and returns the exit code. It also sets the
// process's signal handlers, traceback mode and default GOGC.
func serveNode(ctx context.Context, o daemon.Options) int {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	// Restore the default handlers after the first signal, so that a second one terminates the
	// process.
	context.AfterFunc(ctx, stop)

	// By default, a Go panic exits with code 2. That code means a configuration error here, after
	// which the service manager does not restart the process.
	debug.SetTraceback("crash")
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
		o.OnMassFailure = tuneGC
	}
	var err error
	if o.Supervisor, err = systemd.FromEnvironment(); err != nil {
		fmt.Fprintln(o.Stderr, "sentineld: service manager watchdog:", err)
		return exitFailed
	}
	// A node handles SIGHUP only while it runs. During a repair, the signal must not terminate the process.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	for {
		err := runNode(ctx, o)
		if restart, ok := errors.AsType[*daemon.RestartError](err); ok {
			o.Config = restart.Config
			continue
		}
		if err == nil {
			return exitDone
		}
		fmt.Fprintln(o.Stderr, "sentineld:", err)
		switch {
		case errors.Is(err, setup.ErrConfig):
			return exitUsage
		case daemon.UpgradeRefused(err):
			return exitRefused
		}
		return exitFailed
	}
}

// runNode builds a node and runs it until it stops.
func runNode(ctx context.Context, o daemon.Options) error {
	d, err := newNode(o)
	if err != nil {
		return err
	}
	if o.Config.Dev {
		fmt.Fprint(o.Stderr, devInstructions(os.Args[0], o.Config))
	}
	return d.Run(ctx)
}

// newNode builds a node. In a pod of the Helm chart, the node also tracks changes of its release.
func newNode(o daemon.Options) (interface{ Run(context.Context) error }, error) {
	if kubernetes.ReleaseFile() != "" {
		return kubernetes.New(o)
	}
	return daemon.New(o)
}

// devInstructions returns the hint that --dev prints. It assumes that sentinelctl is in the same
// directory as this program, such as bin/sentinelctl.
func devInstructions(program string, c *config.Config) string {
	folder, _ := filepath.Split(program)
	ctl, scheme := folder+"sentinelctl", "http"
	if c.GRPCPort != client.DefaultPort {
		ctl += fmt.Sprint(" --endpoints 127.0.0.1:", c.GRPCPort)
	}
	if c.TLS.HTTP {
		scheme = "https"
	}
	text := "Running a single node with in-memory state. Next, run this in another terminal: " + ctl +
		" monitor mymaster 127.0.0.1 6379 1\n"
	if c.HTTPPort != 0 {
		text += fmt.Sprintf("Dashboard: %s://127.0.0.1:%d/\n", scheme, c.HTTPPort)
	}
	return text
}

const usage = `usage: sentineld [CONFIG-FILE] [--directive value ...]
       sentineld --check-config FILE [--directive value ...]
       sentineld --dev
       sentineld --version
       sentineld proxy --endpoints HOST ... --proxy NAME PORT
       sentineld health [livez | readyz] [CONFIG-FILE] [--directive value ...]
       sentineld recover --force-new-cluster [CONFIG-FILE] [--directive value ...] [--yes]

Run one node of a sentineld cluster. Every configuration directive can also be set as a flag (--grpc-port 26479) or as an
environment variable (SENTINELD_CONF_GRPC_PORT). Flags override environment variables, which override the file.

On SIGHUP, the node reopens its log file and reloads its configuration. These changes take effect immediately: the Sentinel
port, announce-ip, announce-port, loglevel, logfile, users, the cluster secrets, scripts-dir, ckquorum-nodes-only,
webhooks, proxies, and the tls-* directives except tls-cluster and tls-replication. For other changes, the node logs
that a restart is required.

  --dev                 run a single node with in-memory state; starts in under a second
  --check-config FILE   report every configuration error with its file and line, without opening any ports
  proxy                 run a standalone proxy to the current master; see sentineld proxy --help
  health                check the local node over HTTP and exit with 1 if it is unhealthy; for container health checks
  recover               recover a cluster that has permanently lost a majority of its nodes; see sentineld recover --help

Example of a three-node cluster on one machine:
  sentineld --port 26379 --dir n1 --node-id n1 --cluster-peers 127.0.0.1:26479 127.0.0.1:26489 127.0.0.1:26499 --bootstrap-expect 3
  sentineld --port 26389 --dir n2 --node-id n2 --cluster-peers 127.0.0.1:26479 127.0.0.1:26489 127.0.0.1:26499 --bootstrap-expect 3
  sentineld --port 26399 --dir n3 --node-id n3 --cluster-peers 127.0.0.1:26479 127.0.0.1:26489 127.0.0.1:26499 --bootstrap-expect 3
  sentinelctl monitor mymaster 127.0.0.1 6379 2
`
