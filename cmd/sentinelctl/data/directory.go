package data

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// stored is a backup in a directory.
type stored struct {
	Path string `json:"path"`
	Manifest
}

// readDirectory returns the backups in dir, newest first. It ignores RDB files without a manifest.
// damaged has an error for each backup whose manifest is unreadable, or whose file is missing or has
// the wrong size.
func readDirectory(dir string) (backups []stored, damaged []error, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, nil, err
	}
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), ".rdb"+manifestSuffix) {
			continue
		}
		path := filepath.Join(dir, strings.TrimSuffix(e.Name(), manifestSuffix))
		m, err := readManifest(path)
		if m != nil {
			err = checkSize(path, m.Size)
		}
		if err != nil {
			damaged = append(damaged, err)
		} else if m != nil {
			backups = append(backups, stored{path, *m})
		}
	}
	slices.SortFunc(backups, func(a, b stored) int { return b.Time.Compare(a.Time) })
	return backups, damaged, nil
}

func checkSize(path string, want int64) error {
	file, err := os.Stat(path)
	if err == nil && file.Size() != want {
		return fmt.Errorf("%s has %d bytes, but its manifest lists %d", path, file.Size(), want)
	}
	return err
}
