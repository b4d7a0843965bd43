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

// positionFile is the name of the file in the data directory.
const positionFile = "scripts"

// positionStore persists the event position of scripts across restarts. The position is saved
// before a script starts, so the event of a started script is never after the saved position.
type positionStore struct {
	dir string // If dir is empty, nothing is persisted.
}

type positionRecord struct {
	ClusterID string `json:"cluster_id"`
	Index     uint64 `json:"index"`
	Ordinal   uint32 `json:"ordinal"`
}

// errCorrupt reports that the position file cannot be parsed.
var errCorrupt = errors.New("damaged")

// load returns the last saved position, or the zero position if none was saved. If the file cannot
// be parsed, the error wraps errCorrupt.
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

// save writes p durably, or does nothing if dir is empty. After an error, the file holds either p
// or its previous contents.
func (l positionStore) save(p position) error {
	if l.dir == "" {
		return nil
	}
	path := filepath.Join(l.dir, positionFile)
	return atomicfile.Write(path, path+".new", func(out io.Writer) error {
		return json.NewEncoder(out).Encode(positionRecord{p.cluster, p.after.Index, p.after.Ordinal})
	})
}
