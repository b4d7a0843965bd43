package checksum

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/hashicorp/raft"
	bolterrors "go.etcd.io/bbolt/errors"
)

// LogStore adds a checksum to each entry that it stores, and verifies it on each read. The checksum
// is in the entry's Extensions, which older releases store and replicate unchanged.
type LogStore struct {
	raft.LogStore
	// Path is the file that errors name.
	Path string
}

// entrySum returns the checksum of all fields of an entry that affect Raft or the state.
func entrySum(l *raft.Log) []byte {
	head := make([]byte, 0, 32)
	head = binary.BigEndian.AppendUint64(head, l.Index)
	head = binary.BigEndian.AppendUint64(head, l.Term)
	head = binary.BigEndian.AppendUint64(head, uint64(l.AppendedAt.UnixMilli()))
	head = append(head, byte(l.Type))
	return binary.BigEndian.AppendUint32(nil, crc32.Update(crc32.Checksum(head, castagnoli), castagnoli, l.Data))
}

// Covers reports whether an entry has a checksum. Entries from older releases have none.
func Covers(l *raft.Log) bool { return len(l.Extensions) > 0 }

// isIntact reports whether an entry matches its checksum, or has none.
func isIntact(l *raft.Log) bool {
	return !Covers(l) || bytes.Equal(l.Extensions, entrySum(l))
}

// GetLog implements raft.LogStore. It returns a [DamageError] if the entry cannot be decoded or does
// not match its checksum.
func (s LogStore) GetLog(index uint64, into *raft.Log) error {
	var l raft.Log
	switch err := s.LogStore.GetLog(index, &l); {
	case errors.Is(err, raft.ErrLogNotFound), errors.Is(err, bolterrors.ErrDatabaseNotOpen), IsDamage(err):
		return err
	case err != nil:
		return Damaged(s.Path, "log entry %d cannot be decoded", index)
	case l.Index != index || !isIntact(&l):
		return Damaged(s.Path, "log entry %d does not match its checksum", index)
	}
	*into = l
	return nil
}

// StoreLog implements raft.LogStore.
func (s LogStore) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. It adds the checksums to the caller's entries, so that Raft's
// cache has them too, and the entries carry them to the followers. It refuses an entry that arrives
// with a wrong checksum, because a leader of an older release sends entries without verifying them.
func (s LogStore) StoreLogs(logs []*raft.Log) error {
	for _, l := range logs {
		switch {
		case !Covers(l):
			l.Extensions = entrySum(l)
		case !isIntact(l):
			return fmt.Errorf("the leader sent a damaged log entry, %d: replace the leader's node", l.Index)
		}
	}
	return s.LogStore.StoreLogs(logs)
}
