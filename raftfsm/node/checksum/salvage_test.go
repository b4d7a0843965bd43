package checksum

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// logFile returns a file with the entries 1 to last, which change has then modified.
func logFile(t *testing.T, last uint64, change func(LogStore)) []byte {
	t.Helper()
	path := filepath.Join(t.TempDir(), "raft.db")
	withStore(t, path, func(bolt *raftboltdb.BoltStore) {
		for index := range last {
			check(t, LogStore{LogStore: bolt}.StoreLog(testEntry(index+1)))
		}
		change(LogStore{LogStore: bolt})
	})
	content, err := readAroundBadSectors(path)
	check(t, err)
	return content
}

// forEachZeroedPage calls use with each page of content zeroed in turn.
func forEachZeroedPage(content []byte, use func(page int, damaged []byte)) {
	size := os.Getpagesize()
	for page := range len(content) / size {
		damaged := slices.Clone(content)
		clear(damaged[page*size : (page+1)*size])
		use(page, damaged)
	}
}

func TestSalvageLosesOnlyTheEntriesOfTheDamagedPage(t *testing.T) {
	for _, last := range []uint64{3, 300} { // The small log is stored inline.
		content := logFile(t, last, func(LogStore) {})
		if got := salvage(content, 0); len(got) != int(last) {
			t.Fatalf("intact file: got %d entries; want %d", len(got), last)
		}
		forEachZeroedPage(content, func(page int, damaged []byte) {
			size := os.Getpagesize()
			// The previous version of the file is missing the last entry.
			mayLose := max(1, bytes.Count(content[page*size:(page+1)*size], testEntry(1).Data))
			got := salvage(damaged, last)
			if len(got) < int(last)-mayLose {
				t.Errorf("page %d: got %d of %d entries; want at most %d lost", page, len(got), last, mayLose)
			}
			for _, l := range got {
				if !sameEntry(l, testEntry(l.Index)) {
					t.Errorf("page %d: got the entry %+v", page, l)
				}
			}
		})
	}
}

func TestSalvageReturnsNoTruncatedEntry(t *testing.T) {
	const committed, last = 150, 300
	for name, replacements := range map[string]uint64{"truncated": 0, "replaced": 1, "replaced later": 5} {
		content := logFile(t, last, func(s LogStore) {
			check(t, s.DeleteRange(committed+1, last))
			for i := range replacements {
				check(t, s.StoreLog(&raft.Log{Index: committed + 1 + i, Term: 4}))
			}
		})
		forEachZeroedPage(content, func(page int, damaged []byte) {
			for _, l := range salvage(damaged, committed+replacements) {
				if l.Index > committed && l.Term != 4 {
					t.Fatalf("%s, page %d: got the truncated entry %d", name, page, l.Index)
				}
			}
		})
	}
}

func TestSalvageSurvivesRandomDamage(t *testing.T) {
	seed := rand.Uint64()
	r, content := rand.New(rand.NewPCG(seed, 0)), logFile(t, 100, func(LogStore) {})
	for range 300 {
		damaged := slices.Clone(content)
		for range 10 {
			page := r.IntN(len(content) / os.Getpagesize())
			damaged[page*os.Getpagesize()+r.IntN(1<<r.IntN(12))] ^= 1 << r.IntN(8)
		}
		for _, l := range salvage(damaged[:len(damaged)-r.IntN(2)*r.IntN(len(damaged))], 100) {
			if !sameEntry(l, testEntry(l.Index)) {
				t.Fatalf("seed %d: got the entry %+v", seed, l)
			}
		}
	}
}
