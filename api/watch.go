package api

import (
	"context"
	"math"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/status"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// leaderContact wakes all watches when this node loses its leader or has one again. Neither event
// changes the replicated state, so the watches would not wake up otherwise.
type leaderContact struct {
	mu      sync.Mutex
	lost    bool
	changed chan struct{}
}

// nextChange returns a channel that is closed the next time the leader is lost or found.
func (c *leaderContact) nextChange() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.changed
}

// update takes the time since the last leader contact, and wakes the watches if the leader has been
// lost or found since the previous call. It must be called periodically.
func (c *leaderContact) update(age time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if lost := isLeaderLost(age); lost != c.lost {
		c.lost = lost
		close(c.changed)
		c.changed = make(chan struct{})
	}
}

// isLeaderLost reports whether the leader is considered lost, given the time since the last
// contact. A negative age means that there has been no contact.
func isLeaderLost(age time.Duration) bool { return age < 0 || age > leaderLostAfter }

// watch is the state of one streaming RPC that [watchLoop] drives. In both methods, age is the time
// since the last leader contact.
type watch interface {
	// sendUpdates sends everything in st that the client has not been sent yet.
	sendUpdates(st *raftfsm.State, age time.Duration) error
	// sendProgress sends a message that shows that the stream is alive.
	sendProgress(st *raftfsm.State, age time.Duration) error
}

// watchLoop drives watches. Each watch runs in the goroutine of its own stream.
type watchLoop struct {
	node    Node
	contact leaderContact
	errs    *errorMapper
	// closing is closed when the server stops, which ends all watches.
	closing chan struct{}
}

// run calls sendUpdates immediately, for each new state, and when the leader is lost or found. It
// calls sendProgress every progressInterval. It returns an error when ctx ends, a send fails, the
// node cannot serve local reads, or the server stops.
func (l *watchLoop) run(ctx context.Context, w watch) error {
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	for due := false; ; {
		changed, contactChanged := l.node.Changed(), l.contact.nextChange()
		st, age, err := l.node.Local()
		if err != nil {
			return l.errs.readError(err)
		}
		if err := w.sendUpdates(st, age); err != nil {
			return err
		}
		if due {
			if err := w.sendProgress(st, age); err != nil {
				return err
			}
		}
		due = false
		select {
		case <-changed:
		case <-contactChanged:
		case <-tick.C:
			due = true
		case <-ctx.Done():
			return l.errs.readError(context.Cause(ctx))
		case <-l.closing:
			return apierror.New(codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_NODE_STOPPING,
				"this node is shutting down; resume the watch on another node")
		}
	}
}

// masterWatch is a [watch] of masters. It buffers nothing, but reads from each state the changes
// after the revision that the client has.
type masterWatch struct {
	// hub returns the hub for the client's current clearance.
	hub    func() *hub
	stream grpc.ServerStream
	names  []string
	// cluster and sent are the cluster ID and the revision that the client has. cluster is "" if
	// the client has not named one yet.
	cluster    string
	sent       uint64
	synced     bool
	leaderLost bool
}

// sendUpdates sends the masters that changed after the client's revision, and advances that
// revision. It sends a progress message if the leader was lost or found, and a synced message the
// first time it catches up.
func (w *masterWatch) sendUpdates(st *raftfsm.State, age time.Duration) error {
	if err := w.resetIfClusterChanged(st); err != nil {
		return err
	}
	// This is sent before the masters, so that the client knows whether they may be stale.
	if lost := isLeaderLost(age); lost != w.leaderLost {
		w.leaderLost = lost
		if err := w.sendProgress(st, age); err != nil {
			return err
		}
	}
	if st.Index() < w.sent {
		return nil // The client has seen a newer state on another node.
	}
	frames, err := w.hub().masterUpdatesSince(st, w.sent, w.names)
	if err != nil {
		return err
	}
	for _, f := range frames {
		if err := w.stream.SendMsg(f); err != nil {
			return err
		}
	}
	w.sent = st.Index()
	if w.synced {
		return nil
	}
	w.synced = true
	return w.stream.SendMsg(&sentinelv1.WatchMastersResponse{
		ClusterId: w.cluster, Revision: w.sent,
		Update: &sentinelv1.WatchMastersResponse_Synced{Synced: &sentinelv1.WatchSynced{}},
	})
}

// resetIfClusterChanged restarts the watch from revision 0 and sends a reset message if the
// client's data belongs to another cluster.
func (w *masterWatch) resetIfClusterChanged(st *raftfsm.State) error {
	id := st.Cluster().PublicID
	if id == w.cluster {
		return nil
	}
	foreign := w.cluster != ""
	was := w.cluster
	w.cluster = id
	if !foreign {
		return nil
	}
	w.sent, w.synced = 0, false
	return w.stream.SendMsg(&sentinelv1.WatchMastersResponse{
		ClusterId: id,
		Update: &sentinelv1.WatchMastersResponse_Reset_{Reset_: &sentinelv1.WatchReset{
			Reason: "cluster " + was + " is now cluster " + id + "; discard all cached state",
		}},
	})
}

// sendProgress reports the revision that the client has. That revision is valid even before the
// watch is synced: if this node lags, the client received the revision from another node.
func (w *masterWatch) sendProgress(_ *raftfsm.State, age time.Duration) error {
	return w.stream.SendMsg(&sentinelv1.WatchMastersResponse{
		ClusterId: w.cluster, Revision: w.sent,
		Update: &sentinelv1.WatchMastersResponse_Progress{
			Progress: &sentinelv1.WatchProgress{AgeMs: status.ContactAgeMs(age)},
		},
	})
}

