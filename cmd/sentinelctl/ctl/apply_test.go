package ctl

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

func fileOf(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "sentinel.conf")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

const appliedFile = `port 26379
dir /tmp
sentinel announce-hostnames yes
sentinel monitor cache 10.0.0.1 6380 3
sentinel down-after-milliseconds cache 5000
sentinel auth-pass cache sesame
sentinel rename-command cache CONFIG GUESSME
sentinel monitor fresh 10.0.0.2 6379 2
sentinel auth-pass fresh "open sesame"
sentinel failover-timeout fresh 60000
sentinel monitor same 10.0.0.3 6379 2
sentinel known-replica same 10.0.0.3 6380
`

// applyTo returns a cluster that differs from appliedFile in several ways.
func applyTo() *statefulNode {
	cache := monitoredAt("cache", "10.0.0.1", 2)
	cache.Options.RenameCommand = map[string]string{"role": "ROLLE"}
	cache.Options.AuthPassSet = true
	k := newStatefulNode(cache, monitoredAt("old", "10.0.0.9", 2), monitoredAt("same", "10.0.0.3", 2))
	k.passwords["cache"] = "former"
	return k
}

// TestApplyMakesTheChangesOfItsDryRunOnce checks that a dry run prints the changes, that apply
// makes them, and that a repeat changes nothing.
func TestApplyMakesTheChangesOfItsDryRunOnce(t *testing.T) {
	k := applyTo()
	endpoint, file := serveNode(t, k),
		fileOf(t, appliedFile+"sentinel failover-brake 70\nremove-dead-nodes-after 600\n")
	r := ctl(t.Context(), t, endpoint, nil, "apply", file, "--dry-run", "--prune")
	if r.status != exit.CheckFailed || k.changesAsked() != 0 {
		t.Fatalf("dry run: got exit %d, %s, %d changes; want %d, %d", r.status, r.stderr, k.changesAsked(),
			exit.CheckFailed, 0)
	}
	golden(t, "apply-dry-run", r.stdout)
	r = ctl(t.Context(), t, endpoint, nil, "apply", file, "--dry-run", "--prune", "-o", "json")
	golden(t, "apply-dry-run.json", r.stdout)
	if strings.Contains(r.stdout+r.stderr, "sesame") {
		t.Error("the output contains a password")
	}

	if r = ctl(t.Context(), t, endpoint, nil, "apply", file, "--prune"); r.status != exit.Usage ||
		!strings.Contains(r.stderr, "monitoring old on every node") {
		t.Errorf("prune without --yes: got exit %d, %s; want exit %d and output that contains %q",
			r.status, r.stderr, exit.Usage, "monitoring old on every node")
	}
	r = ctl(t.Context(), t, endpoint, nil, "apply", file, "--prune", "--yes")
	if r.status != exit.OK || r.stderr != "" {
		t.Fatalf("apply: got exit %d, %s%s; want %d, %s", r.status, r.stdout, r.stderr, exit.OK, "")
	}
	golden(t, "apply", r.stdout)
	cache, _ := k.find("cache")
	fresh, _ := k.find("fresh")
	if o := cache.GetOptions(); o.GetQuorum() != 3 || o.GetDownAfterMs() != 5000 ||
		o.GetFailoverTimeoutMs() != 180000 ||
		o.GetRenameCommand()["role"] != "ROLLE" || o.GetRenameCommand()["config"] != "GUESSME" ||
		k.passwords["cache"] != "sesame" {
		t.Errorf("cache %v; want the options and renamed commands of the file", cache)
	}
	if fresh.GetPause() != nil || k.passwords["fresh"] != "open sesame" ||
		fresh.GetOptions().GetFailoverTimeoutMs() != 60000 {
		t.Errorf("fresh %v; want it not paused, with the password and the failover timeout of the file", fresh)
	}
	if _, err := k.find("old"); err == nil || !k.settings.GetAnnounceHostnames() || k.settings.GetResolveHostnames() ||
		k.settings.GetFailoverBrakePercent() != 70 ||
		k.settings.GetRemoveDeadNodesAfterMs() != 600_000 {
		t.Errorf("got settings %v; want those of the file, and the master old removed", k.settings)
	}
	before := k.changesAsked()
	for _, args := range [][]string{{"--prune"}, {"--dry-run", "--prune"}, {"-o", "json"}} {
		r = ctl(t.Context(), t, endpoint, nil, append([]string{"apply", file}, args...)...)
		if r.status != exit.OK || k.changesAsked() != before {
			t.Errorf("%v again: got exit %d, %s%s, %d changes; want %d", args, r.status, r.stdout, r.stderr,
				k.changesAsked()-before, exit.OK)
		}
	}
	if !strings.Contains(r.stdout, `"changed": false`) {
		t.Errorf("JSON %s; want it to contain %q", r.stdout, `"changed": false`)
	}
}

