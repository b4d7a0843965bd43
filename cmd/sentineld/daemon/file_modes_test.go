package daemon

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// The test covers every file that a node writes, so a new file must become private or be listed as public.
func TestExistingFilesBecomePrivateAtStartup(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		w.redis.Add(first.String())
		c := w.config(1, 1, "sentinel monitor m 10.9.0.1 6379 1", "logfile "+filepath.Join(w.dir, "n1", "log"))
		r := w.run(c)
		r.master()
		r.stopAndCheck()
		public := []string{".", "applied", "lock", "scripts", "notify.sh", "dump.rdb", "removed-keys"}
		for _, name := range []string{
			"notify.sh", "dump.rdb", "removed-keys", "lost-writes/m.txt", "removed-123/raft.db",
			"set-aside-20260102T030405Z/snapshots/1-2-3/state.bin",
		} {
			path := filepath.Join(c.Dir, name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		each := func(do func(path string, info fs.FileInfo) error) {
			err := filepath.Walk(c.Dir, func(path string, info fs.FileInfo, err error) error {
				if err != nil {
					return err
				}
				return do(path, info)
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		each(func(path string, _ fs.FileInfo) error { return os.Chmod(path, 0o755) })

		r = w.run(c)
		r.master()
		r.stopAndCheck()
		each(func(path string, info fs.FileInfo) error {
			name, err := filepath.Rel(c.Dir, path)
			// The node may have replaced its file "scripts".
			if shared := info.Mode()&0o077 != 0; shared != slices.Contains(public, name) && name != "scripts" {
				t.Errorf("%s has mode %v; want only %v to be readable by others", name, info.Mode(), public)
			}
			return err
		})
	})
}
