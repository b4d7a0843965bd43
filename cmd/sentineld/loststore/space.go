package loststore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/internal/lostwrites"
)

const (
	// volumeShare limits the files to a quarter of the volume.
	volumeShare = 4
	// assumedVolume is the size of a volume that cannot be measured.
	assumedVolume = 4 << 30
	// reservedBytes is the free disk space that is required to save a file, because the Raft log is
	// on the same disk. One file takes about 64 MiB at most.
	reservedBytes = 128 << 20
)

// shortfall returns how many bytes must be deleted before the files can have the given total size, and the limit
// that requires it. The number is not positive if they fit.
func shortfall(disk doctor.Disk, total int64) (bytes int64, limit error) {
	if disk.Unknown != "" {
		disk.Size, disk.Free = assumedVolume, assumedVolume
	}
	quota := disk.Size / volumeShare
	if reservedBytes-disk.Free > total-quota {
		return reservedBytes - disk.Free, fmt.Errorf(
			"%s has only %d MiB free, and %d MiB are reserved for the Raft log; free up disk space",
			disk.Dir, disk.Free>>20, reservedBytes>>20)
	}
	return total - quota, fmt.Errorf(
		"the files in %s would exceed %d MiB, a quarter of the volume; resolve the files that "+
			"sentinelctl lost-writes list shows, or enlarge the volume", disk.Dir, quota>>20)
}

// makeRoom deletes the oldest resolved files until a file of the given size fits at path. If deleting all of them
// would not be enough, it deletes none and returns an error.
func (l *Store) makeRoom(path string, size int64) error {
	files, err := l.filesOldestFirst()
	if err != nil {
		return err
	}
	files = slices.DeleteFunc(files, func(f fs.FileInfo) bool { return f.Name() == filepath.Base(path) })
	total := size
	for _, f := range files {
		total += f.Size()
	}
	missing, limit := shortfall(l.diskOf(l.dir), total)
	var expendable []string
	for _, f := range files {
		// Saves are serialized, so a temporary file is the leftover of a crash.
		if missing > 0 && (lostwrites.IsDone(f.Name()) || strings.HasSuffix(f.Name(), tmpSuffix)) {
			expendable = append(expendable, filepath.Join(l.dir, f.Name()))
			missing -= f.Size()
		}
	}
	if missing > 0 {
		return limit
	}
	for _, old := range expendable {
		err = errors.Join(err, removeResolved(old, path))
	}
	return err
}

// removeResolved deletes a resolved file. It keeps the journal if a later copy of the same writes needs it: an
// unresolved file, or the file that is about to be saved at next.
func removeResolved(path, next string) error {
	unresolved := lostwrites.OriginalPath(path)
	_, err := os.Stat(unresolved)
	if errors.Is(err, fs.ErrNotExist) && unresolved != next {
		return errors.Join(os.RemoveAll(path), os.RemoveAll(lostwrites.JournalPath(path)))
	}
	return os.RemoveAll(path)
}

// filesOldestFirst lists all regular files of the store, including journals.
func (l *Store) filesOldestFirst() (files []fs.FileInfo, err error) {
	entries, err := os.ReadDir(l.dir)
	for _, e := range entries {
		// An error means that the file was just renamed or removed.
		if info, err := e.Info(); err == nil && info.Mode().IsRegular() {
			files = append(files, info)
		}
	}
	slices.SortFunc(files, func(a, b fs.FileInfo) int { return a.ModTime().Compare(b.ModTime()) })
	return files, err
}