// TestApplyReportsPartialFailureAndRemovesNothing checks that failed changes are named, that they
// prevent removals, and that the exit code reports a partial change.
func TestApplyReportsPartialFailureAndRemovesNothing(t *testing.T) {
	rejected := refusalFor(t, codes.FailedPrecondition, "AUTH_REJECTED", "authentication failed on 10.0.0.1:6379", nil)
	for _, c := range []struct {
		name   string
		refuse map[string]error
		args   []string
		status int
		says   []string // Expected in stdout or stderr.
	}{
		{
			"one of several",
			map[string]error{"cache": rejected},
			[]string{"--prune", "--yes"},
			exit.Failed,
			[]string{
				"failed", "authentication failed on 10.0.0.1:6379", "created",
				"failed: cache, old; everything else is up to date", "masters are not removed if another change fails",
			},
		},
		{
			"all that differ",
			map[string]error{"cache": rejected, "fresh": rejected},
			nil, exit.Refused,
			[]string{"failed: cache, fresh; nothing was changed", "were not changed (use --prune to remove them): old"},
		},
		{
			"in a dry run",
			map[string]error{"cache": rejected},
			[]string{"--dry-run"},
			exit.CheckFailed,
			[]string{"would fail", "authentication failed", "; nothing was changed"},
		},
		{
			"no leader",
			map[string]error{"cache": refusalFor(t, codes.Unavailable, "NO_LEADER", "no leader", nil)},
			[]string{"--prune", "--yes"},
			exit.Unreachable,
			[]string{"skipped: "},
		},
		{
			"removal",
			map[string]error{"old": rejected},
			[]string{"--prune", "--yes"},
			exit.Failed,
			[]string{"failed: old; everything else is up to date"},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			k := applyTo()
			k.refuse = c.refuse
			file := fileOf(t, strings.Replace(appliedFile, "sentinel announce-hostnames yes\n", "", 1))
			r := ctl(t.Context(), t, serveNode(t, k), nil, append([]string{"apply", file}, c.args...)...)
			if r.status != c.status {
				t.Errorf("exit %d, want %d", r.status, c.status)
			}
			for _, w := range c.says {
				if !strings.Contains(r.stdout+r.stderr, w) {
					t.Errorf("got %s%s; want it to contain %q", r.stdout, r.stderr, w)
				}
			}
			if _, err := k.find("old"); err != nil {
				t.Error("a master was removed though something else failed")
			}
		})
	}
}

