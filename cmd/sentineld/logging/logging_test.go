package logging

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The end of the log is kept, in whole lines and within the size limits.
func TestLogTailKeepsLastWholeLinesWithinSizeLimit(t *testing.T) {
	var all bytes.Buffer
	l, err := Open(&all, "")
	if err != nil {
		t.Fatal(err)
	}
	tail := func() string {
		var out bytes.Buffer
		if err := l.WriteTail(&out); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}
	if tail() != "" {
		t.Error("got text before anything was written, want none")
	}
	for i := range 20000 {
		if _, err := fmt.Fprintf(l, "line %d of many, so that the limit is passed more than once\n", i); err != nil {
			t.Fatal(err)
		}
		if i == 2 && tail() != all.String() {
			t.Errorf("got tail %q, want all lines", tail())
		}
	}
	got := tail()
	if !strings.HasSuffix(all.String(), got) || !strings.HasPrefix(got, "line ") || len(got) < tailSize-100 ||
		len(got) > 2*tailSize {
		t.Errorf("got %d bytes, from %q; want the last whole lines of the log, between %d and %d bytes",
			len(got), got[:min(50, len(got))], tailSize-100, 2*tailSize)
	}
	if _, err := l.Write(bytes.Repeat([]byte("x"), 3*tailSize)); err != nil || len(l.tail) > 2*tailSize {
		t.Errorf("got %d retained bytes, %v; want at most %d bytes", len(l.tail), err, 2*tailSize)
	}
}

func TestLogFollowsItsPath(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var stderr bytes.Buffer
	path := filepath.Join(t.TempDir(), "log")
	sink, err := Open(&stderr, path)
	must(err)
	write := func(line, file, want string) {
		t.Helper()
		fmt.Fprint(sink, line)
		if got, err := os.ReadFile(file); string(got) != want {
			t.Errorf("%s: got %q, %v; want %q", file, got, err, want)
		}
	}
	write("a", path, "a")
	must(os.Rename(path, path+".1"))
	must(os.WriteFile(path, nil, 0o600))
	write("b", path, "b")
	must(os.Remove(path))
	write("c", path, "c")
	must(os.Truncate(path, 0))
	write("d", path, "d")

	must(os.Rename(path, path+".2"))
	must(os.Mkdir(path, 0o700)) // It cannot be opened for writing.
	write("e", path+".2", "de")
	write("f", path+".2", "def")
	if got := stderr.String(); strings.Count(got, "continues in the rotated file") != 1 {
		t.Errorf("got %q on stderr; want one report", got)
	}
	must(os.Remove(path))
	write("g", path, "g")

	must(sink.Close())
	must(os.Remove(path))
	write("h", path, "")
}
