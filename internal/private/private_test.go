package private

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func wantMode(t *testing.T, path string, want fs.FileMode) {
	t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if got := info.Mode() &^ fs.ModeType; got != want {
		t.Errorf("%s: got mode %v, want %v", path, got, want)
	}
}

func TestTreeKeepsTheOwnersPermissionsAndIgnoresLinks(t *testing.T) {
	dir, outside := t.TempDir(), t.TempDir()
	file := filepath.Join(dir, "file")
	err := errors.Join(os.WriteFile(file, nil, 0o600), os.Chmod(file, 0o766), os.Chmod(dir, 0o775|fs.ModeSticky),
		os.Chmod(outside, 0o755), os.Symlink(outside, filepath.Join(dir, "link")))
	if err = errors.Join(err, Tree(dir), Tree(filepath.Join(dir, "missing"))); err != nil {
		t.Fatal(err)
	}
	wantMode(t, dir, 0o700|fs.ModeSticky)
	wantMode(t, file, 0o700)
	wantMode(t, outside, 0o755)
}

func TestOutputRestrictsOnlyRegularFiles(t *testing.T) {
	for path, want := range map[string]fs.FileMode{filepath.Join(t.TempDir(), "file"): 0o600, t.TempDir(): 0o755} {
		flags := os.O_CREATE
		if _, err := os.Stat(path); err == nil {
			flags = os.O_RDONLY
		}
		f, err := os.OpenFile(path, flags, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(f.Chmod(want|0o044), Output(f), f.Close()); err != nil {
			t.Fatal(err)
		}
		wantMode(t, path, want)
	}
}
