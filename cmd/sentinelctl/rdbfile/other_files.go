package rdbfile

import (
	"bytes"
	"fmt"
)

// otherFiles lists the files that get mistaken for an RDB file, by the bytes at a fixed offset.
var otherFiles = []struct {
	offset      int
	signature   string
	description string
}{
	{0, "\x1f\x8b", "compressed with gzip; decompress it first with gunzip"},
	{0, "\x28\xb5\x2f\xfd", "compressed with zstd; decompress it first with unzstd"},
	{0, "\xfd7zXZ\x00", "compressed with xz; decompress it first with unxz"},
	{0, "BZh", "compressed with bzip2; decompress it first with bunzip2"},
	{0, "\x04\x22\x4d\x18", "compressed with lz4; decompress it first with unlz4"},
	{0, "VCS\x01", "compressed as a whole by Valkey 9.2 or later; load it into a separate Valkey server, " +
		"and run CONFIG SET rdbcompression yes and SAVE to get a plain RDB file"},
	{0, "PK\x03\x04", "a zip archive; extract the file first"},
	{257, "ustar", "a tar archive; extract the file first"},
	{0, "age-encryption.org/", "encrypted with age; decrypt it first"},
	{0, "*2\r\n$6\r\nSELECT\r\n", "an AOF or a lost-writes file"},
}

// identifyOtherFile returns the error for a file that does not start like an RDB file. It names the kind
// of file, if it can.
func identifyOtherFile(start []byte) error {
	if len(start) == 0 {
		return ErrEmpty
	}
	if kind := DescribeOtherFile(start); kind != "" {
		return fmt.Errorf("%w, but %s", ErrNotRDB, kind)
	}
	return ErrNotRDB
}

// DescribeOtherFile recognizes a file that gets mistaken for a backup, such as an archive, by its first
// bytes. It returns the kind of file and how to unpack it, or "" if the kind is unknown.
func DescribeOtherFile(start []byte) string {
	for _, f := range otherFiles {
		if len(start) > f.offset && bytes.HasPrefix(start[f.offset:], []byte(f.signature)) {
			return f.description
		}
	}
	return ""
}
