package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/raftsentinel/raftsentinel/cmd/sentineld/setup"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/standalone"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/config/files"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/internal/userfile"
)

// serveProxy runs a standalone proxy until it is stopped or fails, and returns the exit code.
func serveProxy(ctx context.Context, args []string, stderr io.Writer) int {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal terminates the process
	o := standalone.Options{Stderr: stderr}
	args, user := cutFlag(args, "--login")
	args, file := cutFlag(args, "--password-file")
	o.User = strings.Join(user, " ")
	if len(file) > 0 {
		password, err := files.ReadValue(file[0])
		if err != nil {
			fmt.Fprintln(stderr, "sentineld: proxy: --password-file:", err)
			return exitUsage
		}
		if hint := text.StrayTextHint("--password-file", password); hint != "" {
			fmt.Fprintln(stderr, "sentineld: proxy: warning:", hint)
		}
		o.Password = password
	}
	var err error
	if args, o.Redis, err = cutRedisCredentials(args); err != nil {
		fmt.Fprintln(stderr, "sentineld: proxy:", err)
		return exitUsage
	}
	// --endpoints is an alias for the cluster-peers directive.
	args, nodes := cutFlag(args, "--endpoints")
	if len(nodes) > 0 {
		args = append(args, "--cluster-peers")
		for _, some := range nodes {
			args = append(args, strings.FieldsFunc(some, func(r rune) bool { return r == ',' || r == ' ' })...)
		}
	}
	o.Reload = func() (*config.Config, []config.Warning, error) {
		dir, err := os.Getwd()
		if err != nil {
			return nil, nil, err
		}
		host, _ := os.Hostname() // It only names the proxy in reports.
		return config.ParseProxy(config.Input{
			Args: args, Env: os.Environ(), WorkDir: dir, Read: userfile.Read, Glob: filepath.Glob,
			CheckCertificates: setup.CheckCertificates,
			HostName:          host,
		})
	}
	var warnings []config.Warning
	o.Config, warnings, err = o.Reload()
	for _, w := range warnings {
		fmt.Fprintln(stderr, "warning:", w)
	}
	if err != nil {
		fmt.Fprintln(stderr, err)
		return exitUsage
	}
	if err := standalone.Run(ctx, o); err != nil {
		fmt.Fprintln(stderr, "sentineld: proxy:", err)
		if errors.Is(err, setup.ErrConfig) {
			return exitUsage
		}
		return exitFailed
	}
	return exitDone
}

// cutRedisCredentials removes the flags for the proxy's Redis credentials from args, and checks them.
func cutRedisCredentials(args []string) (rest []string, c standalone.RedisCredentials, err error) {
	for _, flag := range []struct {
		name  string
		value *string
	}{{"--redis-user", &c.User}, {"--redis-password-file", &c.PasswordFile}} {
		if !slices.Contains(args, flag.name) {
			continue
		}
		var values []string
		if args, values = cutFlag(args, flag.name); len(values) != 1 {
			return nil, c, fmt.Errorf("%s requires exactly one value", flag.name)
		}
		*flag.value = values[0]
	}
	c.NoPassword = slices.Contains(args, "--redis-no-password")
	rest, values := cutFlag(args, "--redis-no-password")
	if len(values) > 0 {
		return nil, c, errors.New("--redis-no-password takes no value")
	}
	return rest, c, c.Check()
}

// cutFlag removes the first occurrence of flag from args, together with its values up to the next
// flag. It returns the remaining arguments and the values.
func cutFlag(args []string, flag string) (rest, values []string) {
	i := slices.Index(args, flag)
	if i < 0 {
		return args, nil
	}
	end := i + 1
	for end < len(args) && !strings.HasPrefix(args[end], "--") {
		end++
	}
	return slices.Concat(args[:i], args[end:]), slices.Clone(args[i+1 : end])
}

const proxyUsage = `usage: sentineld proxy [FILE] --endpoints HOST[:GRPCPORT] ... --proxy NAME [ADDRESS:]PORT [master | replicas | replicas master] ...
                       [--zone ZONE] [--login USER] [--password-file FILE]
                       [[--redis-user USER] --redis-password-file FILE | --redis-no-password] [--directive value ...]

Run a standalone proxy, without a node. Applications connect to one fixed address, and the proxy forwards them to the current
master of NAME or to its replicas. The proxy gets these addresses from the sentineld nodes and stores nothing on disk. Run it
next to the application, for example as a sidecar container.

FILE uses the same syntax as a node's configuration file. The proxy uses these directives and ignores the others:

  proxy, proxy-wait, ...   the proxy ports and their settings; reloaded on SIGHUP
  cluster-peers            the nodes to connect to; the same as --endpoints
  zone                     the proxy's zone; a replicas port prefers the replicas in this zone; reloaded on SIGHUP
  bind                     the addresses to listen on
  logfile                  the log file, instead of standard error; reopened after a rotation
  http-port                the port for metrics and health checks; disabled by default
  tls-cluster              set to yes if the nodes use TLS; the tls-* certificate directives also apply

--login and --password-file authenticate the proxy to the nodes. To serve a master in synchronous mode (sync-replication), the
proxy also needs Redis credentials of its own:

  --redis-password-file FILE   read the Redis password from FILE
  --redis-user USER            the ACL user; by default, the default user
  --redis-no-password          connect without a password, if Redis requires none

Example:
  sentineld proxy --endpoints 10.0.0.1 10.0.0.2 10.0.0.3 --proxy mymaster 6379 --proxy mymaster 6380 replicas
`
