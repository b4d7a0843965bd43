package pod

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
	"github.com/raftsentinel/raftsentinel/internal/ctl/console"
	"github.com/raftsentinel/raftsentinel/internal/ctl/exit"
	"github.com/raftsentinel/raftsentinel/internal/redisargs"
)

// dataFiles holds the paths of the files in which Redis persists its data.
type dataFiles struct {
	dir, rdb string
	// aof is the single AOF of Redis 6. Later versions convert it into aofDir when they start.
	aof, aofDir string
	// staged is an RDB file that replaces all other files at the next start.
	staged string

	appendOnly, saves bool
}

// dataFilesOf returns the files that a Redis configuration names. It skips invalid lines, which
// Redis reports.
func dataFilesOf(config string) dataFiles {
	values := map[string]string{
		"dir": ".", "dbfilename": "dump.rdb", "appendfilename": "appendonly.aof", "appenddirname": "appendonlydir",
		"save": "3600",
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
		appendOnly: strings.EqualFold(values["appendonly"], "yes"),
		saves:      values["save"] != "",
	}
}

// StageRestore stores the RDB file on standard input, so that it replaces the pod's data at the next
// start. It fails and stages nothing if the image's server cannot read the file.
func (h *Hooks) StageRestore(ctx context.Context) error {
	f := dataFilesOf(redisConf())
	if !f.appendOnly && !f.saves {
		return exit.Checkf("a restore needs a restart, which this pod's files do not survive; " +
			"restore into a release with redis.persistence.enabled=true")
	}
	upload := f.staged + ".unchecked"
	defer func() { _ = os.Remove(upload) }()
	if err := writeFile(upload, h.Console.In); err != nil {
		return err
	}
	if err := checkRDB(ctx, upload); err != nil {
		return err
	}
	if err := os.Rename(upload, f.staged); err != nil {
		return err
	}
	h.Console.Noticef("the RDB file is valid, and replaces this pod's data at its next start")
	return nil
}

// CancelRestore removes the file that [Hooks.StageRestore] stored, if there is one.
func CancelRestore() error { return os.RemoveAll(dataFilesOf(redisConf()).staged) }

// checkRDB runs redis-check-rdb on a file. That tool is the server under another name, so the image
// need not contain it.
func checkRDB(ctx context.Context, path string) error {
	server, err := findServer()
	if err != nil {
		return err
	}
	check := exec.CommandContext(ctx, server, path)
	check.Args[0] = strings.TrimSuffix(filepath.Base(server), "server") + "check-rdb"
	if out, err := check.CombinedOutput(); err != nil {
		return exit.Checkf("the input is not a complete RDB file that this server version can read, "+
			"so nothing was changed (did you pass -i to kubectl exec?): %v\n%s", err, out)
	}
	return nil
}

// prepare installs a staged RDB file, and makes sure that Redis loads an RDB file that has no AOF.
// With appendonly, Redis would ignore that file and later overwrite it. If prepare is interrupted,
// the next call finishes the work.
func (f dataFiles) prepare(c *console.Console) error {
	if exists(f.staged) {
		previous := filepath.Join(f.dir, "before-restore-"+time.Now().UTC().Format("20060102T150405.000Z"))
		c.Noticef("restoring %s; the previous data files are kept in %s", f.staged, previous)
		if err := f.installStaged(previous); err != nil {
			return fmt.Errorf("restore %s: %w", f.staged, err)
		}
	}
	if !f.appendOnly || !exists(f.rdb) || f.hasAOF() {
		return nil
	}
	c.Noticef("there is no AOF; creating one from %s", f.rdb)
	if err := f.copyRDBToAOF(); err != nil {
		return fmt.Errorf("create an AOF from %s: %w", f.rdb, err)
	}
	return nil
}

// installStaged moves the data files into the new directory previous, and makes the staged file the
// RDB file.
func (f dataFiles) installStaged(previous string) error {
	if err := os.Mkdir(previous, 0o750); err != nil {
		return err
	}
	for _, path := range []string{f.rdb, f.aof, f.aofDir} {
		err := os.Rename(path, filepath.Join(previous, filepath.Base(path)))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return os.Rename(f.staged, f.rdb)
}

// hasAOF reports whether there is an AOF, or a part of one.
func (f dataFiles) hasAOF() bool {
	parts, _ := os.ReadDir(f.aofDir) // Redis reports a directory that it cannot read.
	return exists(f.aof) || slices.ContainsFunc(parts, func(e os.DirEntry) bool {
		return strings.HasPrefix(e.Name(), filepath.Base(f.aof))
	})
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
	return writeFile(f.aof, io.LimitReader(rdb, rdbLength(rdb, info.Size())))
}

// rdbLength returns the length of an RDB file without the hexadecimal delimiter of diskless
// replication, which "redis-cli --rdb -" leaves at the end. In an AOF, it would be a syntax error.
func rdbLength(file io.ReaderAt, size int64) int64 {
	const delimiterSize = 40
	tail := make([]byte, delimiterSize)
	if _, err := file.ReadAt(tail, size-delimiterSize); err != nil {
		return size
	}
	// The real end of an RDB file is never hexadecimal, because it includes the byte 0xFF.
	if _, err := hex.DecodeString(string(tail)); err != nil {
		return size
	}
	return size - delimiterSize
}

// writeFile atomically writes the content of r to path. It leaves no partial file on a full disk.
func writeFile(path string, r io.Reader) error {
	defer func() { _ = os.Remove(path + ".tmp") }()
	return atomicfile.Write(path, path+".tmp", func(w io.Writer) error {
		_, err := io.Copy(w, r)
		return err
	})
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
