package ctl

import (
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

var update = flag.Bool("update", false, "rewrite the golden files")

func golden(t *testing.T, name, got string) {
	t.Helper()
	current(t, filepath.Join("testdata", name+".golden"), got)
}

// current compares a committed file with freshly generated contents; -update rewrites it.
func current(t *testing.T, path, got string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("%s is outdated; go test ./cmd/sentinelctl/ctl -update writes it. Got:\n%s\nwant:\n%s", path, got,
			want)
	}
}

// TestReadCommandOutputMatchesGoldenFiles pins the output of every read command, as a table and as
// JSON.
func TestReadCommandOutputMatchesGoldenFiles(t *testing.T) {
	at := sample().serve(t)
	for _, c := range []struct {
		name string
		args []string
	}{
		{"masters", []string{"masters"}},
		{"master", []string{"master", "cache"}},
		{"replicas", []string{"replicas", "cache"}},
		{"get-master-addr", []string{"get-master-addr", "queue-with-a-longer-name"}},
		{"ckquorum", []string{"ckquorum", "cache"}},
		{"ckquorum-all", []string{"ckquorum", "--all"}},
		{"explain", []string{"explain", "cache"}},
		{"history", []string{"history", "cache"}},
		{"history-story", []string{"history", "--steps"}},
		{"status", []string{"status"}},
		{"nodes", []string{"nodes"}},
		{"events", []string{"events"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			at := at
			if c.name == "status" {
				at = sampleWithVerdict().serve(t)
			}
			r := ctl(t.Context(), t, at, nil, c.args...)
			if r.status != exit.OK || r.stderr != "" {
				t.Fatalf("got exit %d, stderr %q; want %d, %q", r.status, r.stderr, exit.OK, "")
			}
			for line := range strings.SplitSeq(r.stdout, "\n") {
				if strings.TrimRight(line, " ") != line {
					t.Errorf("trailing space: %q", line)
				}
			}
			golden(t, c.name, r.stdout)
			r = ctl(t.Context(), t, at, nil, append(c.args, "-o", "json")...)
			if r.status != exit.OK {
				t.Fatalf("got exit %d, stderr %q; want %d", r.status, r.stderr, exit.OK)
			}
			for dec := json.NewDecoder(strings.NewReader(r.stdout)); dec.More(); {
				var v map[string]any
				if err := dec.Decode(&v); err != nil {
					t.Fatalf("got %v in\n%s; want no error", err, r.stdout)
				}
			}
			golden(t, c.name+".json", r.stdout)
		})
	}
}

// A switchover has stricter requirements for its candidate than a failover. The table shows any
// difference.
func TestExplainShowsADifferentSwitchoverTarget(t *testing.T) {
	best, next := addr("10.0.0.2", 6379), addr("10.0.0.3", 6379)
	unlinked := &sentinelv1.Candidate{Address: best, Rejection: "link-down", Detail: "its link to the master is down"}
	maintained := &sentinelv1.Candidate{Address: addr("10.0.0.1", 6379), Rejection: "maintenance", Detail: "maintained"}
	for _, c := range []struct {
		name    string
		winner  *sentinelv1.Address
		planned []*sentinelv1.Candidate
		want    string
	}{
		{
			"another target", next,
			[]*sentinelv1.Candidate{{Address: next, Chosen: true}, maintained, unlinked},
			"switchover target  10.0.0.3:6379\nswitchover target  not 10.0.0.2:6379: its link to the master is down\n",
		},
		{
			"no target", nil,
			[]*sentinelv1.Candidate{maintained, unlinked, {Address: next, Rejection: "outranked"}},
			"switchover target  none\nswitchover target  not 10.0.0.2:6379: its link to the master is down\n",
		},
		{
			"the same target", best, []*sentinelv1.Candidate{
				{Address: best, Chosen: true}, {Address: next, Rejection: "outranked"}, maintained,
			}, "",
		},
		{"a node that does not report it", nil, nil, ""},
	} {
		fake := sample()
		fake.explain.Winner, fake.explain.PlannedWinner, fake.explain.PlannedCandidates = best, c.winner, c.planned
		fake.explain.Candidates = []*sentinelv1.Candidate{
			{Address: best, Chosen: true}, {Address: next, Rejection: "outranked"}, maintained,
		}
		r := ctl(t.Context(), t, fake.serve(t), nil, "explain", "cache")
		got := ""
		for line := range strings.Lines(r.stdout) {
			if strings.HasPrefix(line, "switchover target") {
				got += line
			}
		}
		if r.status != exit.OK || got != c.want {
			t.Errorf("%s: exit %d, %q, want %q", c.name, r.status, got, c.want)
		}
	}
}