// TestApplyRenamesAMasterOnlyWithPrune checks that a master can be renamed if its old name is
// pruned, which frees the address.
func TestApplyRenamesAMasterOnlyWithPrune(t *testing.T) {
	k := newStatefulNode(monitoredAt("old", "10.0.0.9", 2))
	endpoint, file := serveNode(t, k), fileOf(t, "sentinel monitor fresh 10.0.0.9 6379 2\n")
	if r := ctl(t.Context(), t, endpoint, nil, "apply", file); r.status != exit.Refused ||
		!strings.Contains(r.stdout, "belongs to master old") {
		t.Errorf("without --prune: got exit %d, %s; want exit %d and output that contains %q",
			r.status, r.stdout, exit.Refused, "belongs to master old")
	}
	if r := ctl(t.Context(), t, endpoint, nil, "apply", file, "--prune", "--dry-run"); r.status != exit.CheckFailed ||
		!strings.Contains(r.stderr, "removed first") {
		t.Errorf("dry run: got exit %d, %s%s; want exit %d and output that contains %q",
			r.status, r.stdout, r.stderr, exit.CheckFailed, "removed first")
	}
	r := ctl(t.Context(), t, endpoint, nil, "apply", file, "--prune", "--yes")
	if _, err := k.find("fresh"); err != nil || r.status != exit.OK {
		t.Errorf("got exit %d, %s%s; want %d", r.status, r.stdout, r.stderr, exit.OK)
	}
}

// TestApplyNeverChangesTheAddressOfAMaster checks that an address outside the master's instances is
// reported and not applied.
func TestApplyNeverChangesTheAddressOfAMaster(t *testing.T) {
	k := newStatefulNode(monitoredAt("cache", "10.0.0.1", 2))
	endpoint, file := serveNode(t, k), fileOf(t, "sentinel monitor cache 10.0.0.7 6379 3\n")
	for _, dry := range []bool{true, false} {
		args := []string{"apply", file}
		if dry {
			args = append(args, "--dry-run")
		}
		r := ctl(t.Context(), t, endpoint, nil, args...)
		if r.status != exit.CheckFailed || !strings.Contains(r.stderr, "the address in the file, 10.0.0.7:6379") ||
			!strings.Contains(r.stderr, "never changes the address of a master") {
			t.Errorf(
				"dry run %t: got exit %d, %s%s; want exit %d and output that contains %q and %q",
				dry,
				r.status,
				r.stdout,
				r.stderr,
				exit.CheckFailed,
				"the address in the file, 10.0.0.7:6379",
				"never changes the address of a master",
			)
		}
	}
	if m, _ := k.find("cache"); m.GetOptions().GetQuorum() != 3 || m.GetAddress().GetHost() != "10.0.0.1" {
		t.Errorf("got %v; want quorum 3 and the address 10.0.0.1", m)
	}
}

func TestApplyValidatesTheFileBeforeConnecting(t *testing.T) {
	file := fileOf(t, "sentinel monitor m 10.0.0.1 6379 0\nsentinel auth-pass n sesame\n")
	r := ctl(t.Context(), t, "127.0.0.1:1", nil, "apply", file)
	if r.status != exit.Usage || strings.Count(r.stderr, file) != 2 || strings.Contains(r.stderr, "sesame") {
		t.Errorf("got exit %d, %s; want %d", r.status, r.stderr, exit.Usage)
	}
	k := newStatefulNode()
	endpoint := serveNode(t, k)
	r = ctl(t.Context(), t, endpoint, strings.NewReader("sentinel monitor m 10.0.0.1 6379 1\n"), "apply", "-")
	if r.status != exit.OK || !strings.Contains(r.stdout, "created") {
		t.Errorf("from stdin: got exit %d, %s%s; want exit %d and output that contains %q",
			r.status, r.stdout, r.stderr, exit.OK, "created")
	}
	k.fail = refusal(t, codes.Unavailable, "no leader")
	if r = ctl(t.Context(), t, endpoint, nil, "apply",
		fileOf(t, "sentinel monitor n 10.0.0.2 6379 1\n")); r.status != exit.Unreachable {
		t.Errorf("without a leader: got exit %d, %s%s; want %d", r.status, r.stdout, r.stderr, exit.Unreachable)
	}
}

