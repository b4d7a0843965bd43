package provision

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/config/files"
	"github.com/raftsentinel/raftsentinel/internal/acl"
	"github.com/raftsentinel/raftsentinel/internal/text"
)

// secrets maps the names of the files with the cluster secret and the passwords to their values.
type secrets map[string]string

// readSecrets reads the secrets in dir as the node and sentinelctl will read them.
func readSecrets(out *console.Console, dir string, withAppPassword bool) (secrets, error) {
	secret, err := files.ReadSecret(filepath.Join(dir, secretFile))
	if err != nil {
		return nil, err
	}
	all := secrets{secretFile: secret.Reveal()}
	if all[passwordFile], err = readPassword(out, filepath.Join(dir, passwordFile)); err != nil || !withAppPassword {
		return all, err
	}
	if all[appPasswordFile], err = readPassword(out, filepath.Join(dir, appPasswordFile)); err != nil {
		return nil, err
	}
	if app := all[appPasswordFile]; app == all[passwordFile] || app == all[secretFile] {
		return nil, fmt.Errorf("%s has the same value as %s or %s, so every application could administer the "+
			"cluster; use different values", filepath.Join(dir, appPasswordFile), passwordFile, secretFile)
	}
	return all, nil
}

func readPassword(out *console.Console, file string) (string, error) {
	password, err := out.ReadValue("@" + file)
	switch {
	case err != nil:
		return "", err
	case strings.TrimSpace(password) == "":
		return "", fmt.Errorf("%s is empty", file)
	case strings.ContainsAny(password, "\r\n"):
		return "", fmt.Errorf("%s has more than one line", file)
	}
	if stray := text.StrayText(password); stray != "" {
		out.Noticef("warning: %s has %s, which is part of the password", file, stray)
	}
	return password, nil
}

// setSecrets replaces the generated secrets. access.conf has only hashes, so no password needs quoting.
func (s fileSet) setSecrets(given secrets) {
	for name, value := range given {
		generated := strings.TrimSuffix(s[name], "\n")
		s[accessConf] = strings.ReplaceAll(s[accessConf], "#"+acl.Hash(generated), "#"+acl.Hash(value))
		s[name] = value + "\n"
	}
}

func (s fileSet) hasSecrets(given secrets) bool {
	for name, value := range given {
		if strings.TrimRight(s[name], "\r\n") != value {
			return false
		}
	}
	return true
}
