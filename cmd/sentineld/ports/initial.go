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

// InitialProxies returns those of the configured proxies that were also configured when this release or a later one
// first used the data directory. Only they can be older than an upgrade from v0.16.0. The cluster state cannot show
// that, because it does not know the configuration files.
//
// The caller must have locked dir, which is "" for a node without a data directory. After an error, which is only
// logged, every proxy counts, so that no client is interrupted.
func InitialProxies(dir string, configured []raftfsm.Proxy, log *slog.Logger) []raftfsm.Proxy {
	if dir == "" {
		return configured
	}
	path := filepath.Join(dir, initialProxiesFile)
	content, err := os.ReadFile(path)
	if err == nil {
		lines := strings.Split(string(content), "\n")
		isNew := func(p raftfsm.Proxy) bool { return !slices.Contains(lines, p.String()) }
		return slices.DeleteFunc(slices.Clone(configured), isNew)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = atomicfile.Write(path, path+".tmp", func(w io.Writer) error {
			for _, p := range configured {
				if _, err := io.WriteString(w, p.String()+"\n"); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err != nil {
		log.Warn("cannot tell which proxies are new", "file", path, "error", err)
	}
	return configured
}
