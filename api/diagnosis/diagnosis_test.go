package diagnosis

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/doctor"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

// codesOf lists the subjects and codes of the findings.
func codesOf(d *sentinelv1.DiagnoseResponse) string {
	var out []string
	for _, f := range d.GetFindings() {
		out = append(out, f.GetSubject()+" "+f.GetCode())
	}
	return strings.Join(out, ", ")
}

func TestDiagnoseReturnsNodeAndMasterFindingsWithSummary(t *testing.T) {
	h := newHarness(t, nil)
	d, _, err := h.diagnose(t.Context(), t, &sentinelv1.DiagnoseRequest{})
	if err != nil {
		t.Fatal(err)
	}
	const want = "node b misses_instance, node c node_silent, master m command_denied"
	if got := codesOf(d); got != want {
		t.Errorf("got findings %s, want %s", got, want)
	}
	s := d.GetSummary()
	if s.GetProblems() != 3 || s.GetWarnings() != 0 || s.GetPassed() == 0 || s.GetNodesAnswered() != 2 ||
		s.GetNodes() != 3 ||
		s.GetInstances() != 2 || s.GetInstancesVisited() != 2 {
		t.Errorf("got summary %v, want 3 problems, no warning, some checks passed, 2 of 3 nodes and 2 of 2 instances",
			s)
	}
	if d.GetLocal() || d.GetNodeId() != "a" || d.GetClusterId() != "c1" {
		t.Errorf("got local %v, node %s, cluster %s; want false, a, c1", d.GetLocal(), d.GetNodeId(), d.GetClusterId())
	}
	f := d.GetFindings()[1]
	if f.GetNodeId() != "c" ||
		!strings.Contains(f.GetWhat(), "no connection to c-1; no node can reach any of its ports") ||
		f.GetWhy() == "" ||
		f.GetAdvice() == "" {
		t.Errorf("got %v, want what, why and advice about the ports of node c", f)
	}
	if f = d.GetFindings()[2]; f.GetMaster() != "m" || f.GetInstance().GetHost() != "10.0.0.2" ||
		f.GetSeverity() != sentinelv1.Severity_SEVERITY_PROBLEM {
		t.Errorf("got %v, want a problem of 10.0.0.2, a replica of m", f)
	}

	all, _, err := h.diagnose(t.Context(), t, &sentinelv1.DiagnoseRequest{IncludePassed: true})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := len(all.GetFindings()), int(s.GetPassed())+3; got != want {
		t.Errorf("got %d findings with the passed checks, want %d", got, want)
	}
}

