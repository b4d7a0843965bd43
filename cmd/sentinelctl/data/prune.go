package data

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// farMoreKeys is the factor by which a backup must have more keys than a newer one to be protected.
const farMoreKeys = 2

// selectExpired divides the backups of one master, newest first, that exceed the number keep. The
// latest backup with far more keys than the newest is protected, because the data may have been
// deleted by mistake since. The same applies again to the backups before a protected one, so that a
// second deletion does not expose the first.
func selectExpired(backups []stored, keep int) (expired, protected []stored) {
	baseline := backups[0].Keys
	for i, b := range backups {
		precedesDrop := b.Keys > farMoreKeys*baseline
		if precedesDrop {
			baseline = b.Keys
		}
		switch {
		case i < keep:
		case precedesDrop:
			protected = append(protected, b)
		default:
			expired = append(expired, b)
		}
	}
	return expired, protected
}

// prune deletes the backups that precede newest and exceed the number keep. It considers only the
// intact backups of the same master and cluster that still have their original names, and none that
// a restore made.
func prune(newest stored, keep int) (deleted, protected []stored, err error) {
	d, err := readDirectory(filepath.Dir(newest.Path))
	if err != nil {
		return nil, nil, err
	}
	backups := slices.DeleteFunc(d.backups, func(b stored) bool {
		isSameSeries := b.Master == newest.Master && b.ClusterID == newest.ClusterID && !b.BeforeRestore
		isOriginal := filepath.Base(b.Path) == b.fileName() && manifestPath(b.Path) == b.Path+manifestSuffix
		return !isSameSeries || !isOriginal || !b.Time.Before(newest.Time)
	})
	expired, protected := selectExpired(slices.Insert(backups, 0, newest), keep)
	for _, b := range expired {
		if err := errors.Join(os.Remove(b.Path), os.Remove(b.Path+manifestSuffix)); err != nil {
			return deleted, protected, err
		}
		deleted = append(deleted, b)
	}
	return deleted, protected, nil
}

// abandonedAfter is how long after its last write a partial download counts as abandoned.
const abandonedAfter = time.Hour

// removeAbandoned deletes the partial downloads that killed processes have left in dir. It ignores
// errors, which must not prevent a backup.
func removeAbandoned(dir string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		isPartial := strings.HasPrefix(e.Name(), partialPrefix) && strings.HasSuffix(e.Name(), partialSuffix)
		if file, err := e.Info(); isPartial && err == nil && time.Since(file.ModTime()) > abandonedAfter {
			_ = os.Remove(filepath.Join(dir, e.Name()))
		}
	}
}
