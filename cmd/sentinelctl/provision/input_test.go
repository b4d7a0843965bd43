package provision

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/config/files"
)

func TestSpellingsOfAHostAreOneHost(t *testing.T) {
	for _, hosts := range [][]string{{"a.test", "a.test.", "c.test"}, {"fd00::1", "FD00:0::1", "c.test"}} {
		_, err := generate(Request{Dir: t.TempDir(), Hosts: hosts})
		checkExit(t, err, exit.Usage, "is listed twice")
	}
	dir := t.TempDir()
	mustGenerate(t, Request{Dir: dir, Hosts: []string{"a.test", "b.test", "c.test"}})
	before := snapshot(t, dir)
	mustGenerate(t, Request{Dir: dir, Hosts: []string{"A.TEST", "b.test."}})
	if !maps.Equal(snapshot(t, dir), before) {
		t.Error("other spellings of the same hosts have changed the directory")
	}
}

func TestAddedHostBindsItsOwnAddress(t *testing.T) {
	dir := t.TempDir()
	mustGenerate(t, Request{Dir: dir, Hosts: threeHosts})
	conf := setDirective(readHost(t, dir, threeHosts[0])[nodeConf], "bind", `127.0.0.1 "192.168.0.1" -fd00::1`)
	writeFile(t, filepath.Join(dir, threeHosts[0], nodeConf), conf)
	mustGenerate(t, Request{Dir: dir, Hosts: []string{"10.0.0.4"}})
	if got := fmt.Sprint(parse(t, readHost(t, dir, "10.0.0.4")).Bind); got != "[127.0.0.1 10.0.0.4]" {
		t.Errorf("the added host binds %s; want localhost and its own address", got)
	}
}

func TestMigrationIgnoresRequirePassBesideAnACLFile(t *testing.T) {
	dir, users := t.TempDir(), writeFile(t, filepath.Join(t.TempDir(), "users"), "user app on >of-app +@all\n")
	conf := writeFile(t, filepath.Join(t.TempDir(), "conf"), "sentinel myid a\nrequirepass p\naclfile "+users)
	out := mustGenerate(t, Request{Dir: dir, Hosts: threeHosts, SentinelConf: conf})
	c, _, err := config.Parse(readHost(t, dir, threeHosts[0]).input())
	must(t, err)
	if !c.Users.Default().Open() || c.ProtectedMode || !strings.Contains(out, "ignores requirepass") {
		t.Errorf("got %q and the output:\n%s\nwant no password, and a warning", c.Show(), out)
	}
}

func TestMigrationRefusesAFileThatMayBeIncomplete(t *testing.T) {
	conf := writeFile(t, filepath.Join(t.TempDir(), "conf"), "sentinel myid a\ninclude conf.d/*")
	_, err := generate(Request{Dir: t.TempDir(), Hosts: threeHosts, SentinelConf: conf})
	checkExit(t, err, exit.Usage, "matches no file")
}

func TestInstallRefusesDamagedFiles(t *testing.T) {
	m, cluster := newMachine(t)
	dir, set := filepath.Join(cluster, threeHosts[0]), readHost(t, cluster, threeHosts[0])
	before := snapshot(t, m.Root)
	damaged := [][2]string{
		{nodeConf, set[nodeConf][:40]},
		{accessConf, set[accessConf][:40]},
		{passwordFile, set[passwordFile][:9]},
		{appPasswordFile, "\xff\xfep\x00"},
	}
	for name := range set {
		damaged = append(damaged, [2]string{name, "\n"})
	}
	for _, file := range damaged {
		writeFile(t, filepath.Join(dir, file[0]), file[1])
		checkExit(t, install(t, m, dir), exit.Usage, file[0])
		writeFile(t, filepath.Join(dir, file[0]), set[file[0]])
	}
	if !maps.Equal(snapshot(t, m.Root), before) {
		t.Error("a refused installation has changed files")
	}
}

// randomText returns a short text with the characters that shells and configuration files treat specially.
func randomText(r *rand.Rand, more ...string) string {
	pieces := append(strings.Split(`a B 7 " ' \ # $ ; * [ - : é 名 “ `+"` \u200b \\n \\x41", " "), more...)
	text := "x"
	for range r.IntN(8) {
		text += pieces[r.IntN(len(pieces))]
	}
	return text + "x"
}

// escaped returns text as a word of a configuration file, without the product's own quoting.
func escaped(text string) string {
	var word strings.Builder
	for _, c := range []byte(text) {
		fmt.Fprintf(&word, `\x%02x`, c)
	}
	return `"` + word.String() + `"`
}

func TestRandomNamesAndPasswordsReadBack(t *testing.T) {
	for seed := range uint64(25) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			t.Chdir(t.TempDir())
			anyText := func() string { return randomText(r, " ", "\t", "\r", "\n", "\v", "\u00a0", "\xff") }
			user, password, channel := randomText(r), anyText(), randomText(r)
			keyPassword, script, admin := anyText(), "/"+anyText(), randomText(r, " ")
			writeFile(t, "sentinel.conf", sentinelTLS+strings.Join([]string{
				"user " + escaped(user) + " on " + escaped(">"+password) + " " + escaped("&"+channel),
				"tls-key-file-pass " + escaped(keyPassword), "sentinel notification-script m " + escaped(script),
			}, "\n"))
			writeFile(t, "secrets/"+secretFile, "0123456789abcdef"+anyText())
			writeFile(t, "secrets/"+passwordFile, admin+"\n")
			dir := randomText(r, " ")[1:]
			out := mustGenerate(t,
				Request{Dir: dir, Hosts: threeHosts, SentinelConf: "sentinel.conf", SecretsDir: "secrets"})

			host := pastedSource(t, out)
			set, err := readFileSet(host)
			must(t, err)
			c, _, err := config.Parse(set.afterMigration().input())
			must(t, err)
			u, accepted := c.Users.Login(user, password)
			if !accepted || u.Channels() != "&"+channel {
				t.Errorf("got %v; want the user %q with the password %q and the channel %q", u, user, password, channel)
			}
			if c.TLS.KeyPass != keyPassword || !slices.Equal(c.AllowedScripts, []string{script}) {
				t.Errorf("want the key password %q and the script %q in:\n%s", keyPassword, script, set[accessConf])
			}
			stored, err := files.ReadValue(filepath.Join(host, passwordFile))
			if _, accepted := c.Users.Login(adminUser, stored); err != nil || stored != admin || !accepted {
				t.Errorf("the administrator's password is %q, %v; want %q to be accepted", stored, err, admin)
			}
		})
	}
}

// pastedSource runs the first scp command in the output of init with a shell, and returns the directory that it copies.
func pastedSource(t *testing.T, out string) string {
	t.Helper()
	_, command, _ := strings.Cut(out, "\nscp ")
	command, _, _ = strings.Cut(command, " &&\n")
	source, err := exec.CommandContext(t.Context(), "sh", "-c", `scp() { printf %s "$2"; }; scp `+command).Output()
	must(t, err)
	if strings.HasPrefix(string(source), "-") {
		t.Errorf("scp would take %q for a flag", source)
	}
	return string(source)
}