// A different node at a former member's address is not mistaken for that member.
func TestDiagnoseNodeAtAFormerAddress(t *testing.T) {
	h := newHarness(t, nil)
	h.node.Set(func(b *fakenode.Behavior) { b.Peers["c-1"] = b.Peers["b-1"] })
	d, _, err := h.diagnose(t.Context(), t, &sentinelv1.DiagnoseRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if f := d.GetFindings()[1]; f.GetNodeId() != "c" ||
		!strings.Contains(f.GetWhat(), "a different node, b, is running at its address") ||
		d.GetSummary().GetNodesAnswered() != 2 {
		t.Errorf("got %v, %v; want node c unresponsive because b runs at its address", f, d.GetSummary())
	}
}

func TestDiagnoseReportsOnlyNamedMasters(t *testing.T) {
	h := newHarness(t, nil)
	h.node.MustCommit(t, monitor("other", "10.0.9.9"))
	d, _, err := h.diagnose(t.Context(), t, &sentinelv1.DiagnoseRequest{Names: []string{"m"}})
	if err != nil || strings.Contains(codesOf(d), "other") || !strings.Contains(codesOf(d), "master m") {
		t.Errorf("got findings %s, error %v; want those of m and none of other", codesOf(d), err)
	}
	_, _, err = h.diagnose(t.Context(), t, &sentinelv1.DiagnoseRequest{Names: []string{"m", "none"}})
	if status.Code(err) != codes.NotFound ||
		apierror.ReasonOf(err) != sentinelv1.ErrorReason_ERROR_REASON_MASTER_NOT_FOUND {
		t.Errorf("got error %v for an unknown master, want NotFound, MASTER_NOT_FOUND", err)
	}
}

// Many findings are split into messages that a client accepts, and none is lost.
func TestDiagnoseSplitsManyFindingsIntoMessages(t *testing.T) {
	h := newHarness(t, nil)
	const many = 700
	for i := range many {
		h.node.MustCommit(t, monitor(fmt.Sprint("master-", i), fmt.Sprint("10.2.", i/250, ".", i%250+1)))
	}
	d, messages, err := h.diagnose(t.Context(), t, &sentinelv1.DiagnoseRequest{IncludePassed: true})
	if err != nil {
		t.Fatal(err)
	}
	if got := strings.Count(codesOf(d), "master_silent"); got != many || messages < 4 {
		t.Errorf("got %d unresponsive masters in %d messages, want %d in 4 or more", got, messages, many)
	}
}

// Without a leader, the node uses its local state and reports that it did.
func TestDiagnoseUsesLocalStateWithoutLeader(t *testing.T) {
	h := newHarness(t, nil)
	h.node.Set(func(b *fakenode.Behavior) {
		b.ReadErr, b.Status.Role, b.Status.LeaderID, b.Status.LastContact = fakenode.ErrNoLeader, "candidate",
			"", 9*time.Second
	})
	d, _, err := h.diagnose(t.Context(), t, &sentinelv1.DiagnoseRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if !d.GetLocal() || d.GetAgeMs() != 9000 || !strings.HasPrefix(codesOf(d), "cluster no_leader, ") {
		t.Errorf("got local %v, age %d ms, findings %s; want a local diagnosis, 9 s old, with no_leader first",
			d.GetLocal(), d.GetAgeMs(), codesOf(d))
	}
}

// hangingInspector does not return before its context ends.
type hangingInspector struct{}

func (hangingInspector) CheckUp(
	ctx context.Context,
	_ *raftfsm.Master,
	a raftfsm.Addr,
	_ CheckOptions,
) doctor.Instance {
	<-ctx.Done()
	return doctor.Instance{Addr: a, ConnectError: ctx.Err().Error()}
}

// The response arrives before the caller's deadline and lists the checks that ran out of time.
func TestDiagnoseRespondsBeforeTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t, hangingInspector{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		d, _, err := h.diagnose(ctx, t, &sentinelv1.DiagnoseRequest{})
		if err != nil {
			t.Fatal(err)
		}
		if n := strings.Count(codesOf(d), "instance_unvisited"); n != 2 || d.GetSummary().GetInstancesVisited() != 0 {
			t.Errorf("got %d instances reported as unvisited, %d as visited; want 2 and 0", n,
				d.GetSummary().GetInstancesVisited())
		}
	})
}

