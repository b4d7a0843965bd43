package files

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestReadSecretRejectsShortOrWorldAccessibleSecrets(t *testing.T) {
	for _, c := range []struct {
		name, text string
		mode       os.FileMode
		want       string // of the error; "" for none
	}{
		{"good", "0123456789abcdef\n", 0o600, ""},
		{"byte order mark", "\ufeff0123456789abcdef\r\n", 0o600, ""},
		{"binary", "\xff\xfe\x00\r0123456789abcdef", 0o600, ""},
		{"group-readable", "0123456789abcdef", 0o640, ""},
		{"world-readable", "0123456789abcdef", 0o644, "the file is accessible to all users (mode 0644)"},
		{"world-writable", "0123456789abcdef", 0o602, "mode 0602"},
		{"short", "0123456789abcde\n", 0o600, "at least 16 characters"},
		{"short with a mark", "\ufeff0123456789abcde", 0o600, "at least 16 characters"},
		{"spaces", "    \n\n              ", 0o600, "at least 16 characters"},
	} {
		path := filepath.Join(t.TempDir(), "secret")
		if err := os.WriteFile(path, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(path, c.mode); err != nil {
			t.Fatal(err)
		}
		got, err := ReadSecret(path)
		switch {
		case c.want == "" && (err != nil || got.Reveal() != strings.Trim(c.text, "\ufeff\r\n")):
			t.Errorf("%s: got %v; want the secret and no error", c.name, err)
		case c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)):
			t.Errorf("%s: %v, want %q", c.name, err, c.want)
		case err != nil && strings.Contains(err.Error(), "0123456789"):
			t.Errorf("%s: the error contains the secret: %v", c.name, err)
		}
	}
}
