package ctl

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/internal/conf"
	"github.com/raftsentinel/raftsentinel/internal/conf/files"
)

// systemConfig is read last, after the user's own file.
const systemConfig = "/etc/sentineld/sentinelctl.conf"

// settings are the global flags.
type settings struct {
	endpoints string
	timeout   time.Duration
	local     bool
	output    string
	// user and passwordFile are whom a node knows; "" for the default user, and for no password.
	user, passwordFile string
	// password is what was read from passwordFile.
	password string
	// tls dials by TLS, as each of the files does that say by what.
	tls                       bool
	caFile, certFile, keyFile string
}

func (s *settings) register(root *cobra.Command) {
	f := root.PersistentFlags()
	f.StringVar(&s.endpoints, "endpoints", "127.0.0.1:26479", "gRPC addresses of the nodes, as `HOST:PORT,...`")
	f.DurationVar(&s.timeout, "timeout", 5*time.Second, "timeout for each request")
	f.BoolVar(&s.local, "local", false, "read the cluster state from the contacted node's local copy, which may be stale")
	f.StringVarP(&s.output, "output", "o", "table", "output `FORMAT`: table or json")
	f.StringVar(&s.user, "user", "", "authenticate as the sentineld user `NAME` instead of the default user")
	f.StringVar(&s.passwordFile, "password-file", "", "read the user's password from `FILE`")
	f.BoolVar(&s.tls, "tls", false, "connect with TLS; implied by --cacert, --cert and --key")
	f.StringVar(&s.caFile, "cacert", "", "CA bundle `FILE` used to verify server certificates, instead of the system CAs")
	f.StringVar(&s.certFile, "cert", "", "client certificate `FILE` for mutual TLS")
	f.StringVar(&s.keyFile, "key", "", "private key `FILE` for the client certificate")
}

// resolve fills what no flag gave from the environment and the configuration files, and checks the values.
func (s *settings) resolve(cmd *cobra.Command) error {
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
			value, from = files[name].value, files[name].from
		}
		if value == "" {
			continue
		}
		if err := f.Value.Set(value); err != nil {
			return usagef("%s: %q: %w", from, value, err)
		}
	}
	switch {
	case s.output != "table" && s.output != "json":
		return usagef("output %q: must be table or json", s.output)
	case s.timeout <= 0:
		return usagef("timeout %v: must be greater than 0", s.timeout)
	}
	return nil
}

// envName returns the environment variable that sets a global flag.
func envName(flag string) string {
	return "SENTINELCTL_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

func (s *settings) json() bool { return s.output == "json" }

func (s *settings) endpointList() []string {
	return strings.FieldsFunc(s.endpoints, func(r rune) bool { return r == ',' || r == ' ' })
}

// configKeys are the global flags, which the environment and a configuration file may set too.
var configKeys = []string{"endpoints", "timeout", "local", "output", "user", "password-file", "tls", "cacert", "cert", "key"}

type configValue struct{ value, from string }

// readConfigs reads the user's configuration file and the system's; the user's wins, a missing one is none.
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
			return nil, usagef("configuration: %w", err)
		}
		err = errors.Join(parseConfig(f, path, values), f.Close())
		if err != nil {
			return nil, err
		}
	}
	return values, nil
}

// parseConfig reads lines of "name value"; # begins a comment.
func parseConfig(r io.Reader, path string, into map[string]configValue) error {
	raw, err := files.Read(r)
	if err != nil {
		return usagef("%s: %w", path, err)
	}
	text, err := conf.Text(raw)
	if err != nil {
		return usagef("%s %w", path, err)
	}
	n := 0
	for line := range strings.Lines(text) {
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
			return usagef("%s: unknown setting %q: expected one of %s", from, name, strings.Join(configKeys, ", "))
		case value == "":
			return usagef("%s: %s has no value", from, name)
		}
		into[name] = configValue{value, from}
	}
	return nil
}
