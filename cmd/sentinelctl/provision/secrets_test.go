package provision

import (
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
)

// writeSecrets returns a directory with valid secrets, except for the given ones.
func writeSecrets(t *testing.T, changes secrets) string {
	t.Helper()
	dir, all := t.TempDir(), secrets{secretFile: "0123456789abcdef", passwordFile: "admin", appPasswordFile: "app"}
	maps.Copy(all, changes)
	for name, value := range all {
		writeFile(t, filepath.Join(dir, name), value)
	}
	return dir
}

func TestGivenSecretsGiveTheSameFiles(t *testing.T) {
	const password, appPassword = `a "b' \n #c >d $1 한`, "#\tnopass "
	given := writeSecrets(t, secrets{passwordFile: password + "\r\n", appPasswordFile: appPassword})
	first, second := t.TempDir(), t.TempDir()
	for _, dir := range []string{first, second, first} {
		out := mustGenerate(t, Request{Dir: dir, Hosts: threeHosts, SecretsDir: given})
		if strings.Contains(out, "$1") {
			t.Errorf("the output has the password:\n%s", out)
		}
	}
	for _, host := range threeHosts {
		set := readHost(t, first, host)
		if !maps.Equal(set, readHost(t, second, host)) {
			t.Errorf("the files of %s differ between two runs", host)
		}
		users := parse(t, set).Users
		if _, ok := users.Login(adminUser, password); !ok || !users.Default().AcceptsPassword(appPassword) ||
			users.Default().Open() || set[passwordFile] != password+"\n" || set[secretFile] != "0123456789abcdef\n" {
			t.Errorf("%s does not have the given secrets: %q", host, set)
		}
	}
	_, err := generate(Request{Dir: first, Hosts: threeHosts, SecretsDir: writeSecrets(t, nil)})
	checkExit(t, err, exit.Refused, "with other secrets")
}

func TestBadSecretsWriteNothing(t *testing.T) {
	for message, given := range map[string]string{
		"at least 16 characters": writeSecrets(t, secrets{secretFile: "short           \n"}),
		"/password is empty":     writeSecrets(t, secrets{passwordFile: "\n"}),
		"app-password is empty":  writeSecrets(t, secrets{appPasswordFile: ""}),
		"more than one line":     writeSecrets(t, secrets{passwordFile: "a\nb\n"}),
		"the same value":         writeSecrets(t, secrets{appPasswordFile: "admin"}),
		"no such file":           t.TempDir(),
	} {
		dir := filepath.Join(t.TempDir(), "cluster")
		_, err := generate(Request{Dir: dir, Hosts: threeHosts, SecretsDir: given})
		checkExit(t, err, exit.Usage, message)
		if exists(dir) {
			t.Errorf("%s: the directory was created", message)
		}
	}
}
