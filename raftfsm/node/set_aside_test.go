package node

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/lostwrites"
)

// An operator is advised to delete the directory with the former state, so lost writes must not move there.
func TestSettingTheStateAsideKeepsLostWritesInPlace(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, lostwrites.Dir, "m.resp")
	if err := errors.Join(os.Mkdir(filepath.Dir(file), 0o700), os.WriteFile(file, nil, 0o600),
		SetStateAside(dir)); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(file); err != nil {
		t.Error(err)
	}
}
