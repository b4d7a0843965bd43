package node

import (
	"errors"
	"os"
	"syscall"
)

// fallocKeepSize is FALLOC_FL_KEEP_SIZE. The file keeps its length, and uses the blocks allocated
// beyond it when it grows.
const fallocKeepSize = 1

// preallocate allocates disk blocks for a file and for extra bytes beyond its end, and returns the
// file's size. It does nothing if the size still equals lastSize, or if the file system does not
// support preallocation. After an error it returns lastSize.
func preallocate(path string, lastSize, extra int64) (size int64, err error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return lastSize, err
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil || info.Size() == lastSize {
		return lastSize, err
	}
	err = syscall.Fallocate(int(f.Fd()), fallocKeepSize, 0, info.Size()+extra)
	if err != nil && !errors.Is(err, syscall.EOPNOTSUPP) {
		return lastSize, err
	}
	return info.Size(), nil
}

// hasLessFreeSpace reports whether the file system of dir has fewer than the given bytes available.
// It returns false if the file system reports no size.
func hasLessFreeSpace(dir string, bytes uint64) bool {
	var fs syscall.Statfs_t
	return syscall.Statfs(dir, &fs) == nil && fs.Blocks > 0 && fs.Bavail*uint64(fs.Bsize) < bytes
}
