package raftfsm_test

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"flag"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"sort"
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

var (
	releases = flag.String("releases", "",
		"the `directory` with VERSION/applylog of released versions, which make test-upgrade builds")
	logs = flag.Int("logs", 700, "how many random logs each of them applies")
)

// levels holds the first and the last feature level at which each release applies a log correctly.
// Below level 7, v0.8.0 and v0.9.0 count a correction without effect as a change, and so differ
// from all other releases.
var levels = map[string][2]uint32{
	"v0.5.0": {1, 4}, "v0.6.0": {1, 5}, "v0.7.0": {1, 6}, "v0.8.0": {7, 7}, "v0.9.0": {7, 8}, "v0.10.0": {1, 9},
	"v0.11.0": {1, 10}, "v0.12.0": {1, 11}, "v0.13.0": {1, 11}, "v0.14.0": {1, 12}, "v0.15.0": {1, 13},
	"v0.16.0": {1, 14},
}

// During a rolling upgrade, nodes of two versions apply the same entries, and must reach the same
// state.
func TestReleasesApplyLogsIdentically(t *testing.T) {
	if *releases == "" {
		tier.Elsewhere(t, "this needs programs of released versions: make test-upgrade builds them and tries it")
	}
	for version, span := range levels {
		t.Run(version, func(t *testing.T) {
			if span[1] < raftfsm.MinLevel && !tier.Long() {
				tier.Elsewhere(t, "make test-long")
			}
			p := startRelease(t, filepath.Join(*releases, version, "applylog"))
			for seed := range uint64(*logs) {
				entries, states := randomLog(t, seed, span[0], span[1])
				if p.agrees(t, entries, states[len(entries)]) {
					continue
				}
				first := sort.Search(len(entries), func(n int) bool { return !p.agrees(t, entries[:n+1], states[n+1]) })
				c, _ := raftfsm.Decode(entries[first])
				t.Fatalf("log %d: entry %d of %d produces a different state: %v", seed, first, len(entries), c)
			}
		})
	}
}

// failoverVerbs lists the commands that make up failovers and correct their records. Long histories
// would rarely occur by chance alone.
var failoverVerbs = []byte{0, 1, 7, 8, 8, 10, 18, 18}

// randomLog returns a plausible log for a cluster between two feature levels, and the state after
// each entry.
func randomLog(t *testing.T, seed uint64, from, to uint32) (entries [][]byte, states []*raftfsm.State) {
	l := &log{t: t, state: raftfsm.New()}
	l.servers("a", "b", "c")
	states = append(states, l.state)
	apply := func(c *raftlogv1.Command) {
		if releasedLevelOf(c) > to || c.GetSetFeatureLevel().GetLevel() > to {
			return
		}
		c.Header = &raftlogv1.Header{Level: releasedLevelOf(c), Proposer: "a", ProposedAtMs: int64(l.index) * 10}
		entry, err := raftfsm.Encode(c)
		if err != nil {
			t.Fatal(err)
		}
		l.index++
		l.state, _ = raftfsm.Apply(l.state, l.index, c)
		entries, states = append(entries, entry), append(states, l.state)
	}
	for _, c := range founding() {
		apply(c)
	}
	apply(raise(from + uint32(seed)%(to-from+1)))
	for r := rand.New(rand.NewPCG(seed, 0)); len(entries) < 150; {
		kind := byte(r.UintN(verbs - 1))
		if r.UintN(2) == 0 {
			kind = failoverVerbs[r.IntN(len(failoverVerbs))]
		}
		apply(l.verb(kind, byte(r.UintN(256))))
	}
	return entries, states
}

// release is a running program of a released version.
type release struct {
	in  io.Writer
	out *bufio.Reader
}

func startRelease(t *testing.T, path string) *release {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), path)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = in.Close()
		_ = cmd.Wait()
	})
	return &release{in, bufio.NewReader(out)}
}

// agrees reports whether the released version reaches the wanted state by applying the entries.
func (p *release) agrees(t *testing.T, entries [][]byte, want *raftfsm.State) bool {
	t.Helper()
	ask := binary.AppendUvarint(nil, uint64(len(entries)))
	for _, e := range entries {
		ask = append(binary.AppendUvarint(ask, uint64(len(e))), e...)
	}
	if _, err := p.in.Write(ask); err != nil {
		t.Fatal(err)
	}
	size, err := binary.ReadUvarint(p.out)
	if err != nil {
		t.Fatal(err)
	}
	kept := make([]byte, size)
	if _, err := io.ReadFull(p.out, kept); err != nil {
		t.Fatal(err)
	}
	got, err := raftfsm.ReadSnapshot(bytes.NewReader(kept))
	if err != nil {
		t.Fatal(err)
	}
	return bytes.Equal(snapshotBytes(t, got), snapshotBytes(t, want))
}
