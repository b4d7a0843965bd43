package daemon

import (
	"log/slog"
	"os"
	"path/filepath"
	"regexp"

	"github.com/raftsentinel/raftsentinel/internal/lostwrites"
	"github.com/raftsentinel/raftsentinel/internal/private"
)

// privateNames matches the entries of a data directory that may contain secrets or user data.
var privateNames = regexp.MustCompile(`^(raft\.db|snapshots|` +
	`(identity|integrity|file-options|initial-proxies)(\.tmp)?|` +
	lostwrites.Dir + `|set-aside-\d+T\d+Z|removed-\d+)$`)

// restrictDataFiles makes the node's existing files in dir private. It changes neither dir itself nor other entries,
// because the directory may also hold scripts or the files of Redis. A failure only causes a warning.
func restrictDataFiles(dir string, log *slog.Logger) {
	entries, _ := os.ReadDir(dir) // The node reports a directory that it cannot use.
	for _, e := range entries {
		if !privateNames.MatchString(e.Name()) {
			continue
		}
		if err := private.Tree(filepath.Join(dir, e.Name())); err != nil {
			log.Warn("cannot make a data file private, so other users may be able to read it; "+
				"make the user that runs sentineld its owner", "error", err)
		}
	}
}
