package ctl

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// TestMasterNoteDescribesItsProblem checks that the problems of a master appear next to its name.
func TestMasterNoteDescribesItsProblem(t *testing.T) {
	auth := []*sentinelv1.Vote{
		{NodeId: "n1", Cause: sentinelv1.Cause_CAUSE_AUTH}, {NodeId: "n3", Cause: sentinelv1.Cause_CAUSE_AUTH},
	}
	for _, c := range []struct {
		status sentinelv1.MasterStatus
		in     *sentinelv1.Instance
		pass   bool
		want   string
	}{
		{status: sentinelv1.MasterStatus_MASTER_STATUS_OK, want: ""},
		{status: sentinelv1.MasterStatus_MASTER_STATUS_UNKNOWN, want: "never reached"},
		{
			status: sentinelv1.MasterStatus_MASTER_STATUS_SDOWN, want: "the queried node considers it down (timeout)",
			in: &sentinelv1.Instance{
				Observation: &sentinelv1.Observation{Down: true, Cause: sentinelv1.Cause_CAUSE_TIMEOUT},
			},
		},
		{
			// before down-after has passed
			status: sentinelv1.MasterStatus_MASTER_STATUS_UNKNOWN,
			want:   "never reached; last error: connection refused",
			in:     &sentinelv1.Instance{Observation: &sentinelv1.Observation{LastError: "connection refused"}},
		},
		{
			status: sentinelv1.MasterStatus_MASTER_STATUS_AUTH_REJECTED,
			want:   "requires a password, but auth-pass is not set (n1, n3)",
			in: &sentinelv1.Instance{
				Votes: auth, Observation: &sentinelv1.Observation{Down: true, AuthRejected: true},
			},
		},
		{
			status: sentinelv1.MasterStatus_MASTER_STATUS_AUTH_REJECTED,
			want:   "TLS handshake failed: connection closed (n1, n3)", pass: true,
			in: &sentinelv1.Instance{
				Votes: auth, Observation: &sentinelv1.Observation{AuthRejected: true, TlsError: "connection closed"},
			},
		},
		{
			// The contacted node can connect.
			status: sentinelv1.MasterStatus_MASTER_STATUS_AUTH_REJECTED,
			want:   "authentication or TLS handshake failed (n1, n3)",
			in:     &sentinelv1.Instance{Votes: auth, Observation: &sentinelv1.Observation{}},
		},
		{
			status: sentinelv1.MasterStatus_MASTER_STATUS_AUTH_REJECTED, pass: true,
			want: "authentication failed: password rejected (the queried node)",
			in:   &sentinelv1.Instance{Observation: &sentinelv1.Observation{Down: true, AuthRejected: true}},
		},
	} {
		if c.in == nil {
			c.in = &sentinelv1.Instance{}
		}
		c.in.Address = addr("h", 1)
		m := &sentinelv1.Master{
			Address: addr("h", 1), Status: c.status, Instances: []*sentinelv1.Instance{c.in},
			Options: &sentinelv1.MasterOptions{AuthPassSet: c.pass},
		}
		if got := render.MasterNote(m, nil, nil); got != c.want {
			t.Errorf("%v: %q, want %q", c.status, got, c.want)
		}
	}
}

func TestHoldReasonIsShownOnce(t *testing.T) {
	const reason = "h:1 and h:2 both report that they are masters"
	m := &sentinelv1.Master{
		Address: addr("h", 1), Status: sentinelv1.MasterStatus_MASTER_STATUS_OK,
		Hold: &sentinelv1.Pause{Reason: reason},
	}
	held := &sentinelv1.FailoverCheck{
		Blockers: []*sentinelv1.Blocker{{Code: "held", Detail: "the master is held: " + reason}},
	}
	for _, problem := range []*sentinelv1.Finding{
		nil,
		{Code: "held", Text: "master m is held: " + reason},
		{Code: "master_down", Text: "master m at h:1 is down; failover is blocked: the master is held: " + reason},
		{Code: "master_silent", Text: "master m at h:1 has sent no valid reply"},
	} {
		for _, check := range []*sentinelv1.FailoverCheck{nil, held} {
			if got := render.MasterNote(m, check, problem); strings.Count(got, reason) != 1 {
				t.Errorf("with the problem %q: got %q; want the reason once", problem.GetCode(), got)
			}
		}
	}
}

