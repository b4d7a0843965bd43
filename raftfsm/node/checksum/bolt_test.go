package checksum

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

func TestDamagedStructureIsReportedWithoutAPanic(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.db")
	withStore(t, path, func(bolt *raftboltdb.BoltStore) {
		check(t, StableStore{StableStore: bolt}.SetUint64([]byte(TermKey), 3))
		for index := range uint64(200) {
			check(t, LogStore{LogStore: bolt}.StoreLog(testEntry(index+1)))
		}
	})
	check(t, CheckBoltFile(path))
	intact, err := os.ReadFile(path)
	check(t, err)
	page := os.Getpagesize()
	flip := func(at int) []byte {
		damaged := slices.Clone(intact)
		damaged[at] ^= 1
		return damaged
	}
	// The file may have stale copies of a page, so all occurrences are replaced.
	replace := func(old, damaged []byte) []byte { return bytes.ReplaceAll(intact, old, damaged) }
	key := func(index uint64) []byte { return append(binary.BigEndian.AppendUint64(nil, index), 0x86) }
	for name, content := range map[string][]byte{
		"first meta page":     flip(16 + 48),
		"second meta page":    flip(page + 16 + 48),
		"key of an entry":     replace(key(100), key(36)),
		"key of the term":     replace([]byte(TermKey), []byte("CurrentTern")),
		"name of a bucket":    replace([]byte(logBucket), []byte("lofs")),
		"truncated":           intact[:4*page],
		"zeroed data pages":   slices.Concat(intact[:2*page], make([]byte, len(intact)-2*page)),
		"not a database file": bytes.Repeat([]byte("x"), len(intact)),
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "raft.db")
			check(t, os.WriteFile(path, content, 0o600))
			if err := CheckBoltFile(path); !IsDamage(err) {
				t.Errorf("got %v; want damage", err)
			}
		})
	}
}

// bbolt would crash the process, or omit entries, after some of these flips.
func TestNoFlippedBitInAPageHeaderGoesUnnoticed(t *testing.T) {
	tier.Extended(t)
	const entries, headerBytes = 100, pageHeaderSize + 2*elementSize
	path := filepath.Join(t.TempDir(), "raft.db")
	withStore(t, path, func(bolt *raftboltdb.BoltStore) {
		for index := range uint64(entries) {
			check(t, LogStore{LogStore: bolt}.StoreLog(testEntry(index+1)))
		}
	})
	content, err := os.ReadFile(path)
	check(t, err)
	for page := 0; page < len(content); page += os.Getpagesize() {
		for bit := range 8 * headerBytes {
			content[page+bit/8] ^= 1 << (bit % 8)
			if checkBolt(content) == nil {
				check(t, os.WriteFile(path, content, 0o600))
				withStore(t, path, func(bolt *raftboltdb.BoltStore) {
					for index := range uint64(entries) {
						if err := (LogStore{LogStore: bolt}).GetLog(
							index+1,
							&raft.Log{},
						); err != nil &&
							!IsDamage(err) {
							t.Fatalf("bit %d of the page at %d: entry %d: %v", bit, page, index+1, err)
						}
					}
				})
			}
			content[page+bit/8] ^= 1 << (bit % 8)
		}
	}
}

// A false alarm would set intact data aside.
func TestEveryFileThatBoltWritesIsIntact(t *testing.T) {
	seed := rand.Uint64()
	r, path := rand.New(rand.NewPCG(seed, 0)), filepath.Join(t.TempDir(), "raft.db")
	withStore(t, path, func(bolt *raftboltdb.BoltStore) {
		first, next := uint64(1), uint64(1)
		for step := range 300 {
			switch cut := first + r.Uint64N(next-first+1); r.IntN(8) {
			case 0: // compaction
				check(t, bolt.DeleteRange(first, cut-1))
				first = cut
			case 1: // a conflict with the leader's log
				check(t, bolt.DeleteRange(cut, next))
				next = cut
			case 2:
				check(t, StableStore{StableStore: bolt}.SetUint64([]byte(TermKey), next))
			default:
				var logs []*raft.Log
				for range 1 + r.IntN(1<<r.IntN(9)) {
					logs = append(logs, &raft.Log{Index: next, Data: make([]byte, r.IntN(1<<r.IntN(15)))})
					next++
				}
				check(t, bolt.StoreLogs(logs))
			}
			if err := CheckBoltFile(path); err != nil {
				t.Fatalf("seed %d, step %d: %v", seed, step, err)
			}
		}
	})
}
