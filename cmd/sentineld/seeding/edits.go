package seeding

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"sync"

	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// baseline holds the values of the configuration file that are not edits, by master and option. Such a
// value was in the file when the node first read the master, or has matched the cluster's value since.
type baseline map[string]map[string]string

// Edits detects options that were edited in the configuration file, but not applied. A difference from
// the cluster does not prove an edit, because sentinelctl set causes one too.
type Edits struct {
	// Dir is the data directory. If it is empty, nothing is stored.
	Dir string
	Log *slog.Logger

	mu    sync.Mutex
	known baseline
}

// Check returns the edits in seeds that st does not have, and updates the stored baseline.
func (e *Edits) Check(seeds []config.Seed, st *raftfsm.State) []doctor.EditedOption {
	e.mu.Lock()
	defer e.mu.Unlock()
	path := filepath.Join(e.Dir, "file-options")
	if e.known == nil && e.Dir != "" {
		stored, err := os.ReadFile(path)
		if err == nil {
			err = json.Unmarshal(stored, &e.known)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			e.known = nil // A part of the values would make the others look edited.
			e.Log.Warn("cannot read the previous options of the configuration file", "path", path, "error", err)
		}
	}
	next, edits := e.known.compare(seeds, st)
	if e.Dir != "" && !maps.EqualFunc(e.known, next, maps.Equal) {
		err := atomicfile.Write(path, path+".tmp", func(w io.Writer) error { return json.NewEncoder(w).Encode(next) })
		if err != nil {
			e.Log.Warn("cannot record the options of the configuration file", "path", path, "error", err)
		}
	}
	e.known = next
	return edits
}

// compare returns the next baseline and the unapplied edits. An edited option keeps its baseline, so
// that further restarts do not hide the edit.
func (b baseline) compare(seeds []config.Seed, st *raftfsm.State) (next baseline, edits []doctor.EditedOption) {
	next = baseline{}
	for _, seed := range seeds {
		before := b[seed.Name]
		m, monitored := st.Master(seed.Name)
		values := map[string]string{}
		for _, explicit := range seed.ExplicitOptions {
			opt, _ := raftfsm.LookupOption(explicit.Name)
			// The repeated option is rename-command, whose values are as confidential as passwords.
			if opt.Secret || opt.Repeated || explicit.Location.Line == 0 {
				continue
			}
			file := opt.Values(&seed.Options)[0]
			values[opt.Name] = file
			if before == nil || !monitored || file == before[opt.Name] {
				continue
			}
			if cluster := opt.Values(&m.Options)[0]; cluster != file {
				values[opt.Name] = before[opt.Name]
				edits = append(edits,
					doctor.EditedOption{Master: seed.Name, Name: opt.Name, File: file, Cluster: cluster})
			}
		}
		if len(values) > 0 {
			next[seed.Name] = values
		}
	}
	return next, edits
}
