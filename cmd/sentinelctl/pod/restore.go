package pod

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/rdbfile"
	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
	"github.com/raftsentinel/raftsentinel/internal/redisargs"
)

// stagedLifetime keeps an abandoned upload from replacing the data at an unrelated restart.
const stagedLifetime = time.Hour

// dataFiles holds the paths of the files in which Redis persists its data.
type dataFiles struct {
	dir, rdb string
	// aof is the single AOF of Redis 6. Later versions convert it into aofDir when they start.
	aof, aofDir string
	// staged is an RDB file that replaces all other files at the next start.
	staged string
	// position has the record of the data's [position].
	position string

	appendOnly bool
}

// dataFilesOf returns the files that a Redis configuration names. It skips invalid lines, which
// Redis reports.
func dataFilesOf(config string) dataFiles {
	values := map[string]string{
		"dir": ".", "dbfilename": "dump.rdb", "appendfilename": "appendonly.aof", "appenddirname": "appendonlydir",
	}
	for line := range strings.Lines(config) {
		if words, err := redisargs.SplitConfig(line, nil); err == nil && len(words) > 1 {
			values[strings.ToLower(words[0])] = words[1]
		}
	}
	dir := values["dir"]
	return dataFiles{
		dir:        dir,
		rdb:        filepath.Join(dir, values["dbfilename"]),
		aof:        filepath.Join(dir, values["appendfilename"]),
		aofDir:     filepath.Join(dir, values["appenddirname"]),
		staged:     filepath.Join(dir, "restore.rdb"),
		position:   filepath.Join(dir, "sentineld-position.json"),
		appendOnly: strings.EqualFold(values["appendonly"], "yes"),
	}
}

// StageRestore stores the RDB file on standard input, so that it replaces the pod's data at the next
// start. It fails and stages nothing if the image's server cannot read the file.
func (h *Hooks) StageRestore(ctx context.Context) error {
	f := dataFilesOf(redisConf())
	if os.Getenv("SENTINELD_POD_PERSISTENCE") != "true" {
		return exit.Checkf("a restore needs a restart, which this pod's files do not survive; " +
			"restore into a release with redis.persistence.enabled=true")
	}
	upload := f.staged + ".unchecked"
	removeUpload := func() { _, _ = os.Remove(upload+tempSuffix), os.Remove(upload) }
	defer removeUpload()
	defer context.AfterFunc(ctx, removeUpload)() // The process may exit while it waits for input.
	if err := writeFile(upload, h.Console.In); err != nil {
		return err
	}
	if err := checkRDB(ctx, upload); err != nil {
		return err
	}
	if summary, err := verifyFile(upload); err == nil && summary.IsAOFBase {
		h.Console.Noticef("warning: %s", rdbfile.AOFBaseWarning)
	}
	if err := os.Rename(upload, f.staged); err != nil {
		return err
	}
	h.Console.Noticef("the RDB file is valid, and replaces this pod's data if the pod restarts within an hour")
	return nil
}

// CancelRestore removes the file that [Hooks.StageRestore] stored, if there is one.
func CancelRestore() error { return os.RemoveAll(dataFilesOf(redisConf()).staged) }

// restoreStaged replaces the data files with the staged RDB file, if there is one. If that file has
// expired or cannot be loaded, the pod keeps its data.
func (f dataFiles) restoreStaged(ctx context.Context, c *console.Console, runDir string) error {
	info, err := os.Stat(f.staged)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	// Rename the file first, so that a trial that runs out of memory is not repeated forever.
	file := f.staged + ".not-restored"
	if err := os.Rename(f.staged, file); err != nil {
		return err
	}
	if time.Since(info.ModTime()) > stagedLifetime {
		c.Noticef("restore skipped: the upload has expired; keeping the current data")
		return nil
	}
	if err := tryLoad(ctx, file, runDir, c.Err); err != nil {
		c.Noticef("restore failed: %v; keeping the current data", err)
		return nil
	}
	previous := filepath.Join(f.dir, "before-restore-"+time.Now().UTC().Format("20060102T150405.000Z"))
	if err := f.replaceWith(file, previous); err != nil {
		return fmt.Errorf("restore failed; some data files may be in %s: %w", previous, err)
	}
	c.Noticef("restore succeeded; the previous data files are in %s", previous)
	return nil
}

// ensureAOF creates an AOF from an RDB file that has none. With appendonly, Redis would ignore that
// RDB file and later overwrite it.
func (f dataFiles) ensureAOF(c *console.Console) error {
	if !f.appendOnly || !exists(f.rdb) || f.hasAOF() {
		return nil
	}
	c.Noticef("there is no AOF; creating one from %s", f.rdb)
	if err := f.copyRDBToAOF(); err != nil {
		return fmt.Errorf("create an AOF from %s: %w", f.rdb, err)
	}
	return nil
}

// replaceWith moves the data files into the new directory previous, and makes file the RDB file.
func (f dataFiles) replaceWith(file, previous string) error {
	if err := os.Mkdir(previous, 0o700); err != nil {
		return err
	}
	for _, path := range []string{f.rdb, f.aof, f.aofDir} {
		err := os.Rename(path, filepath.Join(previous, filepath.Base(path)))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return os.Rename(file, f.rdb)
}

// hasAOF reports whether there is an AOF, or a part of one.
func (f dataFiles) hasAOF() bool { return exists(f.aof) || len(f.aofParts()) > 0 }

// aofParts returns the paths of the AOF's files in aofDir.
func (f dataFiles) aofParts() (paths []string) {
	entries, _ := os.ReadDir(f.aofDir) // Redis reports a directory that it cannot read.
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), filepath.Base(f.aof)) {
			paths = append(paths, filepath.Join(f.aofDir, e.Name()))
		}
	}
	return paths
}

// copyRDBToAOF creates an AOF that consists only of an RDB preamble.
func (f dataFiles) copyRDBToAOF() error {
	rdb, err := os.Open(f.rdb)
	if err != nil {
		return err
	}
	defer func() { _ = rdb.Close() }()
	info, err := rdb.Stat()
	if err != nil {
		return err
	}
	return writeFile(f.aof, io.LimitReader(rdb, rdbfile.Length(rdb, info.Size())))
}

// tempSuffix ends the name of a file while [writeFile] writes it.
const tempSuffix = ".tmp"

// writeFile atomically writes the content of r to path. It leaves no partial file on a full disk.
func writeFile(path string, r io.Reader) error {
	defer func() { _ = os.Remove(path + tempSuffix) }()
	return atomicfile.Write(path, path+tempSuffix, func(w io.Writer) error {
		_, err := io.Copy(w, r)
		return err
	})
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
