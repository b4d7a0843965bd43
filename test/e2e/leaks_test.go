package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/raftsentinel/raftsentinel/test/leaks"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

const installedConfig = "/etc/sentineld/sentineld.conf"

// TestGeneratedSetupsRevealNoSecret checks that no setup that we generate or ship gives a secret to an application,
// to a caller without credentials, or to another local user. test/chart does the same for the Helm chart.
func TestGeneratedSetupsRevealNoSecret(t *testing.T) {
	tier.LongOnly(t)
	t.Parallel()
	for name, generate := range map[string]func(*testing.T) leaks.Setup{
		"init":           initSetup,
		"migration":      func(t *testing.T) leaks.Setup { return migratedSetup(t, "mark-sentinel-password") },
		"open migration": func(t *testing.T) leaks.Setup { return migratedSetup(t, "") },
		"package":        packageSetup,
		"compose":        func(t *testing.T) leaks.Setup { return composeSetup(t, "compose.yaml") },
		"compose beside": func(t *testing.T) leaks.Setup { return composeSetup(t, "beside-sentinels.yaml") },
	} {
		t.Run(name, func(t *testing.T) {
			schedule(t)
			leaks.Check(t, leaks.Programs{Node: paths.node, Ctl: paths.ctl}, generate(t))
		})
	}
}

// runInit runs sentinelctl init, and returns the setup of the first host without the applications' login.
func runInit(t *testing.T, flags ...string) leaks.Setup {
	t.Helper()
	s := leaks.Setup{
		Files: map[string]string{}, Args: []string{installedConfig}, OutputDir: filepath.Join(t.TempDir(), "cluster"),
	}
	// These addresses are only written into the files. leaks.Check replaces them with loopback.
	args := append([]string{"init", "--dir", s.OutputDir, "192.0.2.1", "192.0.2.2", "192.0.2.3"}, flags...)
	out, err := leaks.Command(t.Context(), paths.ctl, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("init: %v\n%s", err, out)
	}
	s.Output = string(out)
	files, _ := filepath.Glob(filepath.Join(s.OutputDir, "192.0.2.1", "*"))
	for _, path := range files {
		s.Files["/etc/sentineld/"+filepath.Base(path)] = contentOf(t, path)
	}
	ctl := s.Files["/etc/sentineld/sentinelctl.conf"]
	s.Admin.User = submatch(`(?m)^user (\S+)`, ctl)
	s.Admin.Password = strings.TrimSpace(s.Files[submatch(`(?m)^password-file (\S+)`, ctl)])
	s.Secrets = map[string]string{"the cluster secret": strings.TrimSpace(s.Files["/etc/sentineld/secret"])}
	return s
}

func initSetup(t *testing.T) leaks.Setup {
	t.Helper()
	s := runInit(t)
	file := submatch(`Sentinel clients need the password in (/\S*\w)`, s.Output)
	if s.Application.Password = strings.TrimSpace(s.Files[file]); s.Application.Password == "" {
		t.Fatalf("init names no password for applications:\n%s", s.Output)
	}
	return s
}

// migratedSetup migrates a Redis Sentinel whose applications use the given password.
func migratedSetup(t *testing.T, password string) leaks.Setup {
	t.Helper()
	const redisPassword = "mark-password-in-sentinel-conf"
	conf := "sentinel monitor mymaster 127.0.0.1 6379 2\nsentinel auth-pass mymaster " + redisPassword + "\n"
	if password != "" {
		conf += "requirepass " + password + "\n"
	}
	path := filepath.Join(t.TempDir(), "sentinel.conf")
	if err := os.WriteFile(path, []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}
	s := runInit(t, "--from-sentinel-conf", path)
	s.Application.Password, s.RedisPassword = password, redisPassword
	return s
}

// packageSetup returns the configuration file that scripts/dist.sh puts into the packages.
func packageSetup(t *testing.T) leaks.Setup {
	t.Helper()
	code, conf, stderr := execute(t, paths.ctl, "docs", "sentineld.conf")
	if code != 0 {
		t.Fatal(stderr)
	}
	return leaks.Setup{Files: map[string]string{installedConfig: conf}, Args: []string{installedConfig}}
}

// composeSetup returns the first node of a file in deploy/compose. Optional variables have their default values.
func composeSetup(t *testing.T, file string) leaks.Setup {
	t.Helper()
	var compose struct {
		Services map[string]struct {
			Environment map[string]string
			Configs     []struct{ Source, Target string }
		}
		Configs map[string]struct{ Content string }
	}
	text := regexp.MustCompile(`\$\{\w+:-([^}]*)\}`).ReplaceAllString(contentOf(t, "../../deploy/compose/"+file), "$1")
	// The operator sets the variables that have no default.
	text = regexp.MustCompile(`\$\{(\w+):\?[^}]*\}`).ReplaceAllString(text, "the-operators-value-of-$1")
	if err := yaml.Unmarshal([]byte(text), &compose); err != nil {
		t.Fatal(err)
	}
	s := leaks.Setup{Files: map[string]string{}, Secrets: map[string]string{}}
	node := compose.Services["n1"]
	for name, value := range node.Environment {
		s.Env = append(s.Env, name+"="+value)
	}
	for _, c := range node.Configs {
		s.Files[c.Target] = compose.Configs[c.Source].Content
	}
	s.Secrets["the cluster secret"] = s.Files[node.Environment["SENTINELD_CONF_CLUSTER_SECRET_FILE"]]
	s.Admin = leaks.Login{
		User: node.Environment["SENTINELCTL_USER"], Password: s.Files[node.Environment["SENTINELCTL_PASSWORD_FILE"]],
	}
	return s
}

func contentOf(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// submatch returns the first group of the first match, or "".
func submatch(pattern, text string) string {
	if match := regexp.MustCompile(pattern).FindStringSubmatch(text); match != nil {
		return match[1]
	}
	return ""
}
