package identity

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
)

func mustOpen(t *testing.T, dir string) *Identity {
	t.Helper()
	i, err := Open(dir, "n1", "prod")
	if err != nil {
		t.Fatal(err)
	}
	return i
}

func reopen(t *testing.T, i *Identity) *Identity {
	t.Helper()
	if err := i.Close(); err != nil {
		t.Fatal(err)
	}
	return mustOpen(t, i.dir)
}

func TestIdentitySurvivesRestart(t *testing.T) {
	i := mustOpen(t, t.TempDir())
	self := i.Get().RaftID
	if !strings.HasPrefix(string(self), "n1-") {
		t.Errorf("raft id %q is not made from the node id", self)
	}
	if got := mustOpen(t, t.TempDir()).Get().RaftID; got == self {
		t.Error("two data directories have one raft id")
	}
	steps := []struct {
		name string
		do   func() error
		want Record
	}{
		{"promise", func() error { _, err := i.Promise(self); return err }, Record{PromisedTo: self}},
		{"found", func() error { return i.Found("c1") }, Record{PromisedTo: self, ClusterID: "c1", Founding: true}},
		{"bootstrap", func() error { return i.MarkState() }, Record{PromisedTo: self, ClusterID: "c1", HasState: true}},
		{"join again", func() error { return i.Join("c1") }, Record{PromisedTo: self, ClusterID: "c1", HasState: true}},
		{"remove", func() error {
			return i.Remove()
		}, Record{PromisedTo: self, ClusterID: "c1", HasState: true, Removed: true}},
	}
	for _, s := range steps {
		if err := s.do(); err != nil {
			t.Fatalf("%s: got %v; want no error", s.name, err)
		}
		i = reopen(t, i)
		s.want.RaftID, s.want.ClusterName = self, "prod"
		if got := i.Get(); got != s.want {
			t.Errorf("after %s: %+v, want %+v", s.name, got, s.want)
		}
	}
}

func TestNodePromisesToOnlyOneFounder(t *testing.T) {
	i := mustOpen(t, "")
	var wg sync.WaitGroup
	got := make([]raft.ServerID, 20)
	for n := range got {
		wg.Go(func() {
			got[n], _ = i.Promise(raft.ServerID('a' + rune(n)))
		})
	}
	wg.Wait()
	for _, g := range got {
		if g == "" || g != i.Get().PromisedTo {
			t.Fatalf("promised to %q and to %q; want the same", g, i.Get().PromisedTo)
		}
	}
	if err := i.Found("c1"); err == nil {
		t.Error("a node that is promised to another founder bootstrapped a cluster")
	}
	if err := i.Join("c2"); err != nil {
		t.Error(err)
	}
	if err := i.Join("c3"); err == nil {
		t.Error("a node joined two clusters")
	}
}

func TestClusterMemberGivesNoPromise(t *testing.T) {
	i := mustOpen(t, "")
	if err := i.Join("c1"); err != nil {
		t.Fatal(err)
	}
	if got, err := i.Promise("n2-x"); got != "" || err != nil {
		t.Errorf("promised %q, %v; want none and no error", got, err)
	}
}

func TestFailedWriteChangesNothing(t *testing.T) {
	dir := t.TempDir()
	i := mustOpen(t, dir)
	// A directory in the way of the temporary file fails every write, root's too.
	if err := os.Mkdir(filepath.Join(dir, File+".tmp"), 0o700); err != nil {
		t.Fatal(err)
	}
	if got, err := i.Promise("n2-x"); err == nil || got != "" {
		t.Errorf("Promise returned %q, %v without having written it; want nothing and an error", got, err)
	}
	if got := i.Get().PromisedTo; got != "" {
		t.Errorf("promised to %q without having written it", got)
	}
}

func TestOpenRefusesADamagedIdentityFile(t *testing.T) {
	dir := t.TempDir()
	i := mustOpen(t, dir)
	if _, err := i.Promise("n2-x"); err != nil {
		t.Fatal(err)
	}
	if err := i.Close(); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, File)
	good, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"empty":         "",
		"truncated":     string(good[:len(good)/2]),
		"one letter":    strings.Replace(string(good), "n2-x", "n3-x", 1),
		"unknown field": strings.Replace(string(good), `{"version"`, `{"more":1,"version"`, 1),
		"later version": strings.Replace(string(good), `"version":1`, `"version":2`, 1),
		"trailing":      string(good) + "x",
		"not JSON":      "\x00\x00\x00",
	} {
		t.Run(name, func(t *testing.T) {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			_, err := Open(dir, "n1", "prod")
			if err == nil || !strings.Contains(err.Error(), path) {
				t.Errorf("got %v, want an error that names %s", err, path)
			}
		})
	}
	if err := os.WriteFile(path, good, 0o600); err != nil {
		t.Fatal(err)
	}
	if got := mustOpen(t, dir).Get().PromisedTo; got != "n2-x" {
		t.Errorf("the lock or the record was lost by a refused start: promised to %q", got)
	}
}

