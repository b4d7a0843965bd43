package ctl

import (
	"errors"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	"github.com/raftsentinel/raftsentinel/internal/podsecret"
	"github.com/raftsentinel/raftsentinel/internal/text"
)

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
	if err := a.checkGlobalFlags(); err != nil {
		return err
	}
	a.console.JSON = strings.EqualFold(a.format, "json")
	a.console.Endpoints, a.console.HasPassword = s.EndpointList(), s.PasswordFile != ""
	return nil
}

// checkGlobalFlags validates --output and --timeout.
func (a *app) checkGlobalFlags() error {
	if _, known := text.Keyword(a.format, "table", "json"); !known {
		return exit.Usagef("output %q: must be table or json", a.format)
	}
	if timeout := a.session.Settings.Timeout; timeout <= 0 {
		return exit.Usagef("timeout %v: must be greater than 0", timeout)
	}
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
