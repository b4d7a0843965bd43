package ctl

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/config/files"
	"github.com/raftsentinel/raftsentinel/internal/podsecret"
	"github.com/raftsentinel/raftsentinel/internal/text"
)

// systemConfig is the system-wide configuration file. The user's file overrides it.
const systemConfig = "/etc/sentineld/sentinelctl.conf"

// registerGlobalFlags adds the persistent flags to root, bound to the session settings and
// a.format.
func (a *app) registerGlobalFlags(root *cobra.Command) {
	f, s := root.PersistentFlags(), &a.session.Settings
	f.StringVar(&s.Endpoints, "endpoints", "127.0.0.1:26479", "gRPC addresses of the nodes, as `HOST:PORT,...`")
	f.DurationVar(&s.Timeout, "timeout", 5*time.Second, "timeout for each request")
	f.BoolVar(&s.Local, "local", false,
		"read the cluster state from the contacted node's local copy, which may be stale")
	f.StringVarP(&a.format, "output", "o", "table", "output `FORMAT`: table or json")
	f.StringVar(&s.User, "user", "", "authenticate as the sentineld user `NAME` instead of the default user")
	f.StringVar(&s.PasswordFile, "password-file", "", "read the user's password from `FILE`")
	f.BoolVar(&s.TLS, "tls", false, "connect with TLS; implied by --cacert, --cert and --key")
	f.StringVar(&s.CAFile, "cacert", "",
		"CA bundle `FILE` used to verify server certificates, instead of the system CAs")
	f.StringVar(&s.CertFile, "cert", "", "client certificate `FILE` for mutual TLS")
	f.StringVar(&s.KeyFile, "key", "", "private key `FILE` for the client certificate")
	f.StringVar(&s.TLSFrom, "tls-from", "",
		"connect with the TLS settings in a node's configuration `FILE`, unless --cacert, --cert or --key is set")
}

// resolveGlobalFlags sets the global flags that are not on the command line from the environment,
// or else from the configuration files. It then validates --output and --timeout, and configures
// the console. The connection flags are validated only when the session connects.
func (a *app) resolveGlobalFlags(cmd *cobra.Command) error {
	files, err := readConfigs()
	if err != nil {
		return err
	}
	for _, name := range configKeys {
		f := cmd.Root().PersistentFlags().Lookup(name)
		if f.Changed {
			continue
		}
		from := envName(name)
		value := os.Getenv(from)
		if value == "" {
			value, from = files[name].value, files[name].source
		}
		if value == "" {
			continue
		}
		if err := setFlag(f, value); err != nil {
			return exit.Usagef("%s: %q: %w", from, value, err)
		}
	}
	s := &a.session.Settings
	// A pod of the chart prefers the administrator. Nodes before v0.17.0 have only the default user.
	if s.User == "" && !cmd.Root().PersistentFlags().Changed("password-file") {
		for _, password := range podsecret.DirsFromEnvironment().AdminPasswords() {
			s.PreferredLogins = append(s.PreferredLogins, session.Login{User: podsecret.AdminUser, Password: password})
		}
	}
	a.format = strings.ToLower(a.format)
	switch {
	case a.format != "table" && a.format != "json":
		return exit.Usagef("output %q: must be table or json", a.format)
	case s.Timeout <= 0:
		return exit.Usagef("timeout %v: must be greater than 0", s.Timeout)
	}
	a.console.JSON = a.format == "json"
	a.console.Endpoints, a.console.HasPassword = s.EndpointList(), s.PasswordFile != ""
	return nil
}

// preferOwnNode prepares a command that may need stored secrets; see [session.Session.PreferOwnNode].
func (a *app) preferOwnNode(cmd *cobra.Command, _ []string) { a.session.PreferOwnNode(cmd.Context()) }

// setFlag sets a flag to a value from the environment or a file. A switch also accepts the spellings
// of redis.conf.
func setFlag(f *pflag.Flag, value string) error {
	if f.Value.Type() != "bool" {
		return f.Value.Set(value)
	}
	if keyword, ok := text.Keyword(value, "yes", "no"); ok {
		value = strconv.FormatBool(keyword == "yes")
	}
	if f.Value.Set(strings.ToLower(value)) != nil {
		return errors.New("must be yes or no")
	}
	return nil
}

// envName returns the environment variable that sets a global flag.
func envName(flag string) string {
	return "SENTINELCTL_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// configKeys are the global flags, all of which can also be set in the environment or in a file.
var configKeys = []string{
	"endpoints", "timeout", "local", "output", "user", "password-file", "tls", "cacert", "cert", "key", "tls-from",
}

// configValue is a value from a configuration file, with its source as FILE:LINE.
type configValue struct{ value, source string }

// readConfigs returns the defaults for the global flags of sentinelctl, by flag name. It reads the
// system's configuration file and then the user's, which takes precedence. Missing files are
// ignored.
func readConfigs() (map[string]configValue, error) {
	paths := []string{systemConfig}
	if dir, err := os.UserConfigDir(); err == nil {
		paths = append(paths, filepath.Join(dir, "sentinelctl", "config"))
	}
	values := map[string]configValue{}
	for _, path := range paths {
		f, err := os.Open(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, exit.Usagef("configuration: %w", err)
		}
		err = errors.Join(parseConfig(f, path, values), f.Close())
		if err != nil {
			return nil, err
		}
	}
	return values, nil
}

// parseConfig adds the "name value" lines from r to into, replacing earlier values. Lines that
// begin with # are comments. An unknown name or a missing value is a usage error, but the values
// are not validated. path is used only in messages.
func parseConfig(r io.Reader, path string, into map[string]configValue) error {
	raw, err := files.Read(r)
	if err != nil {
		return exit.Usagef("%s: %w", path, err)
	}
	content, err := config.NormalizeText(raw)
	if err != nil {
		return exit.Usagef("%s %w", path, err)
	}
	n := 0
	for line := range strings.Lines(content) {
		n++
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		from := fmt.Sprintf("%s:%d", path, n)
		name, value, _ := strings.Cut(strings.Replace(line, "\t", " ", 1), " ")
		value = strings.TrimSpace(value)
		switch {
		case !slices.Contains(configKeys, name):
			return exit.Usagef("%s: unknown setting %q: expected one of %s", from, name, strings.Join(configKeys, ", "))
		case value == "":
			return exit.Usagef("%s: %s has no value", from, name)
		}
		into[name] = configValue{value, from}
	}
	return nil
}
