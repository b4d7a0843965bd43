package provision

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
)

// installedFile is the planned change of a file.
type installedFile struct {
	Path string `json:"path"`
	// Changed is false if the file already has the right content, owner and mode.
	Changed bool `json:"changed"`
	// Backup is the path of the previous version, if there is a different one.
	Backup string `json:"backup,omitempty"`

	file              hostFile
	previous, content string
	isNew             bool
	owner             Account
	mode              fs.FileMode
}

// compare sets the fields that depend on the present file. It changes nothing on disk.
func (f *installedFile) compare() error {
	info, err := os.Lstat(f.Path)
	if errors.Is(err, fs.ErrNotExist) {
		f.Changed, f.isNew = true, true
		return nil
	}
	if err != nil {
		return err
	}
	previous, err := os.ReadFile(f.Path)
	f.previous = string(previous)
	if err != nil || f.previous != f.content {
		f.Backup = freeBackupPath(f.Path)
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	f.Changed = f.Backup != "" || info.Mode() != f.mode || !ok || f.owner != Account{int(stat.Uid), int(stat.Gid)}
	return nil
}

// freeBackupPath returns the first PATH.bak.N that does not exist.
func freeBackupPath(path string) string {
	for n := 1; ; n++ {
		if backup := fmt.Sprintf("%s.bak.%d", path, n); !exists(backup) {
			return backup
		}
	}
}

// replacement replaces files, each of them atomically, and can restore the previous ones.
type replacement struct {
	files []installedFile
	// dirs are the directories that were created.
	dirs []string
}

// put carries out the change of a file.
func (r *replacement) put(f installedFile) error {
	if !f.Changed {
		return nil
	}
	if err := r.makeDir(filepath.Dir(f.Path)); err != nil {
		return err
	}
	// Unlike chown and chmod, a rename never follows a symbolic link.
	tmp, err := writeTemp(f.Path, f.content, f.owner, f.mode)
	if err != nil {
		return err
	}
	if f.Backup != "" {
		err = os.Link(f.Path, f.Backup) // Unlike a copy, a link keeps the owner and the mode.
	}
	if err == nil {
		err = os.Rename(tmp, f.Path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(tmp))
	}
	r.files = append(r.files, f)
	return atomicfile.SyncDir(filepath.Dir(f.Path))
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

// undo restores the previous contents, and removes the new files and directories.
func (r *replacement) undo() error {
	var errs []error
	for _, f := range r.files {
		switch {
		case f.Backup != "":
			errs = append(errs, os.Rename(f.Backup, f.Path))
		case f.isNew:
			errs = append(errs, os.Remove(f.Path))
		}
	}
	for _, dir := range slices.Backward(r.dirs) {
		errs = append(errs, os.Remove(dir))
	}
	return errors.Join(errs...)
}
