package saferestart

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

const (
	testUnit  = "redis-server@a.service"
	execStart = `/usr/bin/redis-server /etc/redis/redis-%i.conf --supervised systemd --logfile "" $OPTIONS`
)

// fixture is a host with one unit, and a cluster in which the unit's instance is a replica of 10.0.0.2:6379.
type fixture struct {
	t     *testing.T
	dir   string
	group *sentinelv1.Master
	units []string
	// program, state and options are the unit's program, its ActiveState and its variable OPTIONS.
	program, state, options string
	// refusal is the cluster's response, and recorded are the changes that it has stored.
	refusal  error
	recorded []bool
	dryRun   bool
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	own, master := &sentinelv1.Address{Host: "10.0.0.1", Port: 6379}, &sentinelv1.Address{Host: "10.0.0.2", Port: 6379}
	f := &fixture{t: t, dir: t.TempDir(), program: "/usr/bin/redis-server", state: "active", group: &sentinelv1.Master{
		Name: "m", Address: master, Options: &sentinelv1.MasterOptions{ConfigRewrite: new(true)},
		Instances: []*sentinelv1.Instance{{Address: own}, {Address: master}},
	}}
	f.write("redis-server@.service", "[Service]\nExecStart="+execStart+"\n")
	f.write("redis.conf", "# It's a comment.\nbind 10.0.0.1 -::1\nreplicaof 10.0.0.2 6379\n")
	return f
}

func (f *fixture) write(name, content string) {
	f.t.Helper()
	file := filepath.Join(f.dir, name)
	err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(content), 0o600))
	if err != nil {
		f.t.Fatal(err)
	}
}

// dropIn returns the content of the unit's drop-in, or "" if there is none.
func (f *fixture) dropIn() string {
	content, _ := os.ReadFile(filepath.Join(f.dir, testUnit+".d", dropInName))
	return string(content)
}

func (f *fixture) systemctl(_ context.Context, args ...string) (string, error) {
	if args[0] != "show" && args[0] != "daemon-reload" {
		f.t.Errorf("got systemctl %s; want only show and daemon-reload", args[0])
	}
	dropIns, err := filepath.Glob(filepath.Join(f.dir, testUnit+".d", "*.conf"))
	added := ""
	if f.dropIn() != "" {
		added = " " + argument
	}
	return fmt.Sprintf("ExecStart={ path=%s ; argv[]=%[1]s %s/redis.conf $OPTIONS%s ; ignore_errors=no ; pid=0 }\n"+
		"Environment=\"OPTIONS=%s\"\nId=%s\nLoadState=loaded\nActiveState=%s\n"+
		"FragmentPath=%[2]s/redis-server@.service\nDropInPaths=%[7]s\n",
		f.program, f.dir, added, f.options, testUnit, f.state, strings.Join(dropIns, " ")), err
}

func (f *fixture) RecordSafeRestart(
	_ context.Context, q *sentinelv1.RecordSafeRestartRequest, _ ...grpc.CallOption,
) (*sentinelv1.RecordSafeRestartResponse, error) {
	if f.refusal == nil && !q.GetValidateOnly() {
		f.recorded = append(f.recorded, q.GetEnabled())
	}
	return &sentinelv1.RecordSafeRestartResponse{}, f.refusal
}

// run runs a command, and checks its output. It must fail if, and only if, it skips an instance.
func (f *fixture) run(command func(*Command, context.Context) error, want string) {
	f.t.Helper()
	var out strings.Builder
	err := command(&Command{
		Host: Host{
			UnitDir: f.dir, Systemctl: f.systemctl,
			HasAddress: func(_ context.Context, host string) bool { return host == "10.0.0.1" },
		},
		Cluster: f, Masters: map[string]*sentinelv1.Master{"m": f.group}, Units: f.units, DryRun: f.dryRun,
		Console: &console.Console{Out: &out, Err: &out, IsTerminal: func(any) bool { return false }},
	}, f.t.Context())
	if got := out.String(); !strings.Contains(got, want) || (err != nil) != strings.Contains(got, "skipped") {
		f.t.Fatalf("got %q and %v; want %q", got, err, want)
	}
}

