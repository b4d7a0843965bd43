package provision

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
)

// installedFile is a file that [replacement.put] has handled.
type installedFile struct {
	Path string `json:"path"`
	// Changed is false if the file already had the right content.
	Changed bool `json:"changed"`
	// Backup is the path of the previous version, if there was a different one.
	Backup string `json:"backup,omitempty"`
}

// replacement replaces files, each of them atomically, and can restore the previous ones.
type replacement struct {
	files []installedFile
	// dirs are the directories that were created.
	dirs []string
}

// put gives the file at path a content, an owner and a mode. It keeps a different previous content as PATH.bak.N.
func (r *replacement) put(path, content string, owner Account, mode fs.FileMode) error {
	if err := r.makeDir(filepath.Dir(path)); err != nil {
		return err
	}
	file := installedFile{Path: path}
	previous, err := os.ReadFile(path)
	file.Changed = err != nil || string(previous) != content
	// The rename also corrects the owner and mode of an unchanged file, and never follows a symbolic link.
	tmp, err := writeTemp(path, content, owner, mode)
	if err != nil {
		return err
	}
	if file.Changed && exists(path) {
		file.Backup, err = linkBackup(path)
	}
	if err == nil {
		err = os.Rename(tmp, path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(tmp))
	}
	r.files = append(r.files, file)
	return atomicfile.SyncDir(filepath.Dir(path))
}

// makeDir creates a directory that every user may enter, regardless of the umask. Its parent must exist.
func (r *replacement) makeDir(dir string) error {
	if exists(dir) {
		return nil
	}
	const mode = 0o755
	if err := os.Mkdir(dir, mode); err != nil {
		return err
	}
	r.dirs = append(r.dirs, dir)
	return os.Chmod(dir, mode)
}

// writeTemp writes a new file in the directory of path, and returns its name.
func writeTemp(path, content string, owner Account, mode fs.FileMode) (string, error) {
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*")
	if err != nil {
		return "", err
	}
	_, err = f.WriteString(content)
	if err = errors.Join(err, f.Chown(owner.UID, owner.GID), f.Chmod(mode), f.Sync(), f.Close()); err != nil {
		return "", errors.Join(err, os.Remove(f.Name()))
	}
	return f.Name(), nil
}

// linkBackup gives a file a second name that is still free. Unlike a copy, a link keeps the owner and the mode.
func linkBackup(path string) (string, error) {
	for n := 1; ; n++ {
		backup := fmt.Sprintf("%s.bak.%d", path, n)
		if err := os.Link(path, backup); !errors.Is(err, fs.ErrExist) {
			return backup, err
		}
	}
}

// undo restores the previous contents, and removes the new files and directories.
func (r *replacement) undo() error {
	var errs []error
	for _, f := range r.files {
		switch {
		case f.Backup != "":
			errs = append(errs, os.Rename(f.Backup, f.Path))
		case f.Changed:
			errs = append(errs, os.Remove(f.Path))
		}
	}
	for _, dir := range slices.Backward(r.dirs) {
		errs = append(errs, os.Remove(dir))
	}
	return errors.Join(errs...)
}
