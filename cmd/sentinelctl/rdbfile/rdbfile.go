// Package rdbfile checks RDB files without decoding their keys. It reads the header, verifies the
// checksum and finds the modules that a file needs, in constant memory.
package rdbfile

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"hash/crc64"
	"io"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/release"
)

// These are the errors of a file that must not be restored.
var (
	ErrEmpty     = errors.New("it is empty")
	ErrNotRDB    = errors.New("it is not an RDB file")
	ErrTruncated = errors.New("the file is truncated")
	ErrChecksum  = errors.New("the file is corrupt: its checksum does not match")
)

// Summary describes a verified RDB file.
type Summary struct {
	Format int
	Size   int64
	SHA256 string
	// HasChecksum is false if the server had rdbchecksum set to no, or if the format has no checksum.
	HasChecksum bool
	// IsAOFBase is set if the server wrote the file as the first part of an AOF.
	IsAOFBase bool
	// Writer, CreatedAt and UsedMemory come from the header, and are zero if it does not have them.
	Writer     release.Release
	CreatedAt  time.Time
	UsedMemory int64
	// ReplID and ReplOffset are the replication ID and offset of the data. They are zero if the server had neither a
	// master nor replicas.
	ReplID     string
	ReplOffset int64
}

// AOFBaseWarning is the warning for a file with [Summary.IsAOFBase].
const AOFBaseWarning = "the file may be only the first part of an AOF, without the writes since the last AOF " +
	"rewrite. " + howToConvertAOF

const howToConvertAOF = "To get a complete RDB file, start a separate Redis server with appendonly yes " +
	"on a copy of all AOF files, and run SAVE"

// PredatesChecksums reports whether the file has a format that ends without a checksum.
func (s Summary) PredatesChecksums() bool { return s.Format < firstChecksumFormat }

const (
	firstChecksumFormat = 5
	bufferSize          = 1 << 20
	// headerLimit is the number of bytes in which the header fields are expected.
	headerLimit = 1024
	// An RDB file ends with opEOF and a checksum of everything before that checksum.
	opEOF        = 0xFF
	checksumSize = 8
	trailerSize  = 1 + checksumSize
	// MarkerSize is the length of the delimiter that ends a diskless transfer.
	MarkerSize = 40
)

// jones is the CRC-64 polynomial of Redis, in reversed notation.
var jones = crc64.MakeTable(0x95AC9329AC4BC9B5)

// Verifier is an io.Writer that checks the RDB file that is written to it.
type Verifier struct {
	size   int64
	header []byte
	// trailer holds the last bytes, which crc does not include yet.
	trailer []byte
	crc     uint64
	sha     hash.Hash
}

// NewVerifier returns a verifier for one file.
func NewVerifier() *Verifier {
	// Package crc64 inverts its state before and after an update. Redis does neither.
	return &Verifier{crc: ^uint64(0), sha: sha256.New()}
}

// Write implements io.Writer, and never fails.
func (v *Verifier) Write(p []byte) (int, error) {
	v.size += int64(len(p))
	v.header = append(v.header, p[:min(len(p), headerLimit-len(v.header))]...)
	_, _ = v.sha.Write(p) // a hash returns no errors
	body := max(0, len(p)-trailerSize)
	if body > 0 {
		v.crc = crc64.Update(crc64.Update(v.crc, jones, v.trailer), jones, p[:body])
		v.trailer = v.trailer[:0]
	}
	v.trailer = append(v.trailer, p[body:]...)
	if excess := len(v.trailer) - trailerSize; excess > 0 {
		v.crc = crc64.Update(v.crc, jones, v.trailer[:excess])
		v.trailer = append(v.trailer[:0], v.trailer[excess:]...)
	}
	return len(p), nil
}

// Finish returns the summary of the bytes written so far, or the reason why they are not a complete
// RDB file.
func (v *Verifier) Finish() (Summary, error) {
	s, ok := parseHeader(v.header)
	if !ok {
		return Summary{}, identifyOtherFile(v.header)
	}
	s.Size, s.SHA256 = v.size, hex.EncodeToString(v.sha.Sum(nil))
	if s.PredatesChecksums() && v.trailer[len(v.trailer)-1] == opEOF {
		return s, nil
	}
	if s.PredatesChecksums() || v.size < magicSize+trailerSize || v.trailer[0] != opEOF {
		if s.IsAOFBase {
			return Summary{}, fmt.Errorf("%w, or is an AOF. %s", ErrTruncated, howToConvertAOF)
		}
		return Summary{}, ErrTruncated
	}
	stored := binary.LittleEndian.Uint64(v.trailer[1:])
	s.HasChecksum = stored != 0
	if s.HasChecksum && stored != ^crc64.Update(v.crc, jones, v.trailer[:1]) {
		return Summary{}, ErrChecksum
	}
	return s, nil
}

// Length returns the length of an RDB file without the hexadecimal delimiter of diskless
// replication, which "redis-cli --rdb -" leaves at the end.
func Length(file io.ReaderAt, size int64) int64 {
	tail := make([]byte, MarkerSize)
	if _, err := file.ReadAt(tail, size-MarkerSize); err != nil {
		return size
	}
	// The real end of an RDB file is never hexadecimal, because it includes the byte 0xFF.
	if _, err := hex.DecodeString(string(tail)); err != nil {
		return size
	}
	return size - MarkerSize
}

// Verify checks the first size bytes of a file, which may end with the delimiter that [Length] describes.
// It copies the bytes to progress as it reads them.
func Verify(file io.ReaderAt, size int64, progress io.Writer) (Summary, error) {
	if _, err := readHeader(io.NewSectionReader(file, 0, size)); err != nil {
		return Summary{}, err
	}
	v := NewVerifier()
	content := io.NewSectionReader(file, 0, Length(file, size))
	if _, err := io.CopyBuffer(io.MultiWriter(v, progress), content, make([]byte, bufferSize)); err != nil {
		return Summary{}, err
	}
	s, err := v.Finish()
	if err == nil && s.PredatesChecksums() {
		// Many values end with the same byte as the file, so only the records reveal a truncation.
		if _, complete := Scan(io.NewSectionReader(file, 0, s.Size)); !complete {
			return Summary{}, ErrTruncated
		}
	}
	return s, err
}
