package e2e

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// diagnosis is what sentinelctl doctor -o json prints.
type diagnosis struct {
	Local    bool `json:"local"`
	Findings []struct {
		Severity, Code, Subject, What string
	} `json:"findings"`
	Summary struct {
		Problems int `json:"problems"`
	} `json:"summary"`
}

// codes returns the sorted, distinct codes of the problems.
func (d diagnosis) codes() []string {
	var out []string
	for _, f := range d.Findings {
		if f.Severity == "SEVERITY_PROBLEM" {
			out = append(out, f.Code)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// hasFinding reports whether a finding with the code has all the words in its subject or text.
func (d diagnosis) hasFinding(code string, words ...string) bool {
	return slices.ContainsFunc(d.Findings, func(f struct{ Severity, Code, Subject, What string }) bool {
		return f.Code == code && !slices.ContainsFunc(words, func(w string) bool {
			return !strings.Contains(f.Subject+" "+f.What, w)
		})
	})
}

// doctor asks a node for a diagnosis.
func (l *testLab) doctor(n *node, args ...string) (diagnosis, int) {
	l.t.Helper()
	code, stdout, stderr := execute(l.t, paths.ctl,
		append([]string{"doctor", "-o", "json", "--endpoints", n.GRPCAddr()}, args...)...)
	var d diagnosis
	if err := json.Unmarshal([]byte(stdout), &d); err != nil {
		l.t.Fatalf("doctor: exit %d: %v in %s%s", code, err, stdout, stderr)
	}
	return d, code
}

// waitDiagnosis waits until doctor reports exactly the problems with the given codes.
func (l *testLab) waitDiagnosis(n *node, want ...string) diagnosis {
	l.t.Helper()
	slices.Sort(want)
	var d diagnosis
	l.eventually("doctor finds "+strings.Join(want, ", "), waitLimit, func(context.Context) error {
		var exit int
		d, exit = l.doctor(n)
		wantExit := 5
		if len(want) == 0 {
			wantExit = 0
		}
		if got := d.codes(); !slices.Equal(got, want) || exit != wantExit {
			return fmt.Errorf("exit %d, %+v", exit, d.Findings)
		}
		return nil
	})
	return d
}

// TestDoctorReportsEachFaultAndWritesDebugBundle checks that doctor finds no problem in a healthy lab,
// and names each fault, including the loss of the leader. It also checks that a debug bundle covers
// every running node, names the missing node and contains no secret.
func TestDoctorReportsEachFaultAndWritesDebugBundle(t *testing.T) {
	tier.Extended(t)
	const password, clusterSecret, hookPath, hookToken, hookSecret = "geheim-password", "geheim-cluster-0123456789",
		"geheim-path",
		"geheim-token", "geheim-hook-0123456789"
	dir := t.TempDir()
	for name, text := range map[string]string{"secret": clusterSecret, "hook": hookSecret} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	l := newLab(t, "cluster-secret-file "+filepath.Join(dir, "secret"),
		"webhook-secret-file "+filepath.Join(dir, "hook"),
		"webhook http://127.0.0.1:1/"+hookPath+"?token="+hookToken)
	s := l.newGroup("patient", groupOptions{password: password})
	asked, dead := l.leader(), l.follower()
	l.waitDiagnosis(asked)

	// Faults in a configuration file that was edited without a reload.
	before, err := os.ReadFile(dead.ConfigPath())
	l.must(err)
	l.must(os.WriteFile(dead.ConfigPath(),
		append(bytes.Clone(before), "\nloglevel warning\nraft-timing lan\n"...), 0o600))
	if d := l.waitDiagnosis(asked); !d.hasFinding("reload_pending", "node "+dead.Name(), "loglevel") ||
		!d.hasFinding("restart_pending", "raft-timing") {
		t.Errorf("got %+v; want reload_pending with loglevel, and restart_pending with raft-timing", d.Findings)
	}
	l.must(os.WriteFile(dead.ConfigPath(), append(bytes.Clone(before), "\nprot 7\n"...), 0o600))
	if d := l.waitDiagnosis(asked, "config_fault"); !d.hasFinding("config_fault", "node "+dead.Name(), "prot",
		dead.ConfigPath()) {
		t.Errorf("got %+v; want config_fault of node %s with prot", d.Findings, dead.Name())
	}
	l.must(os.WriteFile(dead.ConfigPath(), before, 0o600))

	// Faults in the instances.
	restricted, small := s.Servers[1], s.Servers[2]
	l.must(restricted.Client.Do(t.Context(), "ACL", "SETUSER", "default", "-config|rewrite", "-client|kill").Err())
	l.must(small.Client.ConfigSet(t.Context(), "maxmemory", "100mb").Err())
	d := l.waitDiagnosis(asked, "command_denied", "maxmemory_smaller")
	for _, c := range []struct{ code, at, word string }{
		{"command_denied", restricted.At, "CONFIG REWRITE"},
		{"command_denied", restricted.At, "CLIENT KILL"},
		{"maxmemory_smaller", small.At, "100.0 MiB"},
	} {
		if !d.hasFinding(c.code, "master patient", c.at, c.word) {
			t.Errorf("%s does not name %s and %s: %+v", c.code, c.at, c.word, d.Findings)
		}
	}
	l.must(restricted.Client.Do(t.Context(), "ACL", "SETUSER", "default", "+@all").Err())
	l.must(small.Client.ConfigSet(t.Context(), "maxmemory", "0").Err())

	// Faults in the cluster.
	quorum := func(n int32) {
		l.eventually("the quorum is changed", waitLimit, func(ctx context.Context) error {
			_, err := asked.Admin.UpdateMaster(ctx, &sentinelv1.UpdateMasterRequest{
				Name: s.Name, Options: &sentinelv1.MasterOptions{Quorum: &n}, ExpectedRevision: 0,
			})
			return err
		})
	}
	quorum(7)
	if d := l.waitDiagnosis(asked, "quorum_unreachable"); !d.hasFinding("quorum_unreachable",
		"master patient", "7", "3") {
		t.Errorf("got %+v; want quorum_unreachable of master patient", d.Findings)
	}
	if d, exit := l.doctor(asked, s.Name, "--all"); exit != 5 ||
		!d.hasFinding("ports", "node "+dead.Name(), "every port of the other nodes") ||
		!d.hasFinding("replicas", "master patient") {
		t.Errorf("exit %d, %+v", exit, d.Findings)
	}
	quorum(2)
	l.must(dead.Kill())
	d = l.waitDiagnosis(asked, "node_silent")
	if !d.hasFinding("node_silent", "node "+dead.Name(), "refused", "no node can reach any of its ports") {
		t.Errorf("got %+v; want node_silent of node %s", d.Findings, dead.Name())
	}
	l.checkBundle(asked, dead, password, clusterSecret, hookPath, hookToken, hookSecret)

	// Without a leader, the queried node uses its local state.
	for _, n := range l.Running() {
		if n != asked {
			l.must(n.Kill())
		}
	}
	l.eventually("there is no leader", waitLimit, func(context.Context) error {
		if d, exit := l.doctor(asked); exit != 5 || !d.Local || !d.hasFinding("no_leader") {
			return fmt.Errorf("exit %d, %+v", exit, d)
		}
		return nil
	})
	for _, n := range l.Nodes {
		if n != asked {
			l.must(n.Start(t.Context()))
		}
	}
	l.waitFormed()
	s.waitSettled(s.Servers[0])
	l.waitDiagnosis(asked)
}

// checkBundle writes a debug bundle and checks its contents.
func (l *testLab) checkBundle(asked, dead *node, secrets ...string) {
	l.t.Helper()
	file := filepath.Join(l.t.TempDir(), "bundle.tar.gz")
	code, stdout, stderr := execute(l.t, paths.ctl, "debug", "bundle", file, "--endpoints", asked.GRPCAddr())
	if code != 0 || !strings.Contains(stdout, "wrote "+file) || !strings.Contains(stderr, dead.Name()) {
		l.t.Fatalf("bundle: exit %d, %s%s", code, stdout, stderr)
	}
	if again, _, _ := execute(l.t, paths.ctl, "debug", "bundle", file, "--endpoints", asked.GRPCAddr()); again != 4 {
		l.t.Errorf("overwriting a bundle: exit %d, want 4", again)
	}
	info, err := os.Stat(file)
	l.must(err)
	if info.Mode().Perm() != 0o600 {
		l.t.Errorf("the bundle has the mode %v; want access for its owner only", info.Mode())
	}
	files := unpack(l.t, file)
	for name, text := range files {
		for _, s := range secrets {
			if bytes.Contains(text, []byte(s)) {
				l.t.Errorf("%s contains the secret %q", name, s)
			}
		}
	}
	for _, n := range l.Running() {
		for name, want := range map[string]string{
			"version.json": `"go": "go1.`, "config.conf": "node-id " + n.Name(), "status.json": `"leader_node_id"`,
			"nodes.json":   dead.Name(),
			"masters.json": `"patient"`, "history.json": `"failovers"`, "events.json": "+monitor",
			"raft.json":   "commit_index",
			"metrics.txt": "sentineld_", "log.txt": "starting", "goroutines.txt": "goroutine ", "heap.pprof": "",
			"examination.json": `"ports"`,
		} {
			text, there := files[n.Name()+"/"+name]
			if !there || len(text) == 0 || !bytes.Contains(text, []byte(want)) {
				l.t.Errorf(
					"%s/%s: exists %v, %d bytes; want a file that contains %q",
					n.Name(),
					name,
					there,
					len(text),
					want,
				)
			}
		}
	}
	for name, want := range map[string]string{
		"doctor.json": "node_silent", "manifest.json": `"node_id": "` + dead.Name() + `"`,
	} {
		if !bytes.Contains(files[name], []byte(want)) {
			l.t.Errorf("%s: got %s; want it to contain %q", name, files[name], want)
		}
	}
}

// unpack returns the files of a bundle, keyed by their paths below its top directory.
func unpack(t *testing.T, file string) map[string][]byte {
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
	out := map[string][]byte{}
	for r := tar.NewReader(zip); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return out
		}
		if err != nil {
			t.Fatal(err)
		}
		_, name, _ := strings.Cut(h.Name, "/")
		if out[name], err = io.ReadAll(r); err != nil {
			t.Fatal(err)
		}
	}
}
