package checksum

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/hashicorp/raft"
)

// These are the keys under which hashicorp/raft stores the term and the vote.
const (
	TermKey      = "CurrentTerm"
	VoteTermKey  = "LastVoteTerm"
	CandidateKey = "LastVoteCand"
)

// numberSize is the length of a stored term in bytes.
const numberSize = 8

// StableStore appends a zero byte and a checksum to the term and the vote, and verifies them on each
// read. An older release reads only the first eight bytes of a term. It does not recognize the
// candidate of the last vote, and therefore refuses to repeat that vote, which is safe.
type StableStore struct {
	raft.StableStore
	// Path is the file that errors name.
	Path string
}

// withSum returns a value as it is stored.
func withSum(key, value []byte) []byte {
	sum := crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value)
	return binary.BigEndian.AppendUint32(slices.Concat(value, []byte{0}), sum)
}

// verify returns a stored value without its checksum, which it must have.
func (s StableStore) verify(key, stored []byte) ([]byte, error) {
	value := stored[:max(0, len(stored)-size-1)]
	if !bytes.Equal(stored, withSum(key, value)) {
		return nil, Damaged(s.Path, "the value of %s does not match its checksum", key)
	}
	return value, nil
}

// Set implements raft.StableStore. The value must not contain a zero byte.
func (s StableStore) Set(key, value []byte) error { return s.StableStore.Set(key, withSum(key, value)) }

// Get implements raft.StableStore. It returns a [DamageError] if the value does not match its
// checksum.
func (s StableStore) Get(key []byte) ([]byte, error) {
	stored, err := s.StableStore.Get(key)
	if err != nil || !slices.Contains(stored, 0) { // An older release wrote it.
		return stored, err
	}
	return s.verify(key, stored)
}

// SetUint64 implements raft.StableStore.
func (s StableStore) SetUint64(key []byte, value uint64) error {
	return s.StableStore.Set(key, withSum(key, binary.BigEndian.AppendUint64(nil, value)))
}

// GetUint64 implements raft.StableStore. It returns a [DamageError] if the value does not match its
// checksum.
func (s StableStore) GetUint64(key []byte) (uint64, error) {
	value, err := s.StableStore.Get(key)
	if err == nil && len(value) != numberSize { // Otherwise, an older release wrote it.
		value, err = s.verify(key, value)
	}
	if err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(value), nil
}
