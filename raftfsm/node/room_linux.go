package node

import (
	"errors"
	"os"
	"syscall"
)

// fallocKeepSize is FALLOC_FL_KEEP_SIZE: the file keeps its length, and what it has beyond it is written when it grows.
const fallocKeepSize = 1

// preallocate allocates the blocks of a file and room more, and returns its size. It does nothing where the size is still as it was, or the file system
// cannot do that.
func preallocate(path string, was, room int64) (size int64, err error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return was, err
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil || info.Size() == was {
		return was, err
	}
	err = syscall.Fallocate(int(f.Fd()), fallocKeepSize, 0, info.Size()+room)
	if err != nil && !errors.Is(err, syscall.EOPNOTSUPP) {
		return was, err
	}
	return info.Size(), nil
}

// hasLessFreeSpace reports whether the file system of a directory has fewer bytes free. One that tells no size has enough.
func hasLessFreeSpace(dir string, bytes uint64) bool {
	var fs syscall.Statfs_t
	return syscall.Statfs(dir, &fs) == nil && fs.Blocks > 0 && fs.Bavail*uint64(fs.Bsize) < bytes
}
