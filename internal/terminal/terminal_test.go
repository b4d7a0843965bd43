package terminal

import (
	"os"
	"strings"
	"testing"
)

func TestConfirmAcceptsOnlyYes(t *testing.T) {
	for answer, want := range map[string]bool{
		"y\n": true, "YES\n": true, "yes": true, "n\n": false, "\n": false, "": false, "yesterday\n": false,
	} {
		var out strings.Builder
		got, err := Confirm(strings.NewReader(answer), &out, "do it")
		if err != nil || got != want || out.String() != "This will do it.\nContinue? [y/N] " {
			t.Errorf("%q: got %t, %v, %q; want %t and the prompt %q",
				answer, got, err, out.String(), want, "This will do it.\nContinue? [y/N] ")
		}
	}
}

func TestIsTerminalIsFalseForNullDeviceAndPlainReaders(t *testing.T) {
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = null.Close() }()
	if IsTerminal(null) || IsTerminal(strings.NewReader("")) || IsTerminal(nil) {
		t.Error("IsTerminal is true for a reader that is not a terminal")
	}
}

func TestWidthUsesColumnsVariableWithoutTerminal(t *testing.T) {
	file, err := os.Create(t.TempDir() + "/out")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	for columns, want := range map[string]int{"": 0, "100": 100, "5": minWidth, "0": 0, "-1": 0, "wide": 0} {
		t.Setenv("COLUMNS", columns)
		if a, b := Width(file), Width(&strings.Builder{}); a != want || b != want {
			t.Errorf("COLUMNS=%s: got %d for a file and %d for a buffer, want %d", columns, a, b, want)
		}
	}
}
