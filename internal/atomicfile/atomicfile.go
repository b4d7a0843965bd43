// Package atomicfile replaces files atomically.
package atomicfile

import (
	"bufio"
	"cmp"
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/raftsentinel/raftsentinel/internal/private"
)

// Write replaces the file at path with the output of write, readable only by its owner. After a
// crash or an error, the file has either its old or its new content. The new content is first
// written to tmp, which must be in the same directory and may be left behind after an error.
func Write(path, tmp string, write func(io.Writer) error) error {
	f, err := os.OpenFile(tmp, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_ = private.Output(f) // A leftover file keeps its mode. Some file systems cannot change a mode.
	out := bufio.NewWriterSize(f, 64<<10)
	if err = write(out); err == nil {
		err = cmp.Or(out.Flush(), f.Sync())
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := os.Rename(tmp, path); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// SyncDir fsyncs a directory, so that its new, renamed and deleted files survive a power failure.
func SyncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