// TestUnknownValueIsShownAsAQuestionMark checks that a value that was never read is not shown as
// zero.
func TestUnknownValueIsShownAsAQuestionMark(t *testing.T) {
	var out strings.Builder
	rows := replicasTable([]*sentinelv1.Instance{{
		Address: addr("h", 1), Observation: &sentinelv1.Observation{Connected: true, InfoAgeMs: 5, LagBytes: -1},
	}}, nil)
	if err := rows.Write(&out); err != nil {
		t.Fatal(err)
	}
	if cells := strings.Fields(strings.Split(out.String(), "\n")[1]); cells[4] != "?" || cells[6] != "?" {
		t.Errorf("got %q; want ? in the fifth and seventh columns", cells)
	}
	out.Reset()
	if err := statusTable(&sentinelv1.GetStatusResponse{}).Write(&out); err != nil ||
		!strings.Contains(out.String(), "fsync p50       ?\n") {
		t.Errorf("got %q, %v; want output that contains %q", out.String(), err, "fsync p50       ?\n")
	}
}

// TestValuesOfADownReplicaAreMarkedStale checks that the values of a replica that is down are
// marked as stale.
func TestValuesOfADownReplicaAreMarkedStale(t *testing.T) {
	var out strings.Builder
	rows := replicasTable([]*sentinelv1.Instance{{
		Address: addr("h", 1), State: "sdown", Observation: &sentinelv1.Observation{
			Down: true, InfoAgeMs: 61000, LinkUp: true, Follows: addr("m", 1), OffsetBytes: 700,
			LagBytes: 5, PingMs: 0.25,
		},
	}}, nil)
	if err := rows.Write(&out); err != nil {
		t.Fatal(err)
	}
	got := strings.Join(strings.Fields(strings.Split(out.String(), "\n")[1]), " ")
	if old := render.Age(61*time.Second) + " ago"; got != "h:1 sdown up, "+old+" m:1 ? 700, "+old+" 0 ? -" {
		t.Errorf("got %q; want %q", got, "h:1 sdown up, "+old+" m:1 ? 700, "+old+" 0 ? -")
	}
}

// TestStatusAndEventsAreMarkedLocalWithoutALeader checks that status and events, like other reads,
// are marked as local if there is no leader.
func TestStatusAndEventsAreMarkedLocalWithoutALeader(t *testing.T) {
	fake := sample()
	fake.status.Local, fake.status.AgeMs = true, 61000
	endpoint := fake.serve(t)
	for _, args := range [][]string{{"status"}, {"events"}} {
		r := ctl(t.Context(), t, endpoint, nil, args...)
		if r.status != exit.OK || r.stderr != "sentinelctl: showing the node's local state, which is 61000 ms old\n" {
			t.Errorf("%v: got exit %d, %q; want %d, %q", args, r.status, r.stderr, exit.OK,
				"sentinelctl: showing the node's local state, which is 61000 ms old\n")
		}
		r = ctl(t.Context(), t, endpoint, nil, append(args, "-o", "json")...)
		if !strings.Contains(strings.ReplaceAll(r.stdout, " ", ""), `"local":true`) {
			t.Errorf("%v: got %s; want it to contain %q", args, r.stdout, `"local":true`)
		}
	}
	fake.status.Local = false
	if r := ctl(t.Context(), t, endpoint, nil, "status", "--local", "-o", "json"); !strings.Contains(r.stdout,
		`"local": true`) {
		t.Errorf("--local: got %s; want it to contain %q", r.stdout, `"local": true`)
	}
}

