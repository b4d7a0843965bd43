// Package private restricts files to their owner, whatever mode they were created with.
package private

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// shared are the permissions of the group and of other users.
const shared fs.FileMode = 0o077

// Tree restricts a file, or a directory and its contents. It ignores a missing path, symbolic links and special
// files. After an error, it continues with the other files, and returns the first error.
func Tree(path string) error {
	var first error
	// The callback returns no error.
	_ = filepath.Walk(path, func(name string, info fs.FileInfo, err error) error {
		if err == nil && (info.IsDir() || info.Mode().IsRegular()) && info.Mode()&shared != 0 {
			err = os.Chmod(name, info.Mode()&^shared)
		}
		if first == nil && !errors.Is(err, fs.ErrNotExist) {
			first = err
		}
		return nil
	})
	return first
}

// Output restricts the file behind w, such as a redirected stdout. It does nothing unless w is a regular file.
func Output(w io.Writer) error {
	f, ok := w.(*os.File)
	if !ok {
		return nil
	}
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() || info.Mode()&shared == 0 {
		return err
	}
	return f.Chmod(info.Mode() &^ shared)
}
