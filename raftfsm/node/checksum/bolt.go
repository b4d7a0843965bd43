package checksum

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"os"
	"runtime/debug"
	"slices"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

// These are the buckets of raft-boltdb.
const (
	logBucket    = "logs"
	stableBucket = "conf"
)

// CheckBoltFile returns a [DamageError] if the structure of a raft-boltdb file is damaged. Call it
// before opening the file for writing, because bbolt then checks the structure itself, and reports
// damage with a panic that cannot be recovered. lockTimeout limits the wait for another process to
// release the file.
func CheckBoltFile(path string, lockTimeout time.Duration) (err error) {
	// bbolt maps the file into memory, so a truncated or unreadable file causes a memory fault.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = Damaged(path, "a page cannot be read (%v)", p)
		}
	}()
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true, Timeout: lockTimeout})
	if err != nil {
		if errors.Is(err, bolterrors.ErrTimeout) || isEnvironmental(err) {
			return err
		}
		return Damaged(path, "it cannot be opened (%v)", err)
	}
	defer func() { _ = db.Close() }()
	if err := checkMetaPages(path, db.Info().PageSize); err != nil {
		return err
	}
	if err := db.View(checkBuckets); err != nil {
		return Damaged(path, "%v", err)
	}
	return nil
}

// isEnvironmental reports whether an error from reading a file is no evidence of damage, such as a
// missing permission or a lack of file descriptors.
func isEnvironmental(err error) bool {
	errno, ok := errors.AsType[syscall.Errno](err)
	return ok && errno != syscall.EIO && !errors.Is(err, fs.ErrNotExist)
}

// checkMetaPages verifies both meta pages of a bbolt file. If one is damaged, bbolt silently uses the
// other, which may undo the last transaction: an acknowledged entry, or a vote. A power failure does
// not damage a meta page, because its content fits into one sector.
func checkMetaPages(path string, pageSize int) error {
	const pageHeaderSize, summedSize = 16, 56
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	for page := range 2 {
		var meta [summedSize + 8]byte
		if _, err := f.ReadAt(meta[:], int64(page*pageSize+pageHeaderSize)); err != nil {
			return Damaged(path, "meta page %d cannot be read (%v)", page, err)
		}
		sum := fnv.New64a()
		sum.Write(meta[:summedSize])
		if sum.Sum64() != binary.NativeEndian.Uint64(meta[summedSize:]) {
			return Damaged(path, "meta page %d does not match its checksum", page)
		}
	}
	return nil
}

// checkBuckets checks that the file has only the buckets and keys that Raft writes. If a name were
// damaged, its data would seem never to have been written.
func checkBuckets(tx *bbolt.Tx) error {
	return tx.ForEach(func(name []byte, b *bbolt.Bucket) error {
		switch {
		case b != nil && string(name) == logBucket:
			return checkKeys(b, func(key []byte) bool { return len(key) == numberSize })
		case b != nil && string(name) == stableBucket:
			return checkKeys(b, func(key []byte) bool {
				return slices.Contains([]string{TermKey, VoteTermKey, CandidateKey}, string(key))
			})
		}
		return errors.New("the name of a bucket is invalid")
	})
}

// checkKeys checks that the keys of a bucket are valid and in order, and that a search finds each.
// It reads every value, so that later reads cannot cause a memory fault.
func checkKeys(b *bbolt.Bucket, isValid func(key []byte) bool) error {
	var previous []byte
	return b.ForEach(func(key, value []byte) error {
		if !isValid(key) || bytes.Compare(previous, key) >= 0 || value == nil ||
			!bytes.Equal(b.Get(key), bytes.Clone(value)) {
			return fmt.Errorf("the key after %#x is invalid", previous)
		}
		previous = key
		return nil
	})
}
