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

// ledgerFile stands in the data directory.
const ledgerFile = "scripts"

// ledger keeps a place over restarts. What it has saved is on disk when save returns: a script that was started is never
// behind a saved place.
type ledger struct {
	dir string // "" keeps it in memory
}

type ledgerRecord struct {
	ClusterID string `json:"cluster_id"`
	Index     uint64 `json:"index"`
	Ordinal   uint32 `json:"ordinal"`
}

// errDamaged: the file cannot be read as what it should be.
var errDamaged = errors.New("damaged")

// load gives the place that was saved last; the zero place where none was.
func (l ledger) load() (place, error) {
	if l.dir == "" {
		return place{}, nil
	}
	path := filepath.Join(l.dir, ledgerFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return place{}, nil
	}
	if err != nil {
		return place{}, fmt.Errorf("event position for scripts: %w", err)
	}
	var r ledgerRecord
	if err := json.Unmarshal(text, &r); err != nil {
		return place{}, fmt.Errorf("event position for scripts: %s is %w: %w", path, errDamaged, err)
	}
	return place{r.ClusterID, raftfsm.Cursor{Index: r.Index, Ordinal: r.Ordinal}}, nil
}

// save makes p durable. After an error the file holds p or what it held before.
func (l ledger) save(p place) error {
	if l.dir == "" {
		return nil
	}
	path := filepath.Join(l.dir, ledgerFile)
	return atomicfile.Write(path, path+".new", func(out io.Writer) error {
		return json.NewEncoder(out).Encode(ledgerRecord{p.cluster, p.after.Index, p.after.Ordinal})
	})
}
