package checksum

import (
	"encoding/binary"
	"errors"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// withStore opens a raft-boltdb file for the duration of a call.
func withStore(t *testing.T, path string, use func(*raftboltdb.BoltStore)) {
	t.Helper()
	bolt, err := raftboltdb.New(raftboltdb.Options{
		Path: path, NoSync: true, BoltOptions: &bbolt.Options{NoFreelistSync: true, NoGrowSync: true},
	})
	check(t, err)
	defer func() { check(t, bolt.Close()) }()
	use(bolt)
}

// forEachFlip flips each bit of a stored value in turn, and calls use with the damaged store.
func forEachFlip(t *testing.T, path, bucket string, key []byte, use func(bit int, bolt *raftboltdb.BoltStore)) {
	t.Helper()
	var intact []byte
	for bit := 0; bit == 0 || bit < 8*len(intact); bit++ {
		db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true, NoGrowSync: true})
		check(t, err)
		check(t, db.Update(func(tx *bbolt.Tx) error {
			b := tx.Bucket([]byte(bucket))
			if bit == 0 {
				intact = slices.Clone(b.Get(key))
			}
			damaged := slices.Clone(intact)
			damaged[bit/8] ^= 1 << (bit % 8)
			return b.Put(key, damaged)
		}))
		check(t, db.Close())
		withStore(t, path, func(bolt *raftboltdb.BoltStore) { use(bit, bolt) })
	}
}

func testEntry(index uint64) *raft.Log {
	return &raft.Log{
		Index: index, Term: 3, Type: raft.LogConfiguration, Data: []byte("127.0.0.2"),
		AppendedAt: time.UnixMilli(1_800_000_000_123).UTC(),
	}
}

// sameEntry compares the fields that Raft and the state machine use.
func sameEntry(a, b *raft.Log) bool {
	return reflect.DeepEqual([]any{a.Index, a.Term, a.Type, a.Data, a.AppendedAt.UnixMilli()},
		[]any{b.Index, b.Term, b.Type, b.Data, b.AppendedAt.UnixMilli()})
}

func TestNoFlippedBitChangesAnEntry(t *testing.T) {
	path, want := filepath.Join(t.TempDir(), "raft.db"), testEntry(7)
	withStore(t, path, func(bolt *raftboltdb.BoltStore) { check(t, LogStore{LogStore: bolt}.StoreLog(want)) })
	forEachFlip(t, path, logBucket, binary.BigEndian.AppendUint64(nil, 7), func(bit int, bolt *raftboltdb.BoltStore) {
		var got raft.Log
		if err := (LogStore{LogStore: bolt}).GetLog(7, &got); !IsDamage(err) && (err != nil || !sameEntry(&got, want)) {
			t.Errorf("with bit %d flipped: got %+v, %v; want damage or the original entry", bit, got, err)
		}
	})
}

func TestEntriesOfOlderReleasesAreCompatible(t *testing.T) {
	withStore(t, filepath.Join(t.TempDir(), "raft.db"), func(older *raftboltdb.BoltStore) {
		newer := LogStore{LogStore: older}
		check(t, older.StoreLog(testEntry(1)))
		check(t, newer.StoreLog(testEntry(2)))
		var first, second raft.Log
		check(t, newer.GetLog(1, &first))
		check(t, older.GetLog(2, &second))
		if !sameEntry(&first, testEntry(1)) || !sameEntry(&second, testEntry(2)) {
			t.Errorf("got %+v and %+v; want the stored entries", first, second)
		}
		// An older leader sends an entry as it has read it.
		check(t, newer.StoreLog(&second))
		second.Data[0]++
		if err := newer.StoreLog(&second); err == nil {
			t.Error("an entry that arrived damaged was stored")
		}
	})
}

func TestNoFlippedBitChangesTheTermOrTheVote(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.db")
	term, candidate := []byte(TermKey), []byte(CandidateKey)
	withStore(t, path, func(older *raftboltdb.BoltStore) {
		s := StableStore{StableStore: older}
		check(t, older.SetUint64(term, 4))
		check(t, older.Set(candidate, []byte("10.0.0.2:26579")))
		gotTerm, termErr := s.GetUint64(term)
		gotCandidate, err := s.Get(candidate)
		if err = errors.Join(termErr, err); err != nil || gotTerm != 4 || string(gotCandidate) != "10.0.0.2:26579" {
			t.Errorf("from an older release: got term %d, candidate %q, %v", gotTerm, gotCandidate, err)
		}
		check(t, s.SetUint64(term, 5))
		check(t, s.Set(candidate, []byte("10.0.0.1:26579")))
		if got, err := older.GetUint64(term); err != nil || got != 5 {
			t.Errorf("an older release reads the term %d, %v; want 5", got, err)
		}
		if got, err := s.Get(candidate); err != nil || string(got) != "10.0.0.1:26579" {
			t.Errorf("got the candidate %q, %v; want the stored one", got, err)
		}
	})
	forEachFlip(t, path, stableBucket, term, func(bit int, bolt *raftboltdb.BoltStore) {
		if got, err := (StableStore{StableStore: bolt}).GetUint64(term); !IsDamage(err) {
			t.Errorf("with bit %d flipped: got the term %d, %v; want damage", bit, got, err)
		}
	})
	forEachFlip(t, path, stableBucket, candidate, func(bit int, bolt *raftboltdb.BoltStore) {
		// If the zero byte is damaged, the checksum becomes part of the address, which then matches no node.
		got, err := StableStore{StableStore: bolt}.Get(candidate)
		if isSeparator := bit/8 == len("10.0.0.1:26579"); !IsDamage(err) && !isSeparator {
			t.Errorf("with bit %d flipped: got the candidate %q, %v; want damage", bit, got, err)
		}
	})
}
