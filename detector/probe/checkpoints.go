package probe

import (
	"context"
	"encoding/gob"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// CheckpointFile is the name of the file in the data directory that stores each [detector.Checkpoint]. A node works
// without it. After a restart of all nodes, an outdated AOF then goes unnoticed, and a current one may be quarantined.
const CheckpointFile = "checkpoints"

// checkpointInterval is how often the file is written while clients write to a master with an AOF.
const checkpointInterval = InfoEvery / 2

// checkpoints maps the address of each master with an AOF to its checkpoint.
type checkpoints map[raftfsm.Addr]*detector.Checkpoint

func readCheckpoints(path string) (checkpoints, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	var stored checkpoints
	if err := gob.NewDecoder(file).Decode(&stored); err != nil {
		return nil, err
	}
	return stored, nil
}

func (c checkpoints) write(path string) error {
	return atomicfile.Write(path, path+".tmp", func(w io.Writer) error { return gob.NewEncoder(w).Encode(c) })
}

// loadCheckpoints reads the checkpoints of this node's previous process. It must run before the first prober is created.
func (f *Fleet) loadCheckpoints() {
	var err error
	if f.checkpoints, err = readCheckpoints(f.opts.CheckpointPath); err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.opts.Log.Warn("ignoring the stored readings of the masters", "file", f.opts.CheckpointPath, "error", err)
	}
}

// saveCheckpoints keeps the file up to date until ctx is canceled, and then writes it once more.
func (f *Fleet) saveCheckpoints(ctx context.Context) {
	ticker := time.NewTicker(checkpointInterval)
	defer ticker.Stop()
	saved, wasFailing := f.checkpoints, false
	for ctx.Err() == nil {
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
		next := f.nextCheckpoints(saved)
		isIdle := ctx.Err() == nil && maps.EqualFunc(saved, next, (*detector.Checkpoint).HasSameFile)
		// A node that has just started has no probers until it has applied the log.
		if isIdle || f.Probed() == 0 || len(saved)+len(next) == 0 {
			continue
		}
		err := next.write(f.opts.CheckpointPath)
		if err == nil {
			saved = next
		} else if !wasFailing {
			f.opts.Log.Warn("cannot store the readings of the masters", "file", f.opts.CheckpointPath, "error", err)
		}
		wasFailing = err != nil
	}
}

// nextCheckpoints returns the checkpoints of the probed instances, given the previous ones.
func (f *Fleet) nextCheckpoints(previous checkpoints) checkpoints {
	next := checkpoints{}
	for _, pr := range f.probers.all() {
		o := pr.published.load().obs
		if c := previous[pr.addr].Next(&o); c != nil {
			next[pr.addr] = c
		}
	}
	return next
}
