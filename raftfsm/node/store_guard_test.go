package node

import (
	"log/slog"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm/node/checksum"
)

// Raft panics if it cannot write its term or read a committed entry.
func TestRaftGetsNoErrorFromClosedStores(t *testing.T) {
	st, err := openStoresIn(t.TempDir(), slog.New(slog.DiscardHandler), nil)
	if err != nil {
		t.Fatal(err)
	}
	guard := newStoreGuard(st, &integrity{})
	guard.raft.Store(&raft.Raft{})
	if err := st.Close(); err != nil {
		t.Fatal(err)
	}
	for name, call := range map[string]func() error{
		"term":  func() error { return guardedStableStore{st.stable, guard}.SetUint64([]byte(checksum.TermKey), 2) },
		"entry": func() error { return guardedLogStore{st.logs, guard}.GetLog(1, &raft.Log{}) },
	} {
		returned := make(chan error, 1)
		go func() {
			defer close(returned)
			returned <- call()
		}()
		if err, ok := <-returned; ok {
			t.Errorf("%s: got %v; want the goroutine terminated", name, err)
		}
	}
}
