package ctl

import (
	"archive/tar"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func (c *cluster) Diagnose(
	q *sentinelv1.DiagnoseRequest,
	s grpc.ServerStreamingServer[sentinelv1.DiagnoseResponse],
) error {
	// It never needs a leader.
	if err := c.note(s.Context(), q, sentinelv1.Consistency_CONSISTENCY_LOCAL); err != nil {
		return err
	}
	for _, d := range c.diagnosis {
		if err := s.Send(d); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) CollectBundle(
	q *sentinelv1.CollectBundleRequest,
	s grpc.ServerStreamingServer[sentinelv1.CollectBundleResponse],
) error {
	if err := c.note(s.Context(), q, sentinelv1.Consistency_CONSISTENCY_LOCAL); err != nil {
		return err
	}
	for _, b := range c.bundle {
		if err := s.Send(b); err != nil {
			return err
		}
	}
	return c.bundleErr
}

// diagnosed returns a cluster that reports a problem, a warning and a passed check, in two
// messages.
func diagnosed() *cluster {
	c := sample()
	part := func(findings ...*sentinelv1.Finding) *sentinelv1.DiagnoseResponse {
		return &sentinelv1.DiagnoseResponse{ClusterId: "c1", Revision: 42, NodeId: "n1", Findings: findings}
	}
	last := part()
	last.Summary = &sentinelv1.DiagnosisSummary{
		Problems: 1, Warnings: 1, Passed: 1, NodesAnswered: 2, Nodes: 3, InstancesVisited: 1, Instances: 1,
	}
	c.diagnosis = []*sentinelv1.DiagnoseResponse{
		part(
			&sentinelv1.Finding{
				Severity: sentinelv1.Severity_SEVERITY_OK, Code: "voters", Subject: "cluster",
				What: "the cluster has 3 voters and tolerates 1 node failure",
			},
			&sentinelv1.Finding{
				Severity: sentinelv1.Severity_SEVERITY_PROBLEM, Code: "node_silent", Subject: "node n3", NodeId: "n3",
				What: "does not respond",
				Why:  "the node still counts as a voter", Advice: "start sentineld on the host of node n3",
			}),
		part(&sentinelv1.Finding{
			Severity: sentinelv1.Severity_SEVERITY_WARNING, Code: "version_mixed", Subject: "master cache",
			Master:   "cache",
			Instance: addr("10.0.0.2", 6379), What: "10.0.0.2:6379 runs Redis 7.2.3\x1b[2J, but the master runs 7.2.4",
			Why:    "the versions differ",
			Advice: "finish upgrading the instances of cache",
		}),
		last,
	}
	return c
}

func TestDoctorOutputAndExitCodes(t *testing.T) {
	c := diagnosed()
	at := c.serve(t)
	r := ctl(t.Context(), t, at, nil, "doctor", "cache", "--all")
	if r.status != exit.CheckFailed || r.stderr != "sentinelctl: found 1 problem\n" {
		t.Errorf("got exit %d, stderr %q; want %d, %q", r.status, r.stderr, exit.CheckFailed,
			"sentinelctl: found 1 problem\n")
	}
	golden(t, "doctor", r.stdout)
	if got := string(
		sentinelv1.JSON(c.asked[0]),
	); got != `{"consistency":"CONSISTENCY_LINEARIZABLE","names":["cache"],"include_passed":true}` {
		t.Errorf("asked %s; want %s", got,
			`{"consistency":"CONSISTENCY_LINEARIZABLE","names":["cache"],"include_passed":true}`)
	}
	r = ctl(t.Context(), t, at, nil, "doctor", "-o", "json")
	if r.status != exit.CheckFailed {
		t.Errorf("got exit %d, stderr %q; want %d", r.status, r.stderr, exit.CheckFailed)
	}
	golden(t, "doctor.json", r.stdout)

	// Warnings alone exit with 0, and a result without a leader is marked as local.
	c.diagnosis[2].Summary.Problems, c.diagnosis[2].Local, c.diagnosis[2].AgeMs = 0, true, 2500
	if r = ctl(t.Context(), t, at, nil, "doctor", "--local"); r.status != exit.OK ||
		r.stderr != "sentinelctl: showing the node's local state, which is 2500 ms old\n" {
		t.Errorf("got exit %d, stderr %q; want %d, %q", r.status, r.stderr, exit.OK,
			"sentinelctl: showing the node's local state, which is 2500 ms old\n")
	}
	// An incomplete diagnosis is an error.
	c.diagnosis = c.diagnosis[:2]
	if r = ctl(t.Context(), t, at, nil, "doctor"); r.status != exit.Failed || r.stdout != "" {
		t.Errorf("incomplete diagnosis: got exit %d, %q; want %d, %q", r.status, r.stdout, exit.Failed, "")
	}
	if r = ctl(t.Context(), t, at, nil, "doctor", "--max-wait", "0s"); r.status != exit.Usage {
		t.Errorf("got exit %d; want %d", r.status, exit.Usage)
	}
	if r = ctl(t.Context(), t, "127.0.0.1:1", nil, "doctor"); r.status != exit.Unreachable {
		t.Errorf("got exit %d; want %d", r.status, exit.Unreachable)
	}
}

func TestDebugBundleWritesAnArchive(t *testing.T) {
	c := diagnosed()
	part := func(node, name, data, fault string) *sentinelv1.CollectBundleResponse {
		return &sentinelv1.CollectBundleResponse{NodeId: node, Name: name, Data: []byte(data), Error: fault}
	}
	c.bundle = []*sentinelv1.CollectBundleResponse{
		part("n1", "a.txt", "one ", ""), part("n1", "a.txt", "two", ""), part("n1", "b.txt", "", "disk gone"),
		part("n2", "../../a.txt", "other", ""), part("n3", "", "", "no response within 3s"),
	}
	at := c.serve(t)
	file := filepath.Join(t.TempDir(), "out.tar.gz")
	r := ctl(t.Context(), t, at, nil, "debug", "bundle", file)
	if r.status != exit.OK {
		t.Fatalf("got exit %d, %s; want %d", r.status, r.stderr, exit.OK)
	}
	for _, want := range []string{"node n3: no response within 3s", "node n1: b.txt: disk gone"} {
		if !strings.Contains(r.stderr, want) {
			t.Errorf("stderr does not contain %q: %s", want, r.stderr)
		}
	}
	if table, _, _ := strings.Cut(r.stdout,
		"wrote "); table != "NODE  FILES  BYTES\nn1    2      7 B\nn2    1      5 B\nn3    0      0 B\n" {
		t.Errorf("printed %q; want %q", r.stdout,
			"NODE  FILES  BYTES\nn1    2      7 B\nn2    1      5 B\nn3    0      0 B\n")
	}
	info, err := os.Stat(file)
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("got %v, %v; want mode 0600 and no error", info, err)
	}
	files := untar(t, file)
	for name, want := range map[string]string{
		"n1/a.txt": "one two", "n1/b.txt": "", "n2/.._.._a.txt": "other", "doctor.json": `"code":"node_silent"`,
		"manifest.json": `"no response within 3s"`,
	} {
		if text, there := files[name]; !there || !strings.Contains(text, want) {
			t.Errorf("%s: got present %v, %q; want it to contain %q", name, there, text, want)
		}
	}
	if len(files) != 5 {
		t.Errorf("files %v; want 5", files)
	}
	// An existing file is not overwritten, and the default name contains the time.
	if r = ctl(t.Context(), t, at, nil, "debug", "bundle", "-"); r.status != exit.Usage {
		t.Errorf("to stdout: %+v; want %v", r, exit.Usage)
	}
	if r = ctl(t.Context(), t, at, nil, "debug", "bundle", file); r.status != exit.Refused {
		t.Errorf("existing file: got exit %d; want %d", r.status, exit.Refused)
	}
	t.Chdir(t.TempDir())
	r = ctl(t.Context(), t, at, nil, "debug", "bundle", "--local", "-o", "json")
	var made struct {
		File  string
		Bytes int64
		Nodes []any
	}
	if err := json.Unmarshal([]byte(r.stdout), &made); err != nil || r.status != exit.OK || made.Bytes == 0 ||
		len(made.Nodes) != 3 {
		t.Fatalf("got exit %d, %v in %s; want exit %d, and a summary of a bundle with 3 nodes",
			r.status, err, r.stdout, exit.OK)
	}
	if _, err := os.Stat(made.File); err != nil || !strings.HasPrefix(made.File, "sentineld-debug-") {
		t.Errorf("got %v, %v; want a file whose name begins with sentineld-debug-", err, made.File)
	}
	own := false
	for _, q := range c.asked {
		if b, ok := q.(*sentinelv1.CollectBundleRequest); ok {
			own = b.GetOwnOnly()
		}
	}
	if !own {
		t.Error("--local requested the files of every node")
	}
	// If the stream breaks, the data so far is kept and the error is reported.
	c.bundleErr = status.Error(codes.Internal, "out of paper")
	file = filepath.Join(t.TempDir(), "torn.tar.gz")
	r = ctl(t.Context(), t, at, nil, "debug", "bundle", file)
	if m := untar(t, file)["manifest.json"]; r.status != exit.OK ||
		!strings.Contains(m, "the transfer was interrupted: out of paper") {
		t.Errorf("got exit %d, %s, %s; want exit %d and output that contains %q",
			r.status, r.stderr, m, exit.OK, "the transfer was interrupted: out of paper")
	}
	c.bundle = nil
	none := filepath.Join(t.TempDir(), "none.tar.gz")
	r = ctl(t.Context(), t, at, nil, "debug", "bundle", none)
	if _, err := os.Stat(none); r.status != exit.Failed || err == nil {
		t.Errorf("no data: got exit %d, %v; want %d", r.status, err, exit.Failed)
	}
}

// untar returns the files of an archive by their paths below its top-level directory.
func untar(t *testing.T, file string) map[string]string {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	zip, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]string{}
	for r := tar.NewReader(zip); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return out
		}
		if err != nil {
			t.Fatal(err)
		}
		if path.Clean(h.Name) != h.Name || strings.Contains(h.Name, "../") {
			t.Errorf("a path %q; want a path inside the bundle", h.Name)
		}
		text, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		_, name, _ := strings.Cut(h.Name, "/")
		out[name] = string(text)
	}
}
