package data

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
)

// store writes a backup with the given manifest and arbitrary content to dir.
func store(t *testing.T, dir string, m Manifest) stored {
	t.Helper()
	m.Size, m.SHA256, m.File = 1, "unchecked", m.fileName()
	path := filepath.Join(dir, m.File)
	if err := errors.Join(os.WriteFile(path, []byte("x"), 0o600), m.save(path)); err != nil {
		t.Fatal(err)
	}
	return stored{path, m}
}

func hoursAgo(n int) time.Time {
	return time.Now().UTC().Truncate(time.Second).Add(-time.Duration(n) * time.Hour)
}

func TestNightlyPruningKeepsTheLastBackupBeforeADrop(t *testing.T) {
	for name, c := range map[string]struct{ nightly, want []int64 }{
		"steady data":           {[]int64{100, 90, 110, 100, 95}, []int64{95, 100}},
		"a flush":               {[]int64{900, 1000, 0, 0, 0, 0}, []int64{0, 0, 1000}},
		"slow growth after it":  {[]int64{1000, 0, 10, 20, 30}, []int64{30, 20, 1000}},
		"a second flush":        {[]int64{1000, 0, 20, 0, 0, 0}, []int64{0, 0, 20, 1000}},
		"the data has returned": {[]int64{1000, 0, 0, 990, 995}, []int64{995, 990}},
	} {
		dir := t.TempDir()
		for night, keys := range c.nightly {
			newest := store(t, dir, Manifest{Master: "m", Time: hoursAgo(100 - night), Keys: keys})
			if _, _, err := prune(newest, 2); err != nil {
				t.Fatal(err)
			}
		}
		d, err := readDirectory(dir)
		var got []int64
		for _, b := range d.backups {
			got = append(got, b.Keys)
		}
		if err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%s: the remaining backups have %v keys, %v; want %v", name, got, err, c.want)
		}
	}
}

func TestPruningDeletesOnlyItsOwnBackups(t *testing.T) {
	dir := t.TempDir()
	expired := store(t, dir, Manifest{Master: "m", Time: hoursAgo(9)})
	store(t, dir, Manifest{Master: "m-2", Time: hoursAgo(8)})
	store(t, dir, Manifest{Master: "m", ClusterID: "other", Time: hoursAgo(7)})
	store(t, dir, Manifest{Master: "m", BeforeRestore: true, Time: hoursAgo(6)})
	store(t, dir, Manifest{Master: "m", Time: hoursAgo(-1)}) // from a host whose clock is ahead
	renamed, to := store(t, dir, Manifest{Master: "m", Time: hoursAgo(5)}), filepath.Join(dir, "keep.rdb")
	err := errors.Join(os.Rename(renamed.Path, to), os.Rename(renamed.Path+manifestSuffix, to+manifestSuffix),
		os.WriteFile(filepath.Join(dir, "m-20200101T000000.000Z.rdb"), nil, 0o600))
	if err != nil {
		t.Fatal(err)
	}

	deleted, _, err := prune(store(t, dir, Manifest{Master: "m", Time: hoursAgo(0)}), 1)
	if err != nil || len(deleted) != 1 || deleted[0].Path != expired.Path {
		t.Errorf("deleted %v, %v; want only %s", deleted, err, expired.Path)
	}
	const wantFiles = 6*2 + 1 // six backups with their manifests, and the file without one
	if files, _ := os.ReadDir(dir); len(files) != wantFiles {
		t.Errorf("the directory has %v; want %d files", files, wantFiles)
	}
}

func TestMaxAgeAppliesToTheNewestIntactBackupOfEachMaster(t *testing.T) {
	dir := t.TempDir()
	check := func(situation, dir string, want int) {
		t.Helper()
		err := List(&console.Console{Out: io.Discard, Err: io.Discard}, dir, 26*time.Hour)
		if got := exit.Code(err, false, false); got != want {
			t.Errorf("%s: exit code %d, %v; want %d", situation, got, err, want)
		}
	}
	check("no directory", filepath.Join(dir, "absent"), exit.CheckFailed)
	check("no backup", dir, exit.CheckFailed)
	store(t, dir, Manifest{Master: "a/b", Time: hoursAgo(30)})
	check("an old backup", dir, exit.CheckFailed)
	store(t, dir, Manifest{Master: "other", Time: hoursAgo(1)})
	check("a recent backup of another master", dir, exit.CheckFailed)
	store(t, dir, Manifest{Master: "a/b", Time: hoursAgo(1), BeforeRestore: true})
	check("a recent backup that a restore made", dir, exit.CheckFailed)
	recent := store(t, dir, Manifest{Master: "a/b", Time: hoursAgo(2)})
	check("recent backups of both", dir, exit.OK)
	metadata := filepath.Join(dir, "._"+filepath.Base(recent.Path))
	if err := os.WriteFile(metadata, []byte("\x00\x05\x16\x07\x00\x02\x00\x00Mac OS X"), 0o600); err != nil {
		t.Fatal(err)
	}
	check("a metadata file of macOS", dir, exit.OK)
	if err := os.Truncate(recent.Path, 0); err != nil {
		t.Fatal(err)
	}
	check("a truncated recent backup", dir, exit.CheckFailed)
}

func TestAOFBaseIsRecognizedByItsName(t *testing.T) {
	dir := t.TempDir()
	base, link := filepath.Join(dir, "appendonly.aof.2.base.rdb"), filepath.Join(dir, "link.rdb")
	plain := filepath.Join(dir, "database.rdb")
	content := []byte("REDIS0009\xff" + strings.Repeat("\x00", 8))
	err := errors.Join(os.WriteFile(base, content, 0o600), os.WriteFile(plain, content, 0o600), os.Symlink(base, link))
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]bool{base: true, link: true, plain: false} {
		var notices strings.Builder
		err := Verify(&console.Console{Out: io.Discard, Err: &notices}, path)
		if err != nil || strings.Contains(notices.String(), "first part of an AOF") != want {
			t.Errorf("%s: got %q, %v; want a warning about an AOF: %t", path, notices.String(), err, want)
		}
	}
}

func TestDisklessTransferEndsAtItsMarker(t *testing.T) {
	marker := strings.Repeat("ab", 20)
	file := strings.Repeat("data", 50) + marker[:39] + "more"
	for name, split := range map[string]func(io.Reader) io.Reader{
		"byte by byte": iotest.OneByteReader, "in one read": iotest.DataErrReader,
	} {
		var out bytes.Buffer
		if err := copyUntilMarker(&out, split(strings.NewReader(file+marker)), []byte(marker)); err != nil ||
			out.String() != file {
			t.Errorf("%s: got %q, %v; want %q", name, out.String(), err, file)
		}
		err := copyUntilMarker(io.Discard, split(strings.NewReader(file+marker[:39])), []byte(marker))
		if !errors.Is(err, errClosedEarly) {
			t.Errorf("%s, without the last byte: %v; want %v", name, err, errClosedEarly)
		}
	}
}
