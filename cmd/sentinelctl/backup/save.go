// Package backup saves, inspects and restores backups of the cluster state.
package backup

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
	"github.com/raftsentinel/raftsentinel/internal/terminal"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Source provides a backup. [session.Reader] implements it.
type Source interface {
	Backup(ctx context.Context) ([]byte, error)
	// NoteIfLocal prints a notice if the backup holds a node's local state.
	NoteIfLocal()
}

// Save downloads a backup, verifies it, and only then writes it atomically to file, or to stdout
// for "-". It replaces an existing file only if force is set.
func Save(ctx context.Context, r Source, out *console.Console, file string, force bool) error {
	if file == "-" && terminal.IsTerminal(out.Out) {
		return exit.Usagef("cannot write a backup to a terminal; specify a file or redirect stdout")
	}
	if err := refuseExisting(file, force); err != nil {
		return err
	}
	data, err := r.Backup(ctx)
	if err != nil {
		return err
	}
	defer r.NoteIfLocal()
	b, err := raftfsm.ReadBackup(bytes.NewReader(data))
	if err != nil {
		return exit.Failedf("the cluster sent an invalid backup: %w", err)
	}
	summary := summaryOf(b, len(data))
	if file == "-" {
		out.RestrictOutput()
		if _, err := out.Out.Write(data); err != nil {
			return exit.Failedf("write the backup: %w", err)
		}
		out.Noticef("%s", summary)
		return nil
	}
	// The file may have appeared during the download.
	if err := refuseExisting(file, force); err != nil {
		return err
	}
	// The name is random, because another process may be writing the same file.
	tmp := filepath.Join(filepath.Dir(file), "."+filepath.Base(file)+"."+rand.Text())
	if err := atomicfile.Write(file, tmp, func(w io.Writer) error { _, err := w.Write(data); return err }); err != nil {
		return exit.Failedf("write the backup: %w", errors.Join(err, os.RemoveAll(tmp)))
	}
	if out.JSON {
		return out.WriteValue(struct {
			File string `json:"file"`
			summaryJSON
		}{file, summary})
	}
	_, err = fmt.Fprintf(out.Out, "%s: %s\n", render.Printable(file), summary)
	return err
}

// refuseExisting returns a refusal if the file exists and force is not set. The file "-", which is
// stdout, is always accepted.
func refuseExisting(file string, force bool) error {
	if file == "-" || force {
		return nil
	}
	switch _, err := os.Lstat(file); {
	case err == nil:
		return exit.With(exit.Refused,
			fmt.Errorf("%s already exists; specify a different file, or use --force to overwrite it",
				render.Printable(file)))
	case !errors.Is(err, fs.ErrNotExist):
		return exit.Failedf("write the backup: %w", err)
	}
	return nil
}
