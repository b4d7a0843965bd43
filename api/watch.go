package api

import (
	"context"
	"math"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// leaderContact wakes all watches when this node has lost its leader or hears one again, which changes no state.
type leaderContact struct {
	mu      sync.Mutex
	lost    bool
	changed chan struct{}
}

// nextChange is closed when contact is lost or found the next time.
func (c *leaderContact) nextChange() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.changed
}

// update takes the present age of this node's state. It is called regularly.
func (c *leaderContact) update(age time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if lost := isLeaderLost(age); lost != c.lost {
		c.lost = lost
		close(c.changed)
		c.changed = make(chan struct{})
	}
}

// isLeaderLost reports whether a state of this age means that this node hears no leader.
func isLeaderLost(age time.Duration) bool { return age < 0 || age > leaderLostAfter }

// watch is one watcher. It sends the age of the state whenever the leader is lost or found, and whenever beat is called.
type watch interface {
	// sendUpdates sends what is new in a state.
	sendUpdates(st *raftfsm.State, age time.Duration) error
	// sendProgress sends a sign of life.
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

// run steps with each new state, and when the leader is lost or found, until the caller leaves, a message cannot be
// sent, or this node cannot answer any more. It beats every progressEvery.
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

// masterWatch is one watch. It holds no value: what changed since sent is read from the state each time.
type masterWatch struct {
	hub    *hub
	stream grpc.ServerStream
	names  []string
	// cluster and sent say what the watcher has; "" for a cluster means that it has nothing.
	cluster    string
	sent       uint64
	synced     bool
	leaderLost bool
}

func (w *masterWatch) sendUpdates(st *raftfsm.State, age time.Duration) error {
	if err := w.resetIfClusterChanged(st); err != nil {
		return err
	}
	// Before the values, so that a watcher knows whether they may be old when it gets them.
	if lost := isLeaderLost(age); lost != w.leaderLost {
		w.leaderLost = lost
		if err := w.sendProgress(st, age); err != nil {
			return err
		}
	}
	if st.Index() < w.sent {
		return nil // the watcher has seen more at another node
	}
	frames, err := w.hub.masterUpdatesSince(st, w.sent, w.names)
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

// resetIfClusterChanged begins anew where what the watcher has is another cluster's.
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

// sendProgress holds before the watch is synced too: the watcher has all up to sent, from another node where this one lags.
func (w *masterWatch) sendProgress(_ *raftfsm.State, age time.Duration) error {
	return w.stream.SendMsg(&sentinelv1.WatchMastersResponse{
		ClusterId: w.cluster, Revision: w.sent,
		Update: &sentinelv1.WatchMastersResponse_Progress{Progress: &sentinelv1.WatchProgress{AgeMs: contactAgeMs(age)}},
	})
}

// eventWatch is one watch of events.
type eventWatch struct {
	hub    *hub
	stream grpc.ServerStream
	master string
	// cluster of the cursor; "" = whatever answers.
	cluster string
	// after is the last event sent, or passed over; placed means that there is one.
	after      raftfsm.Cursor
	hasCursor  bool
	synced     bool
	leaderLost bool
}

// cursorAfterEntry is the cursor behind every event of an entry.
func cursorAfterEntry(index uint64) raftfsm.Cursor {
	return raftfsm.Cursor{Index: index, Ordinal: math.MaxUint32 - 1}
}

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

func (w *eventWatch) sendNew(st *raftfsm.State) error {
	if err := w.resetIfClusterChanged(st); err != nil {
		return err
	}
	if !w.hasCursor {
		w.after, w.hasCursor = cursorAfterEntry(st.Index()), true
	}
	if st.Index() < w.after.Index {
		return nil // the watcher has seen more at another node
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

func (w *eventWatch) resetIfClusterChanged(st *raftfsm.State) error {
	id := st.Cluster().PublicID
	was := w.cluster
	w.cluster = id
	if was == "" || was == id {
		return nil
	}
	reason := "cluster " + was + " is now cluster " + id + ": a backup was restored"
	if !w.synced { // else the watcher knows all up to its place in this node's log, which goes on
		w.after, w.hasCursor = raftfsm.Cursor{}, true
		reason = "the cursor belongs to cluster " + was + ", but this is cluster " + id + "; resuming from the oldest retained event"
	}
	w.synced = false
	return w.stream.SendMsg(&sentinelv1.WatchEventsResponse{
		ClusterId: id, Update: &sentinelv1.WatchEventsResponse_Reset_{Reset_: &sentinelv1.WatchReset{Reason: reason}},
	})
}

func (w *eventWatch) sendCompacted() error {
	return w.stream.SendMsg(&sentinelv1.WatchEventsResponse{
		ClusterId: w.cluster, Revision: w.after.Index,
		Update: &sentinelv1.WatchEventsResponse_Compacted{Compacted: &sentinelv1.EventsCompacted{
			After:  &sentinelv1.EventCursor{ClusterId: w.cluster, Index: w.after.Index, Ordinal: w.after.Ordinal},
			Reason: "events after the cursor are no longer retained; resuming from the oldest retained event",
		}},
	})
}

func (w *eventWatch) sendBatch(st *raftfsm.State, entry []raftfsm.Event) error {
	whole := w.master == "" && entry[0].Ordinal == 0
	f, err := w.hub.eventFrame(st, entry, whole)
	if err != nil {
		return err
	}
	return w.stream.SendMsg(f)
}

func (w *eventWatch) sendProgress(st *raftfsm.State, age time.Duration) error {
	if !w.synced {
		return nil
	}
	return w.stream.SendMsg(&sentinelv1.WatchEventsResponse{
		ClusterId: w.cluster, Revision: st.Index(),
		Update: &sentinelv1.WatchEventsResponse_Progress{Progress: &sentinelv1.WatchProgress{AgeMs: contactAgeMs(age)}},
	})
}
