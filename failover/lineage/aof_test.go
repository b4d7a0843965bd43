package lineage

import (
	"testing"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestMayHaveRewrittenAOF(t *testing.T) {
	for name, c := range map[string]struct {
		version                  string
		baseBefore, base, loaded int64
		want                     bool
	}{
		"the file has grown":             {"7.0.15", 8000, 8000, 12000, false},
		"the file has shrunk":            {"7.0.15", 8000, 8000, 8000, true},
		"the base file has grown":        {"7.0.15", 8000, 8001, 12000, true},
		"the first rewrite":              {"7.0.15", 0, 8000, 12000, true},
		"an empty base file, and no end": {"7.0.15", 0, 89, 8000, false},
		"Redis 6 reports no base file":   {"6.0.16", 0, 0, 8000, true},
		"an upgrade from Redis 6":        {"7.0.15", 0, 12000, 12000, false},
	} {
		tail := raftfsm.Tail{MinAOFSize: 10000, AOFBaseSize: c.baseBefore}
		i := &detector.Info{Version: c.version, AOFSize: c.loaded, AOFBaseSize: c.base}
		if got := mayHaveRewrittenAOF(tail, i); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
