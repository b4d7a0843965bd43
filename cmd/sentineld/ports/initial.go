package ports

import (
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// initialProxiesFile is the file in the data directory that has the result of [InitialProxies], one proxy per line.
const initialProxiesFile = "initial-proxies"

// InitialProxies returns those of the configured proxies that [RecordInitialProxies] has recorded in the data directory,
// or all of them if there is no record yet. Only they can be older than an upgrade from v0.16.0. The cluster state
// cannot show that, because it does not know the configuration files.
//
// dir is "" for a node without a data directory. After an error, which is only logged, every proxy counts, so that no
// client is interrupted.
func InitialProxies(dir string, configured []raftfsm.Proxy, log *slog.Logger) []raftfsm.Proxy {
	if dir == "" {
		return configured
	}
	content, err := os.ReadFile(filepath.Join(dir, initialProxiesFile))
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			log.Warn("cannot tell which proxies are new", "error", err)
		}
		return configured
	}
	lines := strings.Split(string(content), "\n")
	isNew := func(p raftfsm.Proxy) bool { return !slices.Contains(lines, p.String()) }
	return slices.DeleteFunc(slices.Clone(configured), isNew)
}

// RecordInitialProxies records the proxies in the data directory, unless it already has a record. The caller must have
// locked dir.
func RecordInitialProxies(dir string, proxies []raftfsm.Proxy) error {
	path := filepath.Join(dir, initialProxiesFile)
	if _, err := os.Stat(path); dir == "" || err == nil {
		return nil
	}
	return atomicfile.Write(path, path+".tmp", func(w io.Writer) error {
		for _, p := range proxies {
			if _, err := io.WriteString(w, p.String()+"\n"); err != nil {
				return err
			}
		}
		return nil
	})
}
