package provision

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/internal/certs"
)

const (
	newSecret = "the-new-cluster-secret\n"
	// These are the lines of the steps of a secret rotation.
	rotationBegun   = "secondary-cluster-secret-file /etc/sentineld/secret.new\n"
	rotationDone    = "cluster-secret-file /etc/sentineld/secret.new\n"
	rotationSwapped = rotationDone + "secondary-cluster-secret-file /etc/sentineld/secret\n"
)

// member is a machine whose node has a cluster, and the directory from which it was installed.
type member struct {
	*Machine
	t   *testing.T
	dir string
}

func newMember(t *testing.T) member {
	t.Helper()
	m, cluster := newMachine(t)
	dir := filepath.Join(cluster, threeHosts[0])
	must(t, install(t, m, dir))
	foundCluster(t, m, dataDir)
	writeFile(t, m.path("/etc/sentineld/secret.new"), newSecret)
	return member{m, t, dir}
}

func (m member) appendTo(file, lines string) {
	content, err := os.ReadFile(file)
	must(m.t, err)
	writeFile(m.t, file, string(content)+lines)
}

func (m member) editHost(lines string) { m.appendTo(m.path("/etc/sentineld/sentineld.conf"), lines) }
func (m member) editDir(lines string)  { m.appendTo(filepath.Join(m.dir, nodeConf), lines) }
func (m member) setInDir(name, content string) {
	writeFile(m.t, filepath.Join(m.dir, name), content)
}

// installJSON returns the output of an installation, and its warnings.
func (m member) installJSON(dryRun bool) (result, warnings string) {
	var stdout, stderr strings.Builder
	out := &console.Console{Out: &stdout, Err: &stderr, JSON: true}
	must(m.t, Install(m.t.Context(), out, m.Machine, m.dir, dryRun))
	return stdout.String(), stderr.String()
}

func TestMemberAcceptsItsOwnFiles(t *testing.T) {
	for _, c := range []struct {
		name    string
		prepare func(member)
		changed []string
		restart bool
		warning string
	}{
		{name: "unchanged", prepare: func(member) {}},
		{name: "running", prepare: func(m member) { openIdentity(m.t, m.Machine, dataDir) }},
		{name: "peers", changed: []string{ctlConf, nodeConf}, prepare: func(m member) {
			for name, content := range readHost(m.t, m.dir, "") {
				if strings.HasSuffix(name, ".conf") {
					m.setInDir(name, strings.ReplaceAll(content, threeHosts[2], "10.0.0.4"))
				}
			}
		}},
		{name: "mode", changed: []string{secretFile}, prepare: func(m member) {
			must(m.t, os.Chmod(m.path("/etc/sentineld/secret"), 0o644))
		}},
		{"new directive", func(m member) { m.editDir("loglevel debug\n") }, []string{nodeConf}, true, ""},
		{"edit on the host", func(m member) { m.editHost("zone east\n") }, []string{nodeConf}, true, ": zone."},
		{"password rotated on the host", func(m member) {
			writeFile(m.t, m.path("/etc/sentineld/access.conf"), "user default on >rotated\n")
		}, []string{accessConf}, true, ": user default."},
		{"missing file", func(m member) {
			must(m.t, os.Remove(m.path("/etc/sentineld/access.conf")))
		}, []string{accessConf}, true, ""},
		{"first step of a rotation", func(m member) { m.editDir(rotationBegun) }, []string{nodeConf}, true, ""},
		{"last step of a rotation", func(m member) {
			m.editHost(rotationSwapped)
			m.setInDir(secretFile, newSecret)
		}, []string{secretFile, nodeConf}, true, "secondary-cluster-secret-file"},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := newMember(t)
			c.prepare(m)
			before := snapshot(t, m.Root)
			planned, _ := m.installJSON(true)
			if !maps.Equal(snapshot(t, m.Root), before) {
				t.Error("the dry run has changed files")
			}
			inode, err := os.Stat(m.path("/etc/sentineld/password"))
			must(t, err)
			out, warnings := m.installJSON(false)
			if now, _ := os.Stat(m.path("/etc/sentineld/password")); !os.SameFile(inode, now) {
				t.Error("an unchanged file was written again")
			}
			var result installed
			must(t, json.Unmarshal([]byte(out), &result))
			var changed []string
			for _, f := range result.Files {
				if f.Changed {
					changed = append(changed, filepath.Base(f.Path))
				}
			}
			if out != planned || !slices.Equal(changed, c.changed) || result.RestartNeeded != c.restart {
				t.Errorf("got %s after the dry run %s; want the changes %q and restart %v",
					out, planned, c.changed, c.restart)
			}
			if (warnings == "") != (c.warning == "") || !strings.Contains(warnings, c.warning) {
				t.Errorf("got the warnings %q; want %q", warnings, c.warning)
			}
			if again, _ := m.installJSON(false); strings.Contains(again, "true") {
				t.Errorf("the repeated installation reports a change: %s", again)
			}
		})
	}
}

