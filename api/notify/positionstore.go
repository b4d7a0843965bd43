package notify

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// positionFile stands in the data directory.
const positionFile = "scripts"

// positionStore keeps a place over restarts. What it has saved is on disk when save returns: a script that was started is never
// behind a saved place.
type positionStore struct {
	dir string // "" keeps it in memory
}

type positionRecord struct {
	ClusterID string `json:"cluster_id"`
	Index     uint64 `json:"index"`
	Ordinal   uint32 `json:"ordinal"`
}

// errCorrupt: the file cannot be read as what it should be.
var errCorrupt = errors.New("damaged")

// load gives the place that was saved last; the zero place where none was.
func (l positionStore) load() (position, error) {
	if l.dir == "" {
		return position{}, nil
	}
	path := filepath.Join(l.dir, positionFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return position{}, nil
	}
	if err != nil {
		return position{}, fmt.Errorf("event position for scripts: %w", err)
	}
	var r positionRecord
	if err := json.Unmarshal(text, &r); err != nil {
		return position{}, fmt.Errorf("event position for scripts: %s is %w: %w", path, errCorrupt, err)
	}
	return position{r.ClusterID, raftfsm.Cursor{Index: r.Index, Ordinal: r.Ordinal}}, nil
}

// save makes p durable. After an error the file holds p or what it held before.
func (l positionStore) save(p position) error {
	if l.dir == "" {
		return nil
	}
	path := filepath.Join(l.dir, positionFile)
	return atomicfile.Write(path, path+".new", func(out io.Writer) error {
		return json.NewEncoder(out).Encode(positionRecord{p.cluster, p.after.Index, p.after.Ordinal})
	})
}
