package checksum

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

func TestDamagedStructureIsReportedWithoutAPanic(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.db")
	withStore(t, path, func(bolt *raftboltdb.BoltStore) {
		check(t, StableStore{StableStore: bolt}.SetUint64([]byte(TermKey), 3))
		for index := range uint64(200) {
			check(t, LogStore{LogStore: bolt}.StoreLog(testEntry(index+1)))
		}
	})
	check(t, CheckBoltFile(path, time.Second))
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
			if err := CheckBoltFile(path, time.Second); !isDamage(err) {
				t.Errorf("got %v; want damage", err)
			}
		})
	}
}

func TestLockedFileIsNotDamaged(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.db")
	withStore(t, path, func(*raftboltdb.BoltStore) {
		if err := CheckBoltFile(path, time.Millisecond); err == nil || isDamage(err) {
			t.Errorf("got %v; want a timeout", err)
		}
	})
}