func TestMemberRefusesFilesThatDisconnectIt(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(member)
		message string
	}{
		"another cluster":  {func(m member) { m.setInDir(secretFile, newSecret) }, "another secret"},
		"begun rotation":   {func(m member) { m.editHost(rotationBegun) }, "finish the rotation"},
		"swapped secrets":  {func(m member) { m.editHost(rotationSwapped) }, "finish the rotation"},
		"rotated secret":   {func(m member) { m.editHost(rotationDone) }, "another secret"},
		"skipped step":     {func(m member) { m.editHost(rotationBegun); m.editDir(rotationDone) }, "finish the"},
		"host behind NAT":  {func(m member) { m.IPs = nil; m.editDir("announce-ip 10.0.0.2\n") }, "node is 10.0.0.1"},
		"another dir":      {func(m member) { m.editDir("dir /srv/state\n") }, "dir /var/lib/sentineld"},
		"another node ID":  {func(m member) { m.editDir("node-id n2\n") }, "node-id n1"},
		"another name":     {func(m member) { m.editDir("cluster-name other\n") }, "cluster-name sentineld"},
		"TLS switched off": {func(m member) { m.editDir("tls-cluster no\n") }, "from yes to no"},
		"another CA": {func(m member) {
			_, other := newMachine(m.t)
			set := readHost(m.t, other, threeHosts[0])
			for _, name := range []string{caCert, nodeCert, nodeKey} {
				m.setInDir(name, set[name])
			}
		}, "another CA"},
		"renewed certificate": {func(m member) {
			authority, _, err := certs.OpenAuthority(filepath.Dir(m.dir), "sentineld")
			must(m.t, err)
			synctest.Test(m.t, func(t *testing.T) { // The bubble's clock is in the past.
				_, err := authority.Renew(filepath.Join(m.dir, nodeCert))
				must(t, err)
			})
		}, "has been renewed"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMember(t)
			c.prepare(m)
			before := snapshot(t, m.Root)
			checkExit(t, install(t, m.Machine, m.dir), exit.Refused, c.message)
			if !maps.Equal(snapshot(t, m.Root), before) {
				t.Error("the refused installation has changed files")
			}
		})
	}
}

func TestInstallKeepsThePortsOfAFinishedMigration(t *testing.T) {
	machine, _ := newMachine(t)
	cluster, conf := t.TempDir(), writeFile(t, filepath.Join(t.TempDir(), "sentinel.conf"), "sentinel myid a\n")
	mustGenerate(t, Request{Dir: cluster, Hosts: threeHosts, SentinelConf: conf})
	m := member{machine, t, filepath.Join(cluster, threeHosts[0])}
	m.installJSON(false)
	foundCluster(t, machine, dataDir)
	writeFile(t, m.path("/etc/sentineld/ports.conf"), readHost(t, m.dir, "")[nextPortsConf])
	if out, _ := m.installJSON(false); strings.Contains(out, "true") {
		t.Errorf("got %s; want no change", out)
	}
}
