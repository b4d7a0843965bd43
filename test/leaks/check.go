package leaks

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

const (
	loopback = "127.0.0.1"
	// callLimit is how long a call may take, unless it is a watch.
	callLimit = 30 * time.Second
)

// These are the kinds of secrets that every setup gets.
const (
	redisPassword  = "the Redis password"
	formerPassword = "the former Redis password"
	renamedCommand = "the name of a renamed command"
	userPassword   = "the password of a cluster-wide user"
	webhookToken   = "the path of a webhook URL"
	webhookSecret  = "the webhook secret"
)

// withUmask is a prefix for a command that makes new files world-readable by default.
var withUmask = []string{"sh", "-c", `umask 022 && exec "$@"`, "sh"}

// Programs holds the paths of sentineld and sentinelctl.
type Programs struct{ Node, Ctl string }

// Command returns a command that runs a program with umask 022.
func Command(ctx context.Context, program string, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, withUmask[0], slices.Concat(withUmask[1:], []string{program}, args)...)
}

// run is one check of a setup.
type run struct {
	Setup
	t        *testing.T
	programs Programs
	lab      *lab.Lab
	root     string            // stands for the root directory of the node's host
	marks    map[string]string // the secrets, by description
	redis    *launcher.Redis
	node     *launcher.Process
	admin    lab.API
	watches  sync.WaitGroup

	sentinelAddr, grpcAddr, httpAddr string

	mu   sync.Mutex
	seen map[string][]byte // everything that must not contain a mark, by source
}

// Check fails the test if the setup reveals a secret. See the package comment.
func Check(t *testing.T, programs Programs, setup Setup) {
	t.Helper()
	r := &run{
		Setup: setup, t: t, programs: programs, lab: lab.ForTest(t), marks: marksOf(setup), seen: map[string][]byte{},
	}
	r.root = r.lab.Dir() + "/root"
	webhook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
		body, _ := io.ReadAll(request.Body)
		r.record("the webhook requests", fmt.Appendln(body, request.Header))
	}))
	defer webhook.Close()
	r.startRedis()
	r.startNode(webhook.URL)
	r.admin = r.dialAPI(r.Admin)
	r.monitor()

	watching, stopWatching := context.WithCancel(t.Context())
	defer r.watches.Wait()
	defer stopWatching()
	callers := slices.Compact([]Login{{}, r.Application})
	methods, routes, commands := r.listMethods(), r.listRoutes(), r.listCommands()
	for _, caller := range callers {
		r.watchRPCs(watching, caller, methods)
	}
	r.plant()
	r.ctl("user", "set", "marked", "on", "--new-password-file", r.writeFile("/user-password", r.marks[userPassword]))
	for _, caller := range callers {
		r.callRoutes(watching, caller, routes)
		r.callRPCs(caller, methods)
		r.callCommands(caller, commands)
	}
	r.checkCallsReachedTheMaster()
	r.checkBackupHasTheSecrets()
	r.recordBundle()
	stopWatching()
	r.watches.Wait()
	for _, caller := range callers {
		r.record("SHUTDOWN "+caller.String(), r.send(caller, "shutdown"))
	}
	r.must(r.node.Kill())
	r.recordFiles()
	r.search()
	t.Logf("called %d RPCs, %d Sentinel commands and %d HTTP paths", len(methods), len(commands), len(routes))
}

// marksOf returns all secrets of a run, by description.
func marksOf(s Setup) map[string]string {
	marks := map[string]string{
		redisPassword: cmp.Or(s.RedisPassword, "mark-redis-password"), formerPassword: "mark-former-password",
		renamedCommand: "mark-renamed-command", userPassword: "mark-user-password", webhookToken: "mark-webhook-token",
		webhookSecret:                  "mark-webhook-secret-of-at-least-32-bytes",
		"the administrator's password": s.Admin.Password, "the applications' password": s.Application.Password,
	}
	maps.Copy(marks, s.Secrets)
	maps.DeleteFunc(marks, func(_, mark string) bool { return mark == "" })
	return marks
}

func (r *run) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// tryCtl runs sentinelctl as the administrator, on the node's host.
func (r *run) tryCtl(ctx context.Context, args ...string) error {
	all := append(slices.Clone(args), "--endpoints", r.grpcAddr, "--timeout", callLimit.String())
	if r.Admin.Password != "" {
		all = append(all, "--user", cmp.Or(r.Admin.User, "default"),
			"--password-file", r.writeFile("/ctl-password", r.Admin.Password))
	}
	out, err := Command(ctx, r.programs.Ctl, all...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("sentinelctl %s: %w\n%s", args[0], err, out)
	}
	return nil
}

func (r *run) ctl(args ...string) {
	r.t.Helper()
	r.must(r.tryCtl(r.t.Context(), args...))
}

// findMaster returns an error unless the node monitors the master.
func (r *run) findMaster(ctx context.Context) error {
	_, err := r.admin.Masters.GetMaster(ctx, &sentinelv1.GetMasterRequest{Name: Master})
	return err
}

// monitor waits until the node monitors the master, and adds the master unless the setup has done so.
func (r *run) monitor() {
	lab.Poll.For(r.t, "the master is monitored", func(ctx context.Context) error {
		if !r.node.Running() {
			r.t.Fatalf("the node has exited:\n%s", r.node.Log(4096))
		}
		if r.findMaster(ctx) == nil {
			return nil
		}
		return r.tryCtl(ctx, "monitor", Master, loopback, strconv.Itoa(r.redis.Port()), "1",
			"--set", "auth-pass="+r.marks[redisPassword], "--set", "rename-command=CONFIG "+r.marks[renamedCommand])
	})
}

// plant stores the secrets of the master.
func (r *run) plant() {
	r.ctl("set", Master, "--force", "auth-pass="+r.marks[formerPassword])
	r.ctl("set", Master, "--force", "auth-pass="+r.marks[redisPassword],
		"rename-command=CONFIG "+r.marks[renamedCommand])
}

// restoreMaster adds the master again if a call has removed it, which a node without a password allows.
func (r *run) restoreMaster() {
	if r.findMaster(r.t.Context()) != nil {
		r.monitor()
		r.plant()
	}
}

// checkCallsReachedTheMaster fails the test unless the application has found the master with each protocol.
func (r *run) checkCallsReachedTheMaster() {
	for source, want := range map[string]string{
		"RPC GetMaster":           Master,
		"RPC WatchMasters":        Master,
		"command sentinel|master": strconv.Itoa(r.redis.Port()),
		"HTTP /v1/masters/{name}": strconv.Itoa(r.redis.Port()),
		"HTTP /dashboard/watch":   strconv.Itoa(r.redis.Port()),
	} {
		source += " " + r.Application.String()
		lab.Poll.For(r.t, source+" shows the master", func(context.Context) error {
			r.mu.Lock()
			defer r.mu.Unlock()
			if !bytes.Contains(r.seen[source], []byte(want)) {
				return fmt.Errorf("no %q in %q", want, r.seen[source])
			}
			return nil
		})
	}
}

// checkBackupHasTheSecrets fails the test unless the search finds the stored secrets in an administrator's backup.
func (r *run) checkBackupHasTheSecrets() {
	path := r.root + "/backup"
	r.ctl("backup", path)
	backup, err := os.ReadFile(path)
	r.must(err)
	for _, kind := range []string{redisPassword, formerPassword, renamedCommand} {
		if find(backup, r.marks[kind]) < 0 {
			r.t.Errorf("the administrator's backup does not contain %s, so the test proves nothing about it", kind)
		}
	}
}
