package data

import (
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/rdbfile"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
)

func age(t time.Time) string { return time.Since(t).Round(time.Second).String() }

// FileInfo describes a verified RDB file.
type FileInfo struct {
	Path string
	rdbfile.Summary
	// Manifest is nil for a file from another tool.
	Manifest *Manifest
	// Needs is set only for a file without a manifest, and may be incomplete.
	Needs rdbfile.Needs
}

// verifiedFile is an open RDB file that has passed all checks that need no server.
type verifiedFile struct {
	*os.File
	FileInfo
}

// openVerified opens an RDB file, and verifies its checksum and its manifest. The caller must close
// the file.
func openVerified(c *console.Console, path string) (*verifiedFile, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, exit.Failedf("%w", err)
	}
	f := &verifiedFile{File: file, Path: path}
	if err := f.verify(c); err != nil {
		_ = file.Close()
		return nil, err
	}
	return f, nil
}

func (f *verifiedFile) verify(c *console.Console) error {
	stat, err := f.Stat()
	if err != nil {
		return exit.Failedf("%w", err)
	}
	if !stat.Mode().IsRegular() {
		return exit.Usagef("%s is not a regular file; specify the path of an RDB file", f.Name())
	}
	verified := &progress{console: c, verb: "verified", total: stat.Size()}
	if f.Summary, err = rdbfile.Verify(f, stat.Size(), verified); err != nil {
		return exit.Checkf("%s cannot be used: %w", f.Name(), err)
	}
	if f.Manifest, err = readManifest(f.Name()); err != nil {
		return exit.Checkf("%w; to use the RDB file without its manifest, move the manifest away", err)
	}
	if f.Manifest != nil && f.Manifest.SHA256 != f.SHA256 {
		return exit.Checkf(
			"%s cannot be used: its SHA-256 differs from the manifest, so the file was changed or replaced",
			f.Name(),
		)
	}
	if f.Manifest != nil {
		return nil
	}
	f.IsAOFBase = f.IsAOFBase || hasAOFBaseName(f.Name())
	scanned := &progress{console: c, verb: "scanned", total: f.Size}
	f.Needs, _ = rdbfile.Scan(io.TeeReader(io.NewSectionReader(f, 0, f.Size), scanned))
	if f.PredatesChecksums() {
		c.Noticef("warning: %s has RDB format %d, which has no checksum, so corruption cannot be detected",
			f.Name(), f.Format)
	} else if !f.HasChecksum {
		c.Noticef("warning: %s has neither a checksum nor a manifest, so corruption cannot be detected", f.Name())
	}
	return nil
}

// time returns when the backup was taken, or zero if that is unknown.
func (f FileInfo) time() time.Time {
	if f.Manifest != nil {
		return f.Manifest.Time
	}
	return f.CreatedAt
}

// describe returns the key count, size, age and origin of the backup, as far as they are known.
func (f FileInfo) describe() string {
	parts := []string{"an unknown number of keys (no manifest)", render.Bytes(f.Size)}
	if m := f.Manifest; m != nil {
		parts = []string{m.describe() + " of master " + m.Master}
	}
	if f.Writer.Redis != "" {
		parts = append(parts, "written by "+f.Writer.String())
	}
	if at := f.time(); !at.IsZero() {
		parts = append(parts, fmt.Sprintf("%s old (%s)", age(at), at.Format(time.RFC3339)))
	}
	return strings.Join(parts, ", ")
}

// Verify checks the RDB file at path, and prints what is known about it.
func Verify(c *console.Console, path string) error {
	f, err := openVerified(c, path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	if f.IsAOFBase {
		c.Noticef("warning: %s", rdbfile.AOFBaseWarning)
	}
	document := struct {
		Path        string    `json:"path"`
		Format      int       `json:"rdb_format"`
		Size        int64     `json:"size_bytes"`
		SHA256      string    `json:"sha256"`
		HasChecksum bool      `json:"has_checksum"`
		IsAOFBase   bool      `json:"aof_base"`
		Manifest    *Manifest `json:"manifest"`
	}{path, f.Format, f.Size, f.SHA256, f.HasChecksum, f.IsAOFBase, f.Manifest}
	return c.PrintLines(document, path+" is intact: "+f.describe())
}
