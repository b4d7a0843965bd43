//go:build linux

package systemd

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	fixture "github.com/raftsentinel/raftsentinel/test/lab"
)

const ansibleGuide guide = "ansible.md"

// Every secret contains secretMark, which no quoting changes, and characters that need quoting.
const (
	secretMark    = "HUSH"
	adminPassword = `admin ` + secretMark + ` 'a' "b" $c \d`
	redisPassword = `redis$` + secretMark + `\n#ö`
)

// controller is an Ansible control node with the guide's inventory. It reaches the hosts with SSH, as the operator.
type controller struct {
	lab *lab
	dir string
	// vars override the variables of the inventory.
	vars map[string]any
	// inventory is the text of inventory.yml.
	inventory string
}

// newController installs the collection, and gives all hosts new disks with a running Redis group.
func newController(t *testing.T, l *lab) *controller {
	t.Helper()
	c := &controller{lab: l, dir: t.TempDir(), inventory: ansibleGuide.blocks(t, "Create a cluster", 2)[0]}
	c.vars = map[string]any{
		"ansible_user": operator, "ansible_python_interpreter": "/usr/bin/python3",
		"ansible_ssh_private_key_file": c.path("key"),
		"ansible_ssh_common_args": "-F none -o StrictHostKeyChecking=accept-new -o UserKnownHostsFile=" +
			c.path("known_hosts"),
		"sentineld_package":    *deb,
		"vault_cluster_secret": "cluster-" + secretMark + "-$HOME-0123456789abcdef",
		"vault_admin_password": adminPassword, "vault_app_password": "app '" + secretMark,
		"vault_redis_password": redisPassword,
	}
	collection, err := filepath.Abs("../../deploy/ansible")
	must(t, err)
	c.mustRun(t, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "key")
	c.mustRun(t, "ansible-galaxy", "collection", "install", "--offline", collection)
	for _, h := range l.hosts {
		must(t, errors.Join(h.crash(t.Context()), h.resetDisk()))
	}
	c.prepare(t, l.hosts...)
	l.startGroup(t)
	return c
}

// prepare boots blank hosts, and lets the controller log in to them.
func (c *controller) prepare(t *testing.T, hosts ...*host) {
	t.Helper()
	must(t, fixture.Each(hosts, func(h *host) error {
		h.redisPassword = redisPassword
		err := errors.Join(
			c.lab.writeHostsFile(h, c.lab.hosts),
			h.copyIn(c.path("key.pub"), operatorHome+"/.ssh/authorized_keys"),
			h.write("/etc/sudoers.d/"+operator, operator+" ALL=(ALL) NOPASSWD: ALL\n", 0o440),
			exec.CommandContext(t.Context(), "ip", "netns", "exec", h.name, "nft", "flush", "ruleset").Run(),
			h.boot(t.Context()),
		)
		_, runErr := h.run(t.Context(), "sh", "-ec",
			`useradd --shell /bin/bash "$0"; chown -R "$0:" "$1"; systemctl enable --now ssh`, operator, operatorHome)
		return errors.Join(err, runErr)
	}))
}

func (c *controller) path(name string) string { return filepath.Join(c.dir, name) }

// run runs a program on the controller, without the Ansible settings of the user who runs the test.
func (c *controller) run(t *testing.T, args ...string) (string, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	cmd.Dir = c.dir
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + c.dir, "LC_ALL=C.UTF-8", "ANSIBLE_PIPELINING=true",
		// The path of a socket must be short.
		"ANSIBLE_SSH_CONTROL_PATH_DIR=/run/ansible", "ANSIBLE_DISPLAY_SKIPPED_HOSTS=false",
	}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (c *controller) mustRun(t *testing.T, args ...string) {
	t.Helper()
	if out, err := c.run(t, args...); err != nil {
		t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

// playResult is the outcome of a playbook.
type playResult struct {
	output string
	err    error
}

// changedRecap matches the line of the recap for a host that has changed.
var changedRecap = regexp.MustCompile(`(?m)^\S+ +: ok=\d+ +changed=[1-9]`)

func (r playResult) changedHosts() int { return len(changedRecap.FindAllString(r.output, -1)) }

// summary returns the output without the lines about SSH and the arguments of modules.
func (r playResult) summary() string {
	lines := slices.DeleteFunc(strings.Split(r.output, "\n"), func(line string) bool {
		return line == "" || strings.HasPrefix(line, "<")
	})
	return strings.Join(lines[max(0, len(lines)-300):], "\n")
}

// try runs a playbook of the collection with verbose output, which must contain no secret.
func (c *controller) try(t *testing.T, playbook string, flags ...string) playResult {
	t.Helper()
	vars, err := json.Marshal(c.vars)
	must(t, errors.Join(err,
		os.MkdirAll(c.path("group_vars"), 0o700),
		os.WriteFile(c.path("group_vars/sentineld.json"), vars, 0o600),
		os.WriteFile(c.path("inventory.yml"), []byte(c.inventory), 0o600),
	))
	begun := time.Now()
	var r playResult
	r.output, r.err = c.run(t, append([]string{
		"ansible-playbook", "-i", "inventory.yml", "raftsentinel.sentineld." + playbook, "-v", "--diff",
	}, flags...)...)
	c.lab.logf(t, "playbook %s %v: %d hosts changed in %.1f s, error: %v",
		playbook, flags, r.changedHosts(), time.Since(begun).Seconds(), r.err)
	for line := range strings.Lines(r.output) {
		if strings.Contains(line, secretMark) {
			t.Fatalf("the output contains a secret: %s", line)
		}
	}
	return r
}

// apply runs the role, which must succeed and report changes on the given number of hosts.
func (c *controller) apply(t *testing.T, changedHosts int, flags ...string) {
	t.Helper()
	if r := c.try(t, "cluster", flags...); r.err != nil || r.changedHosts() != changedHosts {
		t.Fatalf("got the error %v and %d changed hosts; want no error and %d\n%s",
			r.err, r.changedHosts(), changedHosts, r.summary())
	}
}

// mustRefuse runs the role, which must fail with a message and restart nothing.
func (c *controller) mustRefuse(t *testing.T, message string, flags ...string) {
	t.Helper()
	before := c.lab.processes(t, sentineld)
	if r := c.try(t, "cluster", flags...); r.err == nil || !strings.Contains(r.output, message) {
		t.Fatalf("got the error %v; want a failure with %q\n%s", r.err, message, r.summary())
	}
	c.lab.checkProcesses(t, sentineld, before)
}

// processes returns the ID of a unit's current run on each host.
func (l *lab) processes(t *testing.T, unit string) map[*host]string {
	t.Helper()
	ids := map[*host]string{}
	for _, h := range l.hosts {
		var err error
		ids[h], err = property(t.Context(), h, unit, "InvocationID")
		must(t, err)
	}
	return ids
}

// checkProcesses checks that a unit has not been restarted on the hosts in before.
func (l *lab) checkProcesses(t *testing.T, unit string, before map[*host]string) {
	t.Helper()
	for h, id := range before {
		checkUnit(t, h, unit, "InvocationID="+id)
	}
}