// TestResumeOneOrAllMasters checks resuming one master and all paused masters. A failure for one
// master must not stop the others.
func TestResumeOneOrAllMasters(t *testing.T) {
	active := refusalFor(t, codes.FailedPrecondition, "SENTINELS_ACTIVE",
		"Redis Sentinels are still monitoring b: 10.0.0.8", nil)
	paused := func() *statefulNode {
		k := newStatefulNode(monitoredAt("a", "10.0.0.1", 2), monitoredAt("b", "10.0.0.2", 2),
			monitoredAt("c", "10.0.0.3", 2))
		for _, m := range k.masters[:2] {
			m.Pause = &sentinelv1.Pause{Reason: "imported"}
		}
		return k
	}
	for _, c := range []struct {
		args   []string
		refuse bool
		status int
		out    string
		err    string
	}{
		{
			[]string{"--all"},
			false, exit.OK,
			"a was resumed; its master is 10.0.0.1:6379\nb was resumed; its master is 10.0.0.2:6379\n", "",
		},
		{
			[]string{"--all"},
			true, exit.Failed, "a was resumed; its master is 10.0.0.1:6379\n",
			"could not resume b; all other masters were resumed",
		},
		{[]string{"b"}, true, exit.Refused, "", "Redis Sentinels are still monitoring b: 10.0.0.8"},
		{[]string{"b", "--force"}, true, exit.OK, "b was resumed; its master is 10.0.0.2:6379\n", ""},
		{[]string{"c"}, false, exit.OK, "c is not paused; nothing was changed\n", ""},
		{[]string{"b", "--all"}, false, exit.Usage, "", "specify either a master name or --all"},
		{
			[]string{"--all", "--adopt", "10.0.0.1:6379"},
			false, exit.Usage, "",
			"cannot be combined with --enforce or --all",
		},
		{[]string{"--all", "--enforce"}, false, exit.Usage, "", "every instance of a, b replicate from"},
	} {
		k := paused()
		if c.refuse {
			k.refuse["b"] = active
		}
		r := ctl(t.Context(), t, serveNode(t, k), nil, append([]string{"resume"}, c.args...)...)
		if r.status != c.status || r.stdout != c.out || !strings.Contains(r.stderr, c.err) {
			t.Errorf("%v: got exit %d, %q, %q; want exit %d, stdout %q, and stderr that contains %q",
				c.args, r.status, r.stdout, r.stderr, c.status, c.out, c.err)
		}
	}
}

// TestTimedPauseAllSkipsIndefinitelyPausedMasters checks that --all skips and names a master that
// is paused indefinitely. Naming only that master is refused.
func TestTimedPauseAllSkipsIndefinitelyPausedMasters(t *testing.T) {
	endless := refusalFor(t, codes.FailedPrecondition, "MASTER_PAUSED", "master a is paused indefinitely", nil)
	other := refusalFor(t, codes.NotFound, "MASTER_NOT_FOUND", "no master named a", nil)
	for _, c := range []struct {
		arg    string
		refuse error
		status int
		out    string
		err    string
	}{
		{"--all", endless, exit.OK, "b is paused until resumed\n", "skipped: master a is paused indefinitely"},
		{"--all", other, exit.Refused, "", "no master named a"},
		{"a", endless, exit.Refused, "", "master a is paused indefinitely"},
	} {
		k := newStatefulNode(monitoredAt("a", "10.0.0.1", 2), monitoredAt("b", "10.0.0.2", 2))
		k.refuse["a"] = c.refuse
		r := ctl(t.Context(), t, serveNode(t, k), nil, "pause", c.arg, "--for", "30m")
		if r.status != c.status || r.stdout != c.out || !strings.Contains(r.stderr, c.err) {
			t.Errorf("%v: got exit %d, %q, %q; want exit %d, stdout %q, and stderr that contains %q",
				c.arg, r.status, r.stdout, r.stderr, c.status, c.out, c.err)
		}
	}
}