func TestOpenLocksTheDirectory(t *testing.T) {
	dir := t.TempDir()
	i := mustOpen(t, dir)
	_, err := Open(dir, "n2", "prod")
	if err == nil || !strings.Contains(err.Error(), dir) || !strings.Contains(err.Error(), "another sentineld") {
		t.Errorf("got %v, want an error that names the directory and the cause", err)
	}
	if got := reopen(t, i).Get(); got.RaftID != i.Get().RaftID {
		t.Error("the refused Open changed the identity")
	}
}

func TestClusterNameCannotChangeAfterJoining(t *testing.T) {
	dir := t.TempDir()
	i := mustOpen(t, dir)
	if err := i.Close(); err != nil {
		t.Fatal(err)
	}
	i, err := Open(dir, "n1", "staging")
	if err != nil {
		t.Fatalf("changing the cluster name before joining: got %v; want no error", err)
	}
	if err := i.Join("c1"); err != nil {
		t.Fatal(err)
	}
	if err := i.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err = Open(dir, "n1", "prod"); err == nil || !strings.Contains(err.Error(), `"staging"`) {
		t.Errorf("got %v, want a refusal that names both", err)
	}
}

func TestIdentityWorksWithoutADirectory(t *testing.T) {
	i := mustOpen(t, "")
	if got, err := i.Promise("n2-x"); got != "n2-x" || err != nil {
		t.Errorf("promise: %q, %v; want n2-x and no error", got, err)
	}
	if err := i.Close(); err != nil {
		t.Error(err)
	}
}

// A directory belongs to one node id, from which its Raft id is made.
func TestNodeIDCannotChangeAfterJoining(t *testing.T) {
	i := mustOpen(t, t.TempDir())
	fresh := i.Get().RaftID
	if err := i.Close(); err != nil {
		t.Fatal(err)
	}
	i, err := Open(i.dir, "a-b", "prod")
	if err != nil || !strings.HasPrefix(string(i.Get().RaftID), "a-b-") {
		t.Fatalf("changing the node ID before joining: got %v; want a new Raft ID instead of %s", err, fresh)
	}
	if err := errors.Join(i.Join("c1"), i.Close()); err != nil {
		t.Fatal(err)
	}
	_, err = Open(i.dir, "a", "prod")
	for _, want := range []string{
		i.dir, "the node a-b ", string(i.Get().RaftID), "node-id a;", "set node-id a-b",
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("another name: %v, want %q", err, want)
		}
	}
	if i, err = Open(i.dir, "a-b", "prod"); err != nil {
		t.Fatal(err)
	}
	_ = i.Close()
}

// A node without state starts on a full disk too. It writes its identity once there is space.
func TestNewIdentityIsWrittenOnceTheDiskHasSpace(t *testing.T) {
	dir := t.TempDir()
	tmp := filepath.Join(dir, File+".tmp")
	if err := os.Symlink("/dev/full", tmp); err != nil {
		t.Fatal(err)
	}
	i := mustOpen(t, dir)
	self := i.Get().RaftID
	if err := i.Flush(); !isDiskFull(err) {
		t.Errorf("Flush on a full disk: got %v, want %v", err, syscall.ENOSPC)
	}
	if to, err := i.Promise("n9-x"); err == nil {
		t.Errorf("promised to %s without having written it", to)
	}
	if err := os.Remove(tmp); err != nil {
		t.Fatal(err)
	}
	if err := i.Flush(); err != nil {
		t.Fatal(err)
	}
	if got := reopen(t, i).Get(); got.RaftID != self || got.PromisedTo != "" {
		t.Errorf("after a restart: %+v, was %s", got, self)
	}
}

func TestNameIsStoredOnlyForANodeWithACluster(t *testing.T) {
	dir := t.TempDir()
	if got := StoredNodeID(dir); got != "" {
		t.Errorf("empty directory: got %q; want no name", got)
	}
	i := mustOpen(t, dir)
	if got := StoredNodeID(dir); got != "" {
		t.Errorf("before joining: got %q; want no name", got)
	}
	if err := i.Join("c1"); err != nil {
		t.Fatal(err)
	}
	if got := StoredNodeID(dir); got != "n1" {
		t.Errorf("after joining: got %q; want n1", got)
	}
}
