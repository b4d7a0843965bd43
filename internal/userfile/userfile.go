// Package userfile reads the small files that a user supplies, such as configuration files, secrets, certificates
// and templates. A path is never a pattern. It may name a pipe or a device, so the size is checked while reading.
package userfile

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
)

// MaxSize is the size limit in bytes. It keeps a wrong path from exhausting the memory.
const MaxSize = 64 << 20

// ByteOrderMark is the invisible prefix that some editors give to a UTF-8 file.
const ByteOrderMark = "\ufeff"

var errTooLarge = fmt.Errorf("the file is larger than the limit of %d MiB; check that this is the right file",
	MaxSize>>20)

// Read returns the content of a file without its byte order mark. Errors name the file.
func Read(path string) (string, error) {
	content, err := ReadVerbatim(path)
	return strings.TrimPrefix(content, ByteOrderMark), err
}

// ReadStream is like [Read] for input that is already open, such as stdin.
func ReadStream(r io.Reader, name string) (string, error) {
	content, err := readLimited(r, name)
	return strings.TrimPrefix(content, ByteOrderMark), err
}

// ReadVerbatim is like [Read], but keeps the byte order mark. It is for a file that is compared or written back.
func ReadVerbatim(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }() // The file was only read.
	return readLimited(f, path)
}

// TrimSecret returns the secret in the verbatim content of a file: everything but the byte order mark and the white
// space around it.
func TrimSecret(content string) string {
	return strings.TrimSpace(strings.TrimPrefix(content, ByteOrderMark))
}

func readLimited(r io.Reader, name string) (string, error) {
	content, err := io.ReadAll(io.LimitReader(r, MaxSize+1))
	switch {
	case err != nil:
		return "", err
	case len(content) > MaxSize:
		return "", &fs.PathError{Op: "read", Path: name, Err: errTooLarge}
	}
	return string(content), nil
}
