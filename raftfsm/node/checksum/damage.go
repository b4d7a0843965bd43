// Package checksum detects damage to the files in which Raft keeps its state. raft-boltdb stores
// entries, the term and the vote without checksums, and Raft's snapshot store has none for its
// metadata. The checksums are stored where older releases ignore them, and data without a checksum
// is accepted, so that upgrades and rollbacks work.
package checksum

import (
	"errors"
	"fmt"
	"hash/crc32"
)

// size is the length of a checksum in bytes.
const size = crc32.Size

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// DamageError reports that a file no longer contains the data that was written to it.
type DamageError struct {
	// Path is the damaged file, or the directory of a damaged snapshot.
	Path   string
	Detail string
}

// Damaged returns a [DamageError] with a formatted detail.
func Damaged(path, format string, args ...any) error {
	return &DamageError{Path: path, Detail: fmt.Sprintf(format, args...)}
}

func (e *DamageError) Error() string { return e.Path + " is damaged: " + e.Detail }

// IsDamage reports whether err was caused by a damaged file.
func IsDamage(err error) bool {
	_, ok := errors.AsType[*DamageError](err)
	return ok
}
