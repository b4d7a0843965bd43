package ports

import (
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
	"github.com/raftsentinel/raftsentinel/proxy"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// exemptFile is the name of the file in the data directory that lists the exempt proxies, one per line.
const exemptFile = "exempt-proxies"

// ExemptProxies remembers the proxies that a node had when it was upgraded from v0.16.0 or earlier. They
// keep serving remote clients; see [proxy.Options.IsExempt].
//
// The list is not replicated, because the exemption concerns only instances on the node's own host.
type ExemptProxies struct {
	path string
	log  *slog.Logger

	mu sync.Mutex
	// proxies is nil until an upgraded node has loaded its state. Until then, every proxy is exempt.
	proxies map[string]bool
}

// LoadExemptProxies reads the list from the data directory dir, which the caller must have locked. If dir
// is "", nothing is stored. isNewNode is true if no node has used the directory before. Errors are only
// logged, and never remove an exemption.
func LoadExemptProxies(dir string, isNewNode bool, log *slog.Logger) *ExemptProxies {
	e := &ExemptProxies{path: filepath.Join(dir, exemptFile), log: log}
	if dir == "" {
		e.proxies = map[string]bool{}
		return e
	}
	switch content, err := os.ReadFile(e.path); {
	case err == nil:
		e.proxies = map[string]bool{}
		for line := range strings.Lines(string(content)) {
			e.proxies[strings.TrimSuffix(line, "\n")] = true
		}
	case !errors.Is(err, fs.ErrNotExist):
		log.Warn("failed to read the list of exempt proxies; all current proxies are exempt", "error", err)
	case isNewNode:
		e.store(map[string]bool{})
	}
	return e
}

// Contains implements [proxy.Options.IsExempt].
func (e *ExemptProxies) Contains(s proxy.Service) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.proxies == nil || e.proxies[raftfsm.Proxy(s).String()]
}

// Update takes all proxies of the node. After an upgrade, the first call exempts them. Later calls end
// the exemption of a removed proxy, so that it counts as new if it is added again. Calls must not overlap.
func (e *ExemptProxies) Update(fromFile, clusterWide []raftfsm.Proxy) {
	e.mu.Lock()
	before := e.proxies
	e.mu.Unlock()
	if before != nil && len(before) == 0 {
		return
	}
	kept := map[string]bool{}
	for _, p := range slices.Concat(fromFile, clusterWide) {
		if line := p.String(); before == nil || before[line] {
			kept[line] = true
		}
	}
	if before == nil || len(kept) < len(before) {
		e.store(kept)
	}
}

// store replaces the list, in memory and on disk.
func (e *ExemptProxies) store(proxies map[string]bool) {
	e.mu.Lock()
	e.proxies = proxies
	e.mu.Unlock()
	err := atomicfile.Write(e.path, e.path+".tmp", func(w io.Writer) error {
		for _, line := range slices.Sorted(maps.Keys(proxies)) {
			if _, err := io.WriteString(w, line+"\n"); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		e.log.Warn("failed to store the list of exempt proxies", "error", err)
	}
}
