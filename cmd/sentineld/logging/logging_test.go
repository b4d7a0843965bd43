package logging

import (
	"bytes"
	"fmt"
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
