package apply

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/applyplan"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

const (
	// maxConcurrentChanges is large enough for the nodes to batch their disk writes, and small enough
	// for each request to finish well within its timeout.
	maxConcurrentChanges = 256
	// Such a burst can delay the first replies of new instances by more than a second on a busy
	// machine. A master with a down-after below shortDownAfter could then be reported as down, so a
	// plan with such a master uses cautiousConcurrency.
	shortDownAfter      = 10 * time.Second
	cautiousConcurrency = 32
	// After a change is committed, every node still has to connect to the instances and read them.
	// That work must not pile up until it delays Raft's heartbeats. After the first unpacedChanges,
	// changes are therefore sent changeInterval apart.
	unpacedChanges = 1000
	changeInterval = 20 * time.Millisecond
)

// concurrencyFor returns how many of the changes may be in progress at the same time.
func concurrencyFor(changes []*applyplan.Change) int {
	if slices.ContainsFunc(changes, setsShortDownAfter) {
		return cautiousConcurrency
	}
	return maxConcurrentChanges
}

// setsShortDownAfter reports whether a change adds or updates a master with a down-after below
// [shortDownAfter].
func setsShortDownAfter(c *applyplan.Change) bool {
	request, ok := c.Request.(interface {
		GetOptions() *sentinelv1.MasterOptions
	})
	if !ok {
		return false
	}
	downAfter := time.Duration(request.GetOptions().GetDownAfterMs()) * time.Millisecond
	return downAfter > 0 && downAfter < shortDownAfter
}