func TestEnableAddsOnlyTheArgumentAndAPrivateUmask(t *testing.T) {
	f := newFixture(t)
	f.dryRun = true
	f.run((*Command).Enable, "would be enabled")
	if f.dropIn() != "" || f.recorded != nil {
		t.Fatal("the dry run has made a change")
	}
	f.dryRun = false
	f.run((*Command).Enable, testUnit+" (10.0.0.1:6379): safe restarts are enabled")
	f.run((*Command).Enable, "already enabled")
	if want := fmt.Sprintf(dropInTemplate, execStart, argument, 0o027); f.dropIn() != want {
		t.Errorf("got\n%s\nwant\n%s", f.dropIn(), want)
	}

	const changed = "/usr/bin/redis-server /etc/redis/redis.conf"
	f.write(testUnit+".d/override.conf", "[Service]\nExecStart=\nExecStart="+changed+"\nUMask=077\n")
	f.run((*Command).Enable, "are enabled")
	if want := fmt.Sprintf(dropInTemplate, changed, argument, 0o077); f.dropIn() != want {
		t.Errorf("after an override: got\n%s\nwant\n%s", f.dropIn(), want)
	}

	f.run((*Command).Disable, "are disabled")
	if got := fmt.Sprint(f.recorded); f.dropIn() != "" || got != "[true true true false]" {
		t.Errorf("got the records %s and the drop-in %q; want a removal", got, f.dropIn())
	}
}

func TestEnableSkipsOtherUnits(t *testing.T) {
	named := []string{testUnit}
	for _, c := range []struct {
		what, want string
		alter      func(f *fixture)
	}{
		{"a stopped unit", "name its unit", func(f *fixture) { f.state = "inactive" }},
		{"another port", "name its unit", func(f *fixture) { f.options = "--port 6380" }},
		{"another address", "name its unit", func(f *fixture) { f.write("redis.conf", "bind 10.0.0.9\n") }},
		{"a Sentinel", "is a Sentinel", func(f *fixture) { f.units, f.options = named, "--sentinel" }},
		{"a wrapper", "directly", func(f *fixture) { f.units, f.program = named, "/bin/sh" }},
		{"a Redis Cluster", "Redis Cluster", func(f *fixture) {
			f.units = named
			f.write("redis.conf", "dir "+f.dir+"\ninclude more/*.conf\n")
			f.write("more/a.conf", "Cluster-Enabled yes\n")
		}},
		{"active Sentinels", "still monitoring", func(f *fixture) { f.refusal = errors.New("still monitoring") }},
		{"a later drop-in", "sorts earlier", func(f *fixture) {
			f.write(testUnit+".d/zzz.conf", "[Service]\nUMask=0\n")
		}},
	} {
		t.Run(c.what, func(t *testing.T) {
			f := newFixture(t)
			c.alter(f)
			f.run((*Command).Enable, c.want)
			if f.dropIn() != "" || f.recorded != nil {
				t.Error("the unit was changed")
			}
		})
	}
}

func TestDisableRefusesWhileTheFileMayHaveAnOutdatedRole(t *testing.T) {
	for want, alter := range map[string]func(f *fixture){
		"start it as a master":    func(f *fixture) { f.write("redis.conf", "port 6379\n") },
		"replica of 10.0.0.3:1":   func(f *fixture) { f.write("redis.conf", "slaveof 10.0.0.3 1\n") },
		"it is a master, but":     func(f *fixture) { f.group.Address = f.group.GetInstances()[0].GetAddress() },
		"has config-rewrite no":   func(f *fixture) { f.group.Options.ConfigRewrite = new(false) },
		"is failing over or held": func(f *fixture) { f.group.Failover = &sentinelv1.Failover{} },
		"is kept from resyncing":  func(f *fixture) { f.group.Instances[0].Quarantine = &sentinelv1.Quarantine{} },
		"its role is unknown":     func(f *fixture) { f.group.Instances, f.state = nil, "inactive" },
	} {
		t.Run(want, func(t *testing.T) {
			f := newFixture(t)
			f.run((*Command).Enable, "are enabled")
			alter(f)
			f.run((*Command).Disable, want)
			if f.dropIn() == "" || len(f.recorded) != 1 {
				t.Error("the unit was changed")
			}
		})
	}
}
