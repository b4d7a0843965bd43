package leaks

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
)

// Master is the name of the master that a setup may define.
const Master = "mymaster"

// Login holds the credentials of a caller. The zero value means no credentials.
type Login struct{ User, Password string }

// Setup is the configuration of a node, as its generator has produced it.
type Setup struct {
	// Files maps the absolute paths on the node's host to their contents. Env holds NAME=VALUE pairs, and
	// Args the arguments of sentineld.
	Files map[string]string
	Env   []string
	Args  []string
	// Admin is the administrator's login, and Application the login that applications are given.
	Admin, Application Login
	// RedisPassword is empty if the setup does not choose the password of Redis.
	RedisPassword string
	// Secrets maps a description to each further secret of the setup.
	Secrets map[string]string
	// Output is what the generator has printed, and OutputDir the directory that it has written, if any.
	Output, OutputDir string
}

// placement matches the directives that tie a node to the hosts and ports of a real deployment.
const placement = `bind|announce.ip|cluster.peers|bootstrap.expect|(grpc.|raft.|http.)?port|dir|proxy`

// hostPaths matches the directories and files that the setups use on a node's host.
const hostPaths = `/etc/sentineld|/var/lib/sentineld|/run/sentineld|/secret|/sentineld-admin|/admin-password`

var (
	placementLine     = regexp.MustCompile(`(?m)^(` + placement + `|(sentinel )?known-replica) .*$`)
	placementVariable = regexp.MustCompile(`(?i)^SENTINELD_CONF_(` + placement + `)=`)
	monitorLine       = regexp.MustCompile(`(?m)(^|=)((?:sentinel )?monitor ` + Master + `) .*$`)
	hostPath          = regexp.MustCompile(`(^|[\s"=])(` + hostPaths + `)`)
)

// localize moves the paths in text below the root, points the master to the test's Redis, and removes the
// directives that [run.startNode] replaces.
func (r *run) localize(text string) string {
	text = placementLine.ReplaceAllString(text, "")
	text = monitorLine.ReplaceAllString(text, fmt.Sprintf("$1$2 %s %d 1", loopback, r.redis.Port()))
	return hostPath.ReplaceAllString(text, "${1}"+r.root+"$2")
}

// writeFile creates a private file below the root, and returns its path.
func (r *run) writeFile(path, content string) string {
	path = filepath.Join(r.root, path)
	r.mkdir(filepath.Dir(path))
	r.must(os.WriteFile(path, []byte(content), 0o600))
	return path
}

// mkdir creates a directory that does not protect its files.
func (r *run) mkdir(path string) {
	r.must(os.MkdirAll(path, 0o755)) //nolint:gosec // The files must be private on their own.
}

func (r *run) port() string {
	port, err := r.lab.Port()
	r.must(err)
	return strconv.Itoa(port)
}

// startRedis starts a master that has a password and a renamed command.
func (r *run) startRedis() {
	var err error
	r.redis, err = r.lab.Redis(launcher.RedisOptions{Config: []string{
		"requirepass " + r.marks[redisPassword], "masterauth " + r.marks[redisPassword],
		"rename-command CONFIG " + r.marks[renamedCommand],
	}})
	r.must(err)
	r.must(r.redis.Start(r.t.Context()))
}

// startNode starts the setup as a cluster of one node on loopback, with the usual umask.
func (r *run) startNode(webhook string) {
	for path, content := range r.Files {
		r.writeFile(path, r.localize(content))
	}
	r.mkdir(r.root + "/var/lib/sentineld")
	r.mkdir(r.root + "/run/sentineld")
	o := launcher.ProgramOptions{Name: "node", Path: r.programs.Node}
	for _, variable := range r.Env {
		if !placementVariable.MatchString(variable) {
			o.Env = append(o.Env, r.localize(variable))
		}
	}
	for _, arg := range r.Args {
		o.Args = append(o.Args, r.localize(arg))
	}
	sentinel, grpc, http := r.port(), r.port(), r.port()
	r.sentinelAddr, r.grpcAddr, r.httpAddr = loopback+":"+sentinel, loopback+":"+grpc, loopback+":"+http
	o.Args = append(o.Args,
		"--bind", loopback, "--announce-ip", loopback, "--cluster-peers", r.grpcAddr, "--bootstrap-expect", "1",
		"--port", sentinel, "--grpc-port", grpc, "--http-port", http, "--raft-port", r.port(),
		"--proxy", Master, r.port(), "--dir", r.root+"/var/lib/sentineld", "--raft-timing", "lan",
		"--logfile", r.logFile(), "--loglevel", "debug", "--webhook", webhook+"/"+r.marks[webhookToken],
		"--webhook-secret-file", r.writeFile("/webhook-secret", r.marks[webhookSecret]))
	var err error
	r.node, err = r.lab.Program(o)
	r.must(err)
	r.must(r.node.Via(withUmask...))
	r.must(r.node.Start(r.t.Context()))
}

func (r *run) logFile() string { return r.root + "/sentineld.log" }

// String names the caller in messages.
func (l Login) String() string {
	if l == (Login{}) {
		return "without credentials"
	}
	return "as the application user " + cmp.Or(l.User, "default")
}