// eventWatch is a [watch] of events.
type eventWatch struct {
	hub    *hub
	stream grpc.ServerStream
	master string
	// cluster is the cluster ID of the cursor. An empty ID accepts any cluster.
	cluster string
	// after is the cursor of the last event that was sent or skipped. It is valid if hasCursor is
	// set.
	after      raftfsm.Cursor
	hasCursor  bool
	synced     bool
	leaderLost bool
}

// cursorAfterEntry returns a cursor that comes after every event of the log entry at index.
func cursorAfterEntry(index uint64) raftfsm.Cursor {
	return raftfsm.Cursor{Index: index, Ordinal: math.MaxUint32 - 1}
}

// sendUpdates sends the new events and then, if the leader was lost or found, a progress message.
func (w *eventWatch) sendUpdates(st *raftfsm.State, age time.Duration) error {
	if err := w.sendNew(st); err != nil {
		return err
	}
	if lost := isLeaderLost(age); lost != w.leaderLost && w.synced {
		w.leaderLost = lost
		return w.sendProgress(st, age)
	}
	return nil
}

// sendNew sends the events after the cursor, in one batch per log entry, and advances the cursor.
// If some of those events are no longer retained, it sends a compacted message first. The first
// time it catches up, it also sends a synced message.
func (w *eventWatch) sendNew(st *raftfsm.State) error {
	if err := w.resetIfClusterChanged(st); err != nil {
		return err
	}
	if !w.hasCursor {
		w.after, w.hasCursor = cursorAfterEntry(st.Index()), true
	}
	if st.Index() < w.after.Index {
		return nil // The client has seen a newer state on another node.
	}
	events, complete := st.EventsSince(w.after)
	if !complete {
		if err := w.sendCompacted(); err != nil {
			return err
		}
	}
	var entry []raftfsm.Event
	for e := range events {
		if len(entry) > 0 && entry[0].Index != e.Index {
			if err := w.sendBatch(st, entry); err != nil {
				return err
			}
			entry = nil
		}
		if w.master == "" || e.Master == w.master {
			entry = append(entry, e)
		}
	}
	if len(entry) > 0 {
		if err := w.sendBatch(st, entry); err != nil {
			return err
		}
	}
	w.after = cursorAfterEntry(st.Index())
	if w.synced {
		return nil
	}
	w.synced = true
	return w.stream.SendMsg(&sentinelv1.WatchEventsResponse{
		ClusterId: w.cluster, Revision: st.Index(),
		Update: &sentinelv1.WatchEventsResponse_Synced{Synced: &sentinelv1.WatchSynced{}},
	})
}

// resetIfClusterChanged sends a reset message if the cursor belongs to another cluster. A watch
// that has not synced yet restarts at the oldest retained event.
func (w *eventWatch) resetIfClusterChanged(st *raftfsm.State) error {
	id := st.Cluster().PublicID
	was := w.cluster
	w.cluster = id
	if was == "" || was == id {
		return nil
	}
	reason := "cluster " + was + " is now cluster " + id + ": a backup or a node was restored"
	// A synced watch keeps its cursor, because this node's log continues after a restore.
	if !w.synced {
		w.after, w.hasCursor = raftfsm.Cursor{}, true
		reason = "the cursor belongs to cluster " + was + ", but this is cluster " + id +
			"; resuming from the oldest retained event"
	}
	w.synced = false
	return w.stream.SendMsg(&sentinelv1.WatchEventsResponse{
		ClusterId: id, Update: &sentinelv1.WatchEventsResponse_Reset_{Reset_: &sentinelv1.WatchReset{Reason: reason}},
	})
}

// sendCompacted reports to the client that events after its cursor are no longer retained.
func (w *eventWatch) sendCompacted() error {
	return w.stream.SendMsg(&sentinelv1.WatchEventsResponse{
		ClusterId: w.cluster, Revision: w.after.Index,
		Update: &sentinelv1.WatchEventsResponse_Compacted{Compacted: &sentinelv1.EventsCompacted{
			After:  &sentinelv1.EventCursor{ClusterId: w.cluster, Index: w.after.Index, Ordinal: w.after.Ordinal},
			Reason: "events after the cursor are no longer retained; resuming from the oldest retained event",
		}},
	})
}

// sendBatch sends one or more events of one log entry as a single message.
func (w *eventWatch) sendBatch(st *raftfsm.State, entry []raftfsm.Event) error {
	whole := w.master == "" && entry[0].Ordinal == 0
	f, err := w.hub.eventFrame(st, entry, whole)
	if err != nil {
		return err
	}
	return w.stream.SendMsg(f)
}

// sendProgress reports the revision of st. It sends nothing until the watch is synced.
func (w *eventWatch) sendProgress(st *raftfsm.State, age time.Duration) error {
	if !w.synced {
		return nil
	}
	return w.stream.SendMsg(&sentinelv1.WatchEventsResponse{
		ClusterId: w.cluster, Revision: st.Index(),
		Update: &sentinelv1.WatchEventsResponse_Progress{
			Progress: &sentinelv1.WatchProgress{AgeMs: status.ContactAgeMs(age)},
		},
	})
}
