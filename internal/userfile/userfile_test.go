package userfile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestReadChangesNothingButTheByteOrderMark(t *testing.T) {
	dir := t.TempDir()
	binary := "\xff\xfe\x00\r\n" + strings.Repeat("x", 1<<17)
	for _, c := range []struct{ name, content, want string }{
		{"file1", "plain\r\n", "plain\r\n"},
		{"file[1]", ByteOrderMark + "marked", "marked"},
		{"file*", binary, binary},
	} {
		path := filepath.Join(dir, c.name)
		if err := os.WriteFile(path, []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := Read(path); got != c.want || err != nil {
			t.Errorf("%s: got %.20q, %v; want %.20q", c.name, got, err, c.want)
		}
	}
}

func TestReadAcceptsPipesAndTheNullDevice(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Close() }()
	go func() {
		_, _ = w.WriteString(ByteOrderMark + "piped")
		_ = w.Close()
	}()
	for path, want := range map[string]string{fmt.Sprint("/dev/fd/", r.Fd()): "piped", os.DevNull: ""} {
		if got, err := Read(path); got != want || err != nil {
			t.Errorf("%s: got %q, %v; want %q", path, got, err, want)
		}
	}
}

func TestReadRefusesEndlessInput(t *testing.T) {
	const want = "read /dev/zero: the file is larger than the limit of 64 MiB"
	if _, err := Read("/dev/zero"); err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("got %v; want %q", err, want)
	}
}
