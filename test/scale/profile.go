package scale

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/test/lab"
)

// profiledNodes returns the nodes of this build if Options.Profiles is set, and otherwise none.
func (w *setup) profiledNodes() []*lab.Node {
	if w.subject != thisBuild || w.o.Profiles == "" {
		return nil
	}
	return w.Watcher.(*lab.Sentineld).Nodes
}

// profile starts to profile every profiled node for the duration d. The returned function waits
// until the profiles are saved in Options.Profiles.
func (w *setup) profile(ctx context.Context, name string, d time.Duration) (wait func() error) {
	nodes := w.profiledNodes()
	var wg sync.WaitGroup
	errs := make([]error, len(nodes))
	for i, n := range nodes {
		prefix := filepath.Join(w.o.Profiles, fmt.Sprintf("%s-%s", name, n.Name()))
		wg.Go(func() { errs[i] = n.SaveProfiles(ctx, prefix, d) })
	}
	return func() error {
		wg.Wait()
		return errors.Join(errs...)
	}
}
