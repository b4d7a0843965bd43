package saferestart

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"github.com/coreos/go-systemd/v22/unit"

	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
)

const (
	// argument makes Redis start as a replica of the unused address. It overrides every replicaof line.
	argument = "--replicaof 127.0.0.1 1"
	// dropInName sorts after the usual names, such as override.conf, because the last ExecStart applies.
	dropInName = "zz-safe-restart.conf"

	// defaultUmask is that of a system service. privateUmask denies all access to other users.
	defaultUmask = 0o022
	privateUmask = 0o007
)

const dropInTemplate = `# Written by "sentinelctl safe-restart enable".
# Redis starts as a replica of an unused address, and waits until sentineld assigns its role.
# ExecStart is a copy from the unit. If you change the original, run the command again.
# To remove this file, run "sentinelctl safe-restart disable".
[Service]
ExecStart=
ExecStart=%s %s
# CONFIG REWRITE replaces redis.conf, which may contain passwords, with a file whose mode depends on the umask.
UMask=%04o
`

func isOwnDropIn(file string) bool { return filepath.Base(file) == dropInName }

func (h Host) dropInPath(s service) string { return filepath.Join(h.UnitDir, s.name+".d", dropInName) }

// dropInFor returns the content of a service's drop-in. systemd cannot append to a command, so the drop-in repeats
// ExecStart literally, with its quotes, specifiers and variables.
func dropInFor(s service) (string, error) {
	var commands []string
	umask := uint64(defaultUmask)
	for i, file := range s.files {
		if isOwnDropIn(file) {
			continue
		}
		content, err := os.ReadFile(file)
		if err != nil {
			return "", err
		}
		options, err := unit.DeserializeOptions(bytes.NewReader(content))
		if err != nil {
			return "", fmt.Errorf("%s: %w", file, err)
		}
		for _, o := range options {
			switch {
			case o.Section != "Service" || o.Name != "ExecStart" && o.Name != "UMask":
			case i > 0 && filepath.Base(file) > dropInName:
				return "", fmt.Errorf("%s sets %s, and would override %s; give it a name that sorts earlier",
					file, o.Name, dropInName)
			case o.Name == "UMask":
				if umask, err = strconv.ParseUint(o.Value, 8, 32); err != nil {
					return "", fmt.Errorf("%s has an invalid UMask: %w", file, err)
				}
			case o.Value == "":
				commands = nil
			default:
				commands = append(commands, o.Value)
			}
		}
	}
	if len(commands) != 1 {
		return "", fmt.Errorf("it has %d ExecStart commands instead of one", len(commands))
	}
	return fmt.Sprintf(dropInTemplate, commands[0], argument, umask|privateUmask), nil
}

// hasContent reports whether the file exists with the given content.
func hasContent(file, content string) bool {
	present, err := os.ReadFile(file)
	return err == nil && string(present) == content
}

// writeDropIn replaces a drop-in atomically. The file is readable only by root unless the service's other files
// are public too, because ExecStart may contain a password.
func (h Host) writeDropIn(s service, content string) error {
	mode := fs.FileMode(0o644)
	for _, file := range s.files {
		info, err := os.Stat(file)
		if err != nil {
			return err
		}
		if info.Mode()&0o004 == 0 && !isOwnDropIn(file) {
			mode = 0o600
		}
	}
	file := h.dropInPath(s)
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	err := atomicfile.Write(file, file+".tmp", func(w io.Writer) error {
		_, err := io.WriteString(w, content)
		return err
	})
	if err != nil {
		return err
	}
	return errors.Join(os.Chmod(file, mode), atomicfile.SyncDir(h.UnitDir))
}

// removeDropIn deletes a service's drop-in.
func (h Host) removeDropIn(s service) error {
	file := h.dropInPath(s)
	if err := os.Remove(file); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(file))
}
