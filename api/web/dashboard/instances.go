package dashboard

import (
	"context"
	"encoding/json"
	"hash/maphash"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// pausePerInstance stretches the interval between two updates of the list of instances, so that an open page costs
// a large cluster no more CPU time than a small one. 20,000 instances are updated every 5 s.
const pausePerInstance = 250 * time.Microsecond

// instancesUpdate holds the changes to the list of instances since the previous update.
type instancesUpdate struct {
	// Reset is set in the first update of a stream. The page must discard what it was sent before.
	Reset bool `json:"reset"`
	// Changed holds InstanceSummary messages, and Removed holds addresses.
	Changed []json.RawMessage `json:"changed"`
	Removed []string          `json:"removed"`
}

// sentInstances remembers which instances a page has.
type sentInstances struct {
	seed maphash.Seed
	// hashes has the hash of each instance's JSON, by address. It is nil before the first update.
	hashes map[string]uint64
}

// update returns the difference between list and the page's instances, and records list as sent. It modifies the
// elements of list.
func (s *sentInstances) update(list []*sentinelv1.InstanceSummary) instancesUpdate {
	u := instancesUpdate{Reset: s.hashes == nil}
	hashes := make(map[string]uint64, len(list))
	for _, in := range list {
		in.InfoAgeMs = nil // It would make every row differ, and the page does not show it.
		addr, row := hostPort(in.GetAddress()), sentinelv1.JSON(in)
		if hashes[addr] = maphash.Bytes(s.seed, row); hashes[addr] != s.hashes[addr] {
			u.Changed = append(u.Changed, row)
		}
	}
	for addr := range s.hashes {
		if _, exists := hashes[addr]; !exists {
			u.Removed = append(u.Removed, addr)
		}
	}
	s.hashes = hashes
	return u
}

// streamInstances sends the list of instances, and then its changes, until a call or a send fails.
func (w *pageStream) streamInstances(ctx context.Context) error {
	sent := sentInstances{seed: maphash.MakeSeed()}
	for {
		list, err := w.listInstances(ctx)
		if err != nil {
			return err
		}
		if u := sent.update(list); u.Reset || len(u.Changed)+len(u.Removed) > 0 {
			data, err := json.Marshal(u)
			if err != nil {
				return err
			}
			if err := w.send("instances", data); err != nil {
				return err
			}
		}
		select {
		case <-time.After(max(pollInterval, time.Duration(len(list))*pausePerInstance)):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// listInstances returns all instances, according to this node.
func (w *pageStream) listInstances(ctx context.Context) (list []*sentinelv1.InstanceSummary, err error) {
	q := &sentinelv1.ListInstancesRequest{Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL}
	for {
		page, err := w.admin.ListInstances(ctx, q)
		if err != nil {
			return nil, err
		}
		list = append(list, page.GetInstances()...)
		if q.PageToken = page.GetNextPageToken(); q.PageToken == "" {
			return list, nil
		}
	}
}
