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

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/internal/userfile"
)

// systemConfig is the system-wide configuration file. The user's file overrides it.
const systemConfig = "/etc/sentineld/sentinelctl.conf"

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
		content, err := userfile.Read(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, exit.Usagef("configuration: %w", err)
		}
		if err := parseConfig(path, content, values); err != nil {
			return nil, err
		}
	}
	return values, nil
}

// parseConfig adds the lines of a file to into, replacing earlier values. The syntax is that of a node's file. The
// values are not validated, and path is used only in messages.
func parseConfig(path, content string, into map[string]configValue) error {
	text, err := config.NormalizeText(content)
	if err != nil {
		return exit.Usagef("%s %w", path, err)
	}
	n := 0
	for line := range strings.Lines(text) {
		n++
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		from := fmt.Sprintf("%s:%d", path, n)
		name, value, err := parseConfigLine(line)
		if err != nil {
			return exit.Usagef("%s: %w", from, err)
		}
		into[name] = configValue{value, from}
	}
	return nil
}

// parseConfigLine splits a line that is neither blank nor a comment.
func parseConfigLine(line string) (name, value string, err error) {
	words, err := config.Split(line)
	if err != nil {
		return "", "", err
	}
	name, values := strings.ToLower(words[0]), words[1:]
	value = strings.Join(values, " ")
	isComment := func(word string) bool { return strings.HasPrefix(word, "#") }
	switch {
	case !slices.Contains(configKeys, name):
		return "", "", fmt.Errorf("unknown setting %.64q: expected one of %s", name, strings.Join(configKeys, ", "))
	case value == "":
		return "", "", fmt.Errorf("%s has no value", name)
	case len(values) > 1 && slices.ContainsFunc(values, isComment):
		return "", "", fmt.Errorf("%s is followed by a comment; comments must be on their own line", name)
	case len(values) > 1 && name != "endpoints":
		return "", "", fmt.Errorf("%s takes one value; quote a value that contains spaces", name)
	}
	return name, value, nil
}

// checkConfigFile returns the user that a configuration file sets, or the error that every command would have with it.
func checkConfigFile(path, content string) (user string, err error) {
	values := map[string]configValue{}
	if err := parseConfig(path, content, values); err != nil {
		return "", err
	}
	a, root := newApp(nil, io.Discard, io.Discard), &cobra.Command{}
	a.registerGlobalFlags(root)
	wrapFlagValues(root)
	for name, v := range values {
		if err := setFlag(root.PersistentFlags().Lookup(name), v.value); err != nil {
			return "", exit.Usagef("%s: %q: %w", v.source, v.value, err)
		}
	}
	if err := a.checkGlobalFlags(); err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return a.session.Settings.User, nil
}
