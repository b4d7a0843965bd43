package data

import (
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// stored is a backup in a directory.
type stored struct {
	Path string `json:"path"`
	Manifest
}

// bareFile is an RDB file without a manifest.
type bareFile struct {
	Path     string    `json:"path"`
	Modified time.Time `json:"modified"`
	Size     int64     `json:"size_bytes"`
}

// directory is the content of a backup directory. Its backups and bare files are sorted newest first.
type directory struct {
	backups []stored
	bare    []bareFile
	// damaged has an error for each backup whose manifest is unreadable, or whose file is missing or has
	// the wrong size.
	damaged []error
	// masters has the master of every file of "data backup", usable or not. A name may be abbreviated.
	masters map[string]bool
}

func readDirectory(dir string) (directory, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return directory{}, err
	}
	paths := map[string]bool{}
	for _, e := range entries {
		name := strings.TrimSuffix(e.Name(), manifestSuffix)
		if strings.EqualFold(filepath.Ext(name), rdbSuffix) && !e.IsDir() && !isAppleDouble(dir, e.Name()) {
			paths[pathIn(dir, name)] = true
		}
	}
	d := directory{backups: []stored{}, bare: []bareFile{}, masters: map[string]bool{}}
	for _, path := range slices.Sorted(maps.Keys(paths)) {
		if err := d.add(path); err != nil {
			d.damaged = append(d.damaged, err)
		}
	}
	slices.SortStableFunc(d.backups, func(a, b stored) int { return b.Time.Compare(a.Time) })
	slices.SortStableFunc(d.bare, func(a, b bareFile) int { return b.Modified.Compare(a.Modified) })
	return d, nil
}

// isAppleDouble reports whether a file only has the metadata that macOS stores next to a copied file. The name alone
// is not enough, because a master's name may begin in the same way.
func isAppleDouble(dir, name string) bool {
	if !strings.HasPrefix(name, "._") {
		return false
	}
	file, err := os.Open(filepath.Join(dir, name))
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }()
	var magic [4]byte
	_, err = io.ReadFull(file, magic[:])
	return err == nil && string(magic[:]) == "\x00\x05\x16\x07"
}

// add records the RDB file at path. It returns an error if the backup is damaged.
func (d *directory) add(path string) error {
	m, err := readManifest(path)
	if m != nil && !m.BeforeRestore {
		d.masters[m.Master] = true
	} else if master := masterInFileName(filepath.Base(path)); m == nil && master != "" {
		d.masters[master] = true
	}
	if err != nil {
		return err
	}
	switch file, err := os.Stat(path); {
	case err != nil:
		return err
	case m == nil:
		d.bare = append(d.bare, bareFile{path, file.ModTime().UTC(), file.Size()})
	case file.Size() != m.Size:
		return fmt.Errorf("%s has %d bytes, but its manifest lists %d", path, file.Size(), m.Size)
	default:
		d.backups = append(d.backups, stored{path, *m})
	}
	return nil
}

// pathIn returns the path of a file in dir, in a form that no command mistakes for a flag.
func pathIn(dir, name string) string {
	path := filepath.Join(dir, name)
	if strings.HasPrefix(path, "-") {
		return "./" + path
	}
	return path
}