// TestOutputAndRequestsOfWriteCommands pins the output and the requests of commands that change the
// state.
func TestOutputAndRequestsOfWriteCommands(t *testing.T) {
	for _, c := range []struct {
		args  []string
		done  string
		same  string
		asked string
	}{
		{
			[]string{
				"monitor", "m", "10.0.0.9", "6379", "2", "--set", "down-after-milliseconds=900", "--set",
				"tls=yes", "--force",
			},
			"monitoring m at 10.0.0.9:6379; it is considered down after 900 ms without a response (down-after-milliseconds)\n", "m is already monitored at 10.0.0.9:6379; nothing was changed\n",
			`{"name":"m","address":{"host":"10.0.0.9","port":6379},"options":{"quorum":2,"down_after_ms":900,"failover_timeout_ms":null,` +
				`"parallel_syncs":null,"auth_user":null,"auth_pass":null,"auth_pass_set":false,"notification_script":null,` +
				`"client_reconfig_script":null,"master_reboot_down_after_ms":null,"rename_command":{},"tls":"TLS_MODE_YES","failover_cooldown_ms":null,"restart_guard":null,"crash_after_ms":null,"fence":null,"keep_lost_writes":null,"default_keep_lost_writes":null,"max_failover_loss_ms":null,"quarantine":null,"sync_replication":null,"announce_proxy":null,"home_zone":null,"failback_after_ms":null,"cross_zone_failover":null,"replicate_users":null,"config_rewrite":null},` +
				`"validate_only":false,"force":true,"expected_revision":0,"paused_reason":"","epoch":0,"replicas":[],"paused_until":null,"add_replicas":false}`,
		},
		{
			[]string{
				"set", "cache", "auth-pass=", "quorum=1", "rename-command=KEYS NOKEYS", "rename-command=bgsave bgsave",
			},
			"updated the options of cache\n  quorum: 1 (was 2)\n  rename-command: config CFG, keys NOKEYS (was bgsave BG, config CFG)\n",
			"cache already has these options; nothing was changed\n",
			`{"name":"cache","options":{"quorum":1,"down_after_ms":null,"failover_timeout_ms":null,"parallel_syncs":null,` +
				`"auth_user":null,"auth_pass":"","auth_pass_set":false,"notification_script":null,"client_reconfig_script":null,` +
				`"master_reboot_down_after_ms":null,"rename_command":{"config":"CFG","keys":"NOKEYS"},"tls":null,"failover_cooldown_ms":null,"restart_guard":null,"crash_after_ms":null,"fence":null,"keep_lost_writes":null,"default_keep_lost_writes":null,"max_failover_loss_ms":null,"quarantine":null,"sync_replication":null,"announce_proxy":null,"home_zone":null,"failback_after_ms":null,"cross_zone_failover":null,"replicate_users":null,"config_rewrite":null},` +
				`"update_mask":{"paths":["auth_pass","quorum","rename_command"]},"expected_revision":40,"validate_only":false,"force":false,"overwrite_users":false}`,
		},
		{
			[]string{"remove", "cache", "--yes", "--if-exists"},
			"cache is no longer monitored\n", "cache is not monitored; nothing was changed\n",
			`{"name":"cache","allow_missing":true,"expected_revision":0,"validate_only":false}`,
		},
		{
			[]string{"reset", "*"},
			"reset 2 masters: a, b\n", "no master name matches \"*\"; nothing was changed\n",
			`{"pattern":"*","validate_only":false,"expected_revision":0}`,
		},
		{
			[]string{"forget", "[fe80::1]:6380"},
			"removed replica [fe80::1]:6380\n", "[fe80::1]:6380 is not a known replica; nothing was changed\n",
			`{"name":"","address":{"host":"fe80::1","port":6380},"expected_revision":0,"validate_only":false}`,
		},
		{
			[]string{"pause", "cache", "--for", "90s", "--reason", "update"},
			"cache is paused until resumed\n", "cache is already paused; nothing was changed\n",
			`{"name":"cache","reason":"update","duration_ms":90000,"expected_revision":0,"validate_only":false,"restore_instance":null}`,
		},
		{
			[]string{"resume", "cache", "--adopt", "10.0.0.2:6379"},
			"cache was resumed; its master is 10.0.0.1:6379\n", "cache is not paused; nothing was changed\n",
			`{"name":"cache","adopt":{"host":"10.0.0.2","port":6379},"enforce":false,"expected_revision":0,"validate_only":false,"force":false,"incomplete":false,"finish_restore":""}`,
		},
		{
			[]string{"proxy", "add", "cache", "[::1]:6380", "Replicas"},
			"port [::1]:6380 on every node routes to cache (replicas)\n",
			"port [::1]:6380 already has this proxy; nothing was changed\n",
			`{"proxy":{"name":"cache","host":"::1","port":6380,"to":"replicas","from_file":false,"error":"","connections":0,"sync_version":0,"sync_error":""},"validate_only":false}`,
		},
		{
			[]string{"proxy", "remove", "6380"},
			"proxy at port 6380 removed\n", "there is no proxy at port 6380; nothing was changed\n",
			`{"host":"","port":6380,"validate_only":false}`,
		},
		{
			[]string{"node", "remove", "n3", "--yes"},
			"removed node n3\n", "node n3 does not exist; nothing was changed\n",
			`{"node":"n3","validate_only":false,"allow_missing":false,"force":false}`,
		},
		{
			[]string{"node", "remove", "--force", "--if-exists", "--yes", "n3"},
			"removed node n3\n", "node n3 does not exist; nothing was changed\n",
			`{"node":"n3","validate_only":false,"allow_missing":true,"force":true}`,
		},
		{
			[]string{"node", "drain", "n1", "--reason", "slow disk"},
			"node n1 is drained; n2 is the leader\n", "node n1 is already drained; nothing was changed\n",
			`{"node":"n1","reason":"slow disk","validate_only":false}`,
		},
		{
			[]string{"node", "drain", "n2"},
			"node n2 is drained; it remains the leader until another voter takes over\n",
			"node n2 is already drained; nothing was changed\n",
			`{"node":"n2","reason":"","validate_only":false}`,
		},
		{
			[]string{"node", "undrain", "n1"},
			"node n1 can become the leader again\n", "node n1 is not drained; nothing was changed\n",
			`{"node":"n1","validate_only":false}`,
		},
		{
			[]string{"node", "transfer-leadership", "n2"},
			"n2 is the leader\n",
			"n2 is already the leader; nothing was changed\n", `{"node":"n2"}`,
		},
	} {
		t.Run(strings.Join(c.args[:2], " "), func(t *testing.T) {
			fake := sample()
			endpoint := fake.serve(t)
			for _, changed := range []bool{true, false} {
				fake.changed = changed
				want := map[bool]string{true: c.done, false: c.same}[changed]
				r := ctl(t.Context(), t, endpoint, nil, c.args...)
				if r.status != exit.OK || r.stdout != want {
					t.Errorf("changed %t: exit %d, %q, stderr %q; want %q", changed, r.status, r.stdout, r.stderr, want)
				}
				r = ctl(t.Context(), t, endpoint, nil, append(c.args, "-o", "json")...)
				if !strings.Contains(r.stdout, `"changed": `+map[bool]string{true: "true", false: "false"}[changed]) {
					t.Errorf("changed %t: JSON %s; want it to contain %q", changed, r.stdout,
						`"changed": `+map[bool]string{true: "true", false: "false"}[changed])
				}
			}
			if got := string(sentinelv1.JSON(fake.asked[len(fake.asked)-1])); got != c.asked {
				t.Errorf("asked\n%s\nwant\n%s", got, c.asked)
			}
		})
	}
}