// TestFailedRenameRestoresTheOldMaster checks that a failed rename never leaves Redis unmonitored,
// and that the old master is restored unchanged.
func TestFailedRenameRestoresTheOldMaster(t *testing.T) {
	rejected := refusalFor(t, codes.FailedPrecondition, "AUTH_REJECTED", "authentication failed on 10.0.0.9:6379", nil)
	taken := refusalFor(t, codes.AlreadyExists, "ADDRESS_TAKEN", "address belongs to master old", nil)
	unknown := refusalFor(t, codes.DeadlineExceeded, "UNKNOWN_OUTCOME", "the outcome is unknown", nil)
	end := timestamppb.New(time.Now().Add(time.Hour).Truncate(time.Millisecond))
	errors := func(name string, err error) map[string]error { return map[string]error{name: err} }
	for _, c := range []struct {
		name    string
		alter   func(k *statefulNode)
		file    string
		removes bool // The master is removed and added back.
		forced  bool
		instead string // The master that monitors the address in the end, if not the old one.
		status  int
		says    string
	}{
		{"authentication fails", func(k *statefulNode) {
			k.validationErr = rejected
		}, "10.0.0.9", false, false, "", exit.Refused, "old, so old was not removed: authentication failed"},
		{"the creation fails", func(k *statefulNode) {
			k.refuse["fresh"] = taken
		}, "10.0.0.9", true, false, "", exit.Failed, "removed, then added back because fresh could not"},
		{"an unrelated creation fails", func(k *statefulNode) {
			k.refuse["fresh"] = taken
		}, "10.0.0.8", false, false, "", exit.Refused, "masters are not removed if another change fails"},
		{
			"the old master can be added back only by force", func(k *statefulNode) {
				k.dropped, k.unforcedErr = errors("fresh", taken), errors("old", rejected)
			},
			"10.0.0.9", true, true, "", exit.Failed, "removed, then added back",
		},
		{"the response to the creation was lost", func(k *statefulNode) {
			k.lost = errors("fresh", unknown)
		}, "10.0.0.9", true, false, "fresh", exit.OK, "created"},
		{"the creation timed out and was not applied", func(k *statefulNode) {
			k.dropped = errors("fresh", unknown)
		}, "10.0.0.9", true, false, "", exit.Unknown, "removed, then added back because fresh could not"},
		{
			"the response to the removal was lost", func(k *statefulNode) {
				k.lost, k.dropped = errors("old", unknown), errors("fresh", rejected)
			},
			"10.0.0.9", true, false, "", exit.Unknown, "may not have been added back",
		},
		{
			"the stream of the removal was reset", func(k *statefulNode) {
				k.lost, k.dropped = errors("old", context.Canceled), errors("fresh", context.Canceled)
			},
			"10.0.0.9", true, false, "", exit.Unknown, "added back",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			old := monitoredAt("old", "10.0.0.9", 2)
			old.Options.DownAfterMs, old.Pause = new(int64(1234)), &sentinelv1.Pause{Reason: "kept", Until: end}
			k := newStatefulNode(old)
			c.alter(k)
			if status.Code(k.dropped["fresh"]) == codes.DeadlineExceeded {
				tier.Extended(t) // The command waits 30 s for a leader.
			}
			r := ctl(t.Context(), t, serveNode(t, k), nil, "apply",
				fileOf(t, "sentinel monitor fresh "+c.file+" 6379 2\n"), "--prune", "--yes")
			m, err := k.find(cmp.Or(c.instead, "old"))
			if err != nil || c.instead == "" &&
				(m.GetOptions().GetDownAfterMs() != 1234 || !proto.Equal(m.GetPause(), old.GetPause())) {
				t.Fatalf("got master %v, %v; %s; want it monitored with its options and pause", m, err, r.stdout)
			}
			removed, forced := false, false
			for _, q := range k.asked {
				switch q := q.(type) {
				case *sentinelv1.RemoveMasterRequest:
					removed = true
				case *sentinelv1.MonitorMasterRequest:
					forced = forced || q.GetForce()
				}
			}
			if r.status != c.status || removed != c.removes || forced != c.forced ||
				!strings.Contains(r.stdout, c.says) {
				t.Errorf(
					"got exit %d, removed %t, forced %t, %s%s; want exit %d, removed %t, forced %t, and output that contains %q",
					r.status,
					removed,
					forced,
					r.stdout,
					r.stderr,
					c.status,
					c.removes,
					c.forced,
					c.says,
				)
			}
		})
	}
}
