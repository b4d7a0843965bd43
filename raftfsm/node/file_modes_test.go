package node

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
)

// The test must not run in parallel, because the umask belongs to the process.
func TestStoresArePrivateWithAnyUmask(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0))
	dir := t.TempDir()
	st, err := openStoresIn(dir, slog.New(slog.DiscardHandler), nil)
	if err != nil {
		t.Fatal(err)
	}
	sink, err := st.snaps.Create(raft.SnapshotVersionMax, 1, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	r := &Recovery{o: RecoverOptions{Dir: dir}, st: st, setAside: filepath.Join(dir, "aside")}
	if err := errors.Join(sink.Close(), r.copyFiles(), st.Close()); err != nil {
		t.Fatal(err)
	}
	err = fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		info, err := e.Info()
		if err == nil && info.Mode()&0o077 != 0 {
			t.Errorf("%s has mode %v; want no access for other users", name, info.Mode())
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