func TestPauseOfAllMasters(t *testing.T) {
	fake := sample()
	r := ctl(t.Context(), t, fake.serve(t), nil, "pause", "--all")
	want := "cache is paused until resumed\nqueue-with-a-longer-name is paused until resumed\n"
	if r.status != exit.OK || r.stdout != want {
		t.Errorf("got exit %d, %q, stderr %q; want %d, %q", r.status, r.stdout, r.stderr, exit.OK, want)
	}
}

func TestFailoverWaitsAndPrintsTheSteps(t *testing.T) {
	fake := sample()
	endpoint := fake.serve(t)
	r := ctl(t.Context(), t, endpoint, nil, "failover", "cache", "--to", "10.0.0.2:6379", "--force", "--yes")
	if r.status != exit.OK || !strings.Contains(r.stdout, "at least 4200 B") || !strings.Contains(r.stdout, "11 ms") {
		t.Errorf("got exit %d, %s, stderr %q; want exit %d and output that contains %q and %q",
			r.status, r.stdout, r.stderr, exit.OK, "at least 4200 B", "11 ms")
	}
	fake.failovers[0].Outcome, fake.failovers[0].Switched = sentinelv1.FailoverOutcome_FAILOVER_OUTCOME_ABORTED, false
	if r = ctl(t.Context(), t, endpoint, nil, "failover", "cache", "--yes"); r.status != exit.Failed {
		t.Errorf("aborted: got exit %d; want %d", r.status, exit.Failed)
	}
}

func TestEventsSinceAndFollowOmitEarlierEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := execute(t.Context(), memoryApp(t, sample()), "events", "--since", "2026-11-22T12:00:01.005Z")
		if strings.Count(r.stdout, "\n") != 1 || !strings.Contains(r.stdout, "+switch-master") {
			t.Errorf("got %q %q; want it to contain %q", r.stdout, r.stderr, "+switch-master")
		}
		r = execute(interruptAfter(t, 200*time.Millisecond), memoryApp(t, sample()), "events", "-f")
		if r.status != exit.Interrupted || r.stdout != "" {
			t.Errorf("-f: got exit %d, %q; want %d, %q", r.status, r.stdout, exit.Interrupted, "")
		}
	})
}
