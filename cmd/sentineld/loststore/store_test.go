package loststore

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/internal/lostwrites"
)

func TestSaveWritesAPrivateFileAtomically(t *testing.T) {
	l := New(t.TempDir())
	writeText := func(text string) func(io.Writer) error {
		return func(out io.Writer) error {
			_, err := io.WriteString(out, text)
			return err
		}
	}
	path, err := l.Save("a", writeText("one"))
	if err != nil {
		t.Fatal(err)
	}
	no := errors.New("no")
	if path, err := l.Save("a", func(out io.Writer) error {
		return errors.Join(writeText("two")(out), no)
	}); path != "" ||
		!errors.Is(err, no) {
		t.Errorf("got %q, %v; want no file and %v", path, err, no)
	}
	file, statErr := os.Stat(path)
	text, err := os.ReadFile(path)
	if statErr != nil || err != nil || string(text) != "one" || file.Mode() != 0o600 {
		t.Errorf("got %v, %q, %v; want the contents of the first write and mode 0600", file, text,
			errors.Join(statErr, err))
	}
	if all, err := os.ReadDir(l.dir); err != nil || len(all) != 1 {
		t.Errorf("got %v, %v; want one file", all, err)
	}
	if _, err := New("").Save("a", writeText("one")); !errors.Is(err, errNoDir) {
		t.Errorf("got %v; want %v", err, errNoDir)
	}
}

// storeOnVolume returns a store on a volume with the given free space, of which the files may use 1000 bytes. It has
// files with the given names, the oldest first, that each have the given size.
func storeOnVolume(t *testing.T, free int64, size int, names ...string) *Store {
	t.Helper()
	l := New(t.TempDir())
	l.diskOf = func(dir string) doctor.Disk { return doctor.Disk{Dir: dir, Size: 4000, Free: free} }
	if err := os.Mkdir(l.dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for i, name := range names {
		path, at := filepath.Join(l.dir, name), time.Unix(int64(1000+i), 0)
		if err := errors.Join(os.WriteFile(path, make([]byte, size), 0o600), os.Chtimes(path, at, at)); err != nil {
			t.Fatal(err)
		}
	}
	return l
}

func saveText(l *Store, name, text string) (string, error) {
	return l.Save(name, func(out io.Writer) error {
		_, err := io.WriteString(out, text)
		return err
	})
}

func TestOnlyResolvedFilesAreDeletedForSpace(t *testing.T) {
	const plenty = 1 << 30
	for _, c := range []struct {
		name         string
		free         int64
		before       string // Each file has 200 bytes.
		size         int
		after, limit string
	}{
		{"exactly a quarter", plenty, "a.resp b.resp.done", 600, "a.resp b.resp.done new.resp", ""},
		{
			"the oldest resolved file", plenty, "a.resp c.resp.done b.resp.done", 401,
			"a.resp b.resp.done new.resp", "",
		},
		{"the leftover of a crash", plenty, "a.resp b.resp.tmp", 800, "a.resp new.resp", ""},
		{"a journal goes with its file", plenty, "a.resp.done a.resp.played", 800, "new.resp", ""},
		{
			"the journal of an unresolved copy", plenty, "a.resp.done a.resp a.resp.played", 600,
			"a.resp a.resp.played new.resp", "",
		},
		{
			"unresolved files", plenty, "a.resp a.resp.played b-deletions.resp c.resp.done", 401,
			"a.resp a.resp.played b-deletions.resp c.resp.done", "a quarter of the volume",
		},
		{"a replaced file does not count", plenty, "a.resp new.resp", 800, "a.resp new.resp", ""},
		{"a full disk", reservedBytes - 1, "a.resp", 1, "a.resp", "reserved for the Raft log"},
		{"a full disk with a resolved file", reservedBytes - 1, "a.resp.done", 1, "new.resp", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := storeOnVolume(t, c.free, 200, strings.Fields(c.before)...)
			path, err := saveText(l, "new.resp", strings.Repeat("x", c.size))
			if (path == "") != (c.limit != "") || c.limit != "" && !strings.Contains(fmt.Sprint(err), c.limit) {
				t.Errorf("got %q, %v; want the limit %q", path, err, c.limit)
			}
			left, err := fs.Glob(os.DirFS(l.dir), "*")
			if got := strings.Join(left, " "); err != nil || got != c.after {
				t.Errorf("got %q, %v; want %q", got, err, c.after)
			}
		})
	}
}

func TestNumberOfFilesIsNotLimited(t *testing.T) {
	var names []string
	for i := range 300 {
		names = append(names, fmt.Sprint(i, ".resp"))
	}
	l := storeOnVolume(t, 1<<30, 1, names...)
	if _, err := saveText(l, "new.resp", "x"); err != nil || len(l.Pending()) != len(names)+1 {
		t.Errorf("got %d files, %v; want %d", len(l.Pending()), err, len(names)+1)
	}
}

func TestConcurrentSavesStayWithinTheLimit(t *testing.T) {
	l := storeOnVolume(t, 1<<30, 0)
	var saves sync.WaitGroup
	for i := range 8 {
		saves.Go(func() { _, _ = saveText(l, fmt.Sprint(i, ".resp"), strings.Repeat("x", 300)) })
	}
	saves.Wait()
	if got := l.Pending(); len(got) != 3 {
		t.Errorf("got %q; want three files", got)
	}
}

func TestInterruptedSecondAttemptKeepsTheLongerFile(t *testing.T) {
	l := New(t.TempDir())
	for _, step := range [][2]string{{"ab", "ab"}, {"a", "ab"}, {"abc", "abc"}} {
		path, err := saveText(l, "a.resp", step[0])
		if got, _ := os.ReadFile(path); err != nil || string(got) != step[1] {
			t.Errorf("after saving %q: got %q, %v; want %q", step[0], got, err, step[1])
		}
	}
}

func TestFileWithOnlyExpiriesNeedsNoOperator(t *testing.T) {
	l := New(t.TempDir())
	path, err := saveText(l, "a-deletions.resp", lostwrites.ExpiriesHeader+"*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n")
	if err != nil || len(l.Pending()) > 0 {
		t.Fatalf("got %v, and the unresolved files %q; want none", err, l.Pending())
	}
	if writes, err := lostwrites.Read(path, -1); err != nil || fmt.Sprint(writes) != "[DEL k]" {
		t.Errorf("got %v, %v; want the deletion", writes, err)
	}
}

func TestPendingListsOnlyUnresolvedFiles(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	l := New(".")
	wantPending := func(want ...string) {
		t.Helper()
		for i, name := range want {
			want[i] = filepath.Join(dir, "lost-writes", name)
		}
		if got := l.Pending(); !slices.Equal(got, want) {
			t.Errorf("got %v; want %v", got, want)
		}
	}
	wantPending()
	for _, name := range []string{"a.resp", "a-deletions.resp", "b-deletions.resp", "c.resp.done", "d.resp.tmp"} {
		if _, err := l.Save(name, func(io.Writer) error { return nil }); err != nil {
			t.Fatal(err)
		}
	}
	wantPending("a.resp", "b-deletions.resp")
	for name, ok := range map[string]bool{
		"a.resp": true, "c.resp": true, "c.resp.done": true, "b.resp": false, "d.resp.tmp": false,
	} {
		if _, err := lostwrites.MarkDone(filepath.Join(l.dir, name)); (err == nil) != ok {
			t.Errorf("done %s: %v", name, err)
		}
	}
	wantPending("b-deletions.resp")
}