// TestFailoverPrintsItsSteps checks that the steps are printed as they happen.
func TestFailoverPrintsItsSteps(t *testing.T) {
	r := ctl(t.Context(), t, sample().serve(t), nil, "failover", "cache", "--force", "--yes")
	want := "  cache to 10.0.0.1:6379, epoch 3\n  +3.2 ms  promote 10.0.0.1:6379 (took 1.5 ms)\n"
	if r.status != exit.OK || r.stderr != want {
		t.Errorf("exit %d, %q, want %q", r.status, r.stderr, want)
	}
}

// TestFailoverDoesNotWaitForInstancesThatAreDown checks that the command exits once the failover
// waits only for instances that are down.
func TestFailoverDoesNotWaitForInstancesThatAreDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := sample()
		fake.failovers[0].Outcome = 0
		fake.masters[0].Instances[2].Observation = &sentinelv1.Observation{Down: true}
		r := execute(t.Context(), memoryApp(t, fake), "failover", "cache", "--force", "--yes")
		if r.status != exit.OK || !strings.Contains(r.stderr, "will be reconfigured when they return: [fe80::1]:6380") {
			t.Errorf("got exit %d, %q; want exit %d and output that contains %q",
				r.status, r.stderr, exit.OK, "will be reconfigured when they return: [fe80::1]:6380")
		}
	})
}

// TestFailoverToTheCurrentMasterChangesNothing checks that a failover to the current master changes
// nothing and does not prompt.
func TestFailoverToTheCurrentMasterChangesNothing(t *testing.T) {
	fake := sample()
	endpoint := fake.serve(t)
	const same = "10.0.0.1:6379 is already the master of cache; nothing was changed\n"
	if r := ctl(t.Context(), t, endpoint, nil, "failover", "cache", "--to", "10.0.0.1:6379"); r.status != exit.OK ||
		r.stdout != same {
		t.Errorf("got exit %d, %q %q; want %d, %q", r.status, r.stdout, r.stderr, exit.OK, same)
	}
	// If a failover away from that instance is open, the cluster decides.
	fake.masters[0].Failover = &sentinelv1.Failover{To: addr("10.0.0.2", 6379)}
	r := ctl(t.Context(), t, endpoint, nil, "failover", "cache", "--to", "10.0.0.1:6379", "--yes")
	if _, asked := fake.asked[len(fake.asked)-1].(*sentinelv1.FailoverMasterRequest); !asked || r.stdout != same {
		t.Errorf("got exit %d, %q %q; want %q", r.status, r.stdout, r.stderr, same)
	}
}

// TestErrorFromANodeDoesNotListTheEndpoints checks that an error lists the endpoints only if no
// node responded.
func TestErrorFromANodeDoesNotListTheEndpoints(t *testing.T) {
	fake := sample()
	fake.fail = refusal(t, codes.DeadlineExceeded, "a majority of the nodes did not respond in time")
	if r := ctl(t.Context(), t, fake.serve(t), nil, "reset", "*"); strings.Contains(r.stderr, "endpoints:") {
		t.Errorf("got %q; want no list of endpoints, because a node responded", r.stderr)
	}
}

// TestPasswordFileIgnoresBOMAndLineEnding checks that a byte order mark and the line ending are not
// part of a password.
func TestPasswordFileIgnoresBOMAndLineEnding(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pass")
	if err := os.WriteFile(file, []byte("\ufeffsecret1\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := new(console.Console).ReadValue("@" + file); err != nil || got != "secret1" {
		t.Errorf("got %q, %v; want %q", got, err, "secret1")
	}
}

func TestPasswordInputMustBeValidUTF8(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pass")
	if err := os.WriteFile(file, []byte("a\xffb"), 0o600); err != nil {
		t.Fatal(err)
	}
	endpoint := sample().serve(t)
	for _, value := range []string{"@" + file, "-"} {
		r := ctl(t.Context(), t, endpoint, strings.NewReader("\xff"), "set", "cache", "auth-pass="+value)
		if r.status != exit.Usage || !strings.Contains(r.stderr, "does not contain valid UTF-8") {
			t.Errorf("%s: got exit %d, %q; want exit %d and output that contains %q",
				value, r.status, r.stderr, exit.Usage, "does not contain valid UTF-8")
		}
	}
}
