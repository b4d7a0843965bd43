package data

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
	"github.com/raftsentinel/raftsentinel/internal/userfile"
)

const (
	manifestSuffix = ".json"
	// partialSuffix marks a file that is still being written.
	partialSuffix = ".partial"
)

// Manifest describes a backup. It is stored next to the RDB file, and is written last.
type Manifest struct {
	// File is the name of the RDB file when it was written.
	File      string    `json:"file"`
	Master    string    `json:"master"`
	ClusterID string    `json:"cluster_id"`
	Time      time.Time `json:"time"`
	// BeforeRestore is set if a restore made the backup of the data that it was about to replace.
	BeforeRestore bool `json:"before_restore"`

	Source  string   `json:"source"`
	Server  string   `json:"server"`
	Modules []string `json:"modules"`
	ReplID  string   `json:"replication_id"`
	Offset  int64    `json:"offset"`
	// Keys and Databases are read from INFO when the transfer begins. Databases is the highest number
	// of a database with keys, plus one.
	Keys      int64 `json:"keys"`
	Databases int   `json:"databases"`

	Format int    `json:"rdb_format"`
	Size   int64  `json:"size_bytes"`
	SHA256 string `json:"sha256"`
}

// save writes the manifest of the RDB file at path.
func (m Manifest) save(path string) error {
	partial := path + manifestSuffix + partialSuffix
	defer func() { _ = os.Remove(partial) }() // It exists only after an error.
	return atomicfile.Write(path+manifestSuffix, partial, func(w io.Writer) error {
		encoder := json.NewEncoder(w)
		encoder.SetIndent("", "  ")
		return encoder.Encode(m)
	})
}

// manifestPath returns the path of the manifest of the RDB file at path. A symbolic link without a manifest
// of its own has the manifest of its target.
func manifestPath(path string) string {
	if _, err := os.Stat(path + manifestSuffix); errors.Is(err, fs.ErrNotExist) {
		if target, err := filepath.EvalSymlinks(path); err == nil {
			return target + manifestSuffix
		}
	}
	return path + manifestSuffix
}

// readManifest returns the manifest of the RDB file at rdbPath, or nil if the file has none.
func readManifest(rdbPath string) (*Manifest, error) {
	path := manifestPath(rdbPath)
	raw, err := userfile.Read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil //nolint:nilnil // a file from another tool has no manifest
	}
	if err != nil {
		return nil, err
	}
	text, err := config.NormalizeText(raw)
	if err != nil {
		return nil, fmt.Errorf("%s %w", path, err)
	}
	m := &Manifest{}
	if err := json.Unmarshal([]byte(text), m); err != nil || m.SHA256 == "" || m.Time.IsZero() {
		return nil, fmt.Errorf("%s is not a valid manifest", path)
	}
	return m, nil
}
