// Package terminal asks the person at the terminal whether to go on.
package terminal

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/charmbracelet/x/term"
)

// Confirm says what will be done and reports whether the person agrees.
func Confirm(in io.Reader, out io.Writer, what string) (bool, error) {
	return Ask(in, out, "This will "+what+".\nContinue?")
}

// Ask reports whether the person answers yes. It reads one line and no more, for another question may follow.
func Ask(in io.Reader, out io.Writer, question string) (bool, error) {
	if _, err := fmt.Fprintf(out, "%s [y/N] ", question); err != nil {
		return false, fmt.Errorf("ask for confirmation: %w", err)
	}
	var answer []byte
	for b := make([]byte, 1); b[0] != '\n'; answer = append(answer, b[0]) {
		if _, err := io.ReadFull(in, b); err != nil {
			break
		}
	}
	switch strings.ToLower(strings.TrimSpace(string(answer))) {
	case "y", "yes":
		return true, nil
	}
	return false, nil
}

// Password asks for a password, which is not shown. It returns "" where nobody can be asked.
func Password(in *os.File, out io.Writer, prompt string) string {
	if !term.IsTerminal(in.Fd()) {
		return ""
	}
	_, _ = fmt.Fprint(out, prompt)
	typed, _ := term.ReadPassword(in.Fd())
	_, _ = fmt.Fprintln(out)
	return string(typed)
}

// Is reports whether a person may type at r: a character device that is not the null device.
func Is(r any) bool {
	f, ok := r.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	if err != nil || info.Mode()&os.ModeCharDevice == 0 {
		return false
	}
	null, err := os.Stat(os.DevNull)
	return err != nil || !os.SameFile(info, null)
}