func TestClockOffsetAccountsForNetworkDelay(t *testing.T) {
	sent := time.Date(2026, 11, 28, 12, 0, 0, 0, time.UTC)
	at := func(ms int) time.Time { return sent.Add(time.Duration(ms) * time.Millisecond) }
	for name, c := range map[string]struct {
		theirReceived, theirSent, received int
		ahead, within                      int
	}{
		"same clock, 10 ms each way, 100 ms to respond": {10, 110, 120, 0, 10},
		"5 s ahead":                       {5010, 5110, 120, 5000, 10},
		"5 s behind":                      {-4990, -4890, 120, -5000, 10},
		"all of the delay in the request": {40, 40, 40, 20, 20},
		"a clock that runs faster":        {0, 50, 40, 5, 0},
	} {
		got := clockOffset(sent, at(c.received), at(c.theirReceived), at(c.theirSent))
		want := doctor.Clock{
			Ahead: time.Duration(c.ahead) * time.Millisecond, Margin: time.Duration(c.within) * time.Millisecond,
		}
		if got != want {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

func TestDescribeCallErrorOmitsGRPCPrefixes(t *testing.T) {
	for _, c := range []struct {
		err  error
		want string
	}{
		{
			status.Error(codes.Unavailable,
				`connection error: desc = "transport: Error while dialing: dial tcp 10.0.0.3:26479: connect: connection refused"`), "dial tcp 10.0.0.3:26479: connect: connection refused",
		},
		{
			status.Error(codes.Unavailable, "node at 10.0.0.3: the secrets differ"),
			"node at 10.0.0.3: the secrets differ",
		},
		{status.Error(codes.DeadlineExceeded, "context deadline exceeded"), "no response within 3s"},
		{errors.New("its address is not known"), "its address is not known"},
	} {
		if got := api.DescribeCallError(c.err, examineTimeout); got != c.want {
			t.Errorf("%v: got %q, want %q", c.err, got, c.want)
		}
	}
}

// collectBundle returns the files of a bug report, and the errors, by node and name.
func (h harness) collectBundle(t *testing.T, ownOnly bool) (files map[string][]byte, errs map[string]string) {
	t.Helper()
	stream, err := sentinelv1.NewDiagnoseServiceClient(h.conn).CollectBundle(t.Context(),
		&sentinelv1.CollectBundleRequest{OwnOnly: ownOnly})
	if err != nil {
		t.Fatal(err)
	}
	files, errs = map[string][]byte{}, map[string]string{}
	for {
		part, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return files, errs
		}
		if err != nil {
			t.Fatal(err)
		}
		name := part.GetNodeId() + "/" + part.GetName()
		files[name] = append(files[name], part.GetData()...)
		if part.GetError() != "" {
			errs[name] = part.GetError()
		}
	}
}

// Every responding node sends its complete files, without passwords. The other nodes are named.
func TestBundleHasFilesOfRespondingNodesWithoutPasswords(t *testing.T) {
	h := newHarness(t, nil)
	if m, _ := h.node.State().Master("m"); m.Options.AuthPass.Reveal() != password {
		t.Fatal("master m has no password, so the test cannot detect a leak")
	}
	for _, c := range []struct {
		ownOnly bool
		nodes   []string
		errs    map[string]string
	}{
		{true, []string{"a"}, map[string]string{"a/torn.txt": "disk gone"}},
		{
			false,
			[]string{"a", "b"},
			map[string]string{"a/torn.txt": "disk gone", "b/torn.txt": "disk gone", "c/": "no connection to c-1"},
		},
	} {
		files, errs := h.collectBundle(t, c.ownOnly)
		if !maps.Equal(errs, c.errs) {
			t.Errorf("own only %v: got errors %v, want %v", c.ownOnly, errs, c.errs)
		}
		for _, n := range c.nodes {
			for name, want := range map[string]string{
				"status.json": `"node_id":"` + n + `"`, "nodes.json": `"raft_id":"c-1"`, "masters.json": `"name":"m"`,
				"events.json":  `"kind":"+monitor"`,
				"history.json": `"failovers":[`, "examination.json": `"node_id":"` + n + `"`,
				"long.txt": strings.Repeat("x", 2*bundleChunkSize+1), "torn.txt": "half",
				"empty.txt": "",
			} {
				text, found := files[n+"/"+name]
				if !found || !bytes.Contains(text, []byte(want)) {
					t.Errorf("own only %v: %s/%s: got %d bytes (found: %v), want %d bytes or more with %.40q",
						c.ownOnly, n, name, len(text), found, len(want), want)
				}
			}
		}
		for name, text := range files {
			if bytes.Contains(text, []byte(password)) {
				t.Errorf("%s contains the password", name)
			}
			if c.ownOnly && !strings.HasPrefix(name, "a/") {
				t.Errorf("got %s, want only the files of node a", name)
			}
		}
	}
}
