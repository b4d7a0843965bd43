package ports

import (
	"log/slog"
	"slices"
	"testing"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestProxiesAddedAfterTheFirstStartAreNotInitial(t *testing.T) {
	old, added := raftfsm.Proxy{Name: "m", Port: 6400}, raftfsm.Proxy{Name: "m", Port: 6401}
	for _, first := range [][]raftfsm.Proxy{nil, {old}} {
		dir := t.TempDir()
		for _, configured := range [][]raftfsm.Proxy{first, {old, added}, {added, old}} {
			if got := InitialProxies(dir, configured, slog.New(slog.DiscardHandler)); !slices.Equal(got, first) {
				t.Errorf("with %v: got %v, want %v", configured, got, first)
			}
			if err := RecordInitialProxies(dir, configured); err != nil {
				t.Fatal(err)
			}
		}
	}
}
