package client

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"math"
	"net"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

const (
	// readTimeout is the timeout for a read confirmed by the leader, and then for each node's local
	// read.
	readTimeout = time.Second
	// retryReadTimeout is the timeout for retrying a confirmed read through a second node after the
	// first node did not respond.
	retryReadTimeout = 250 * time.Millisecond
	// staleAfter is how long a watch may be without a leader before its values are stale. Nodes use
	// the same threshold.
	staleAfter = 2 * time.Second
)

// Master is the current master of a group.
type Master struct {
	Name string
	// Addr is HOST:PORT, as the cluster announces it to clients.
	Addr string
	// Cluster is the ID of the cluster that reported this value. Epoch and Revision are comparable
	// only within one cluster.
	Cluster string
	// Epoch is the epoch of the failover that made Addr the master. A higher epoch is newer.
	Epoch uint64
	// Revision is the revision of the last change to the master or its replicas.
	Revision uint64
	// Leaving is true if a failover to another instance is in progress, so Addr is about to be
	// replaced.
	Leaving bool
	// TLS is the master's tls option: "yes", "no", or "" for the nodes' default.
	TLS string
	// Sync is nil unless the master is in synchronous mode.
	Sync *Sync
	// Stale is true if no leader has confirmed this value. It is the latest value known to one
	// node, and a failover may have happened since.
	Stale bool
	// Age is the time since the last known contact with a leader, if Stale is true. It is negative
	// if there has been no contact.
	Age time.Duration
}

// masterOf converts a master, preferring its announced address. It does not set Stale or Age.
func masterOf(m *sentinelv1.Master, cluster string) Master {
	return Master{
		Name: m.GetName(), Addr: cmp.Or(HostPort(m.GetAnnounced()), HostPort(m.GetAddress())), Cluster: cluster,
		Epoch: m.GetEpoch(), Revision: m.GetRevision(), Leaving: m.GetFailover() != nil &&
			!m.GetFailover().GetSwitched(),
		TLS: map[sentinelv1.TlsMode]string{
			sentinelv1.TlsMode_TLS_MODE_YES: "yes", sentinelv1.TlsMode_TLS_MODE_NO: "no",
		}[m.GetOptions().GetTls()],
		Sync: syncOf(m),
	}
}

// HostPort formats an address as HOST:PORT, with IPv6 addresses in brackets. It returns "" for nil.
func HostPort(a *sentinelv1.Address) string {
	if a == nil {
		return ""
	}
	return net.JoinHostPort(a.GetHost(), strconv.FormatUint(uint64(a.GetPort()), 10))
}

// Master looks up a master. The result reflects every failover that was committed before the call.
//
// If no leader responds within one second, or within half of the time left in ctx if that is
// shorter, Master returns one node's local view and marks it Stale. If you cannot accept a stale
// result, call GetMaster through the client instead:
//
//	sentinelv1.NewSentinelServiceClient(c).GetMaster(ctx, &sentinelv1.GetMasterRequest{Name: name})
func (c *Client) Master(ctx context.Context, name string) (Master, error) {
	q := &sentinelv1.GetMasterRequest{Name: name}
	m, err := c.queryMaster(ctx, q, readTimeout)
	if status.Code(err) == codes.DeadlineExceeded && len(c.conns) > 1 {
		// This node may be frozen while the others are in contact with the leader. If so, they
		// respond quickly.
		next := c.preferred()
		again, other := c.queryMaster(ctx, q, retryReadTimeout)
		if !unanswered(other) {
			return again, other
		}
		c.setPreferred(next)
	}
	var none *NoNodeError
	if !unanswered(err) || errors.As(err, &none) {
		return m, err
	}
	q.Consistency = sentinelv1.Consistency_CONSISTENCY_LOCAL
	// If a frozen node times out, the next attempt starts at another node.
	for range c.conns {
		m, local := c.queryMaster(ctx, q, readTimeout)
		m.Stale = local == nil
		if status.Code(local) != codes.DeadlineExceeded {
			return m, local
		}
	}
	return Master{}, err
}

// queryMaster queries the first working node. Each node gets the timeout within, but at most half
// of the time left in ctx. The result has Age set, but never Stale.
func (c *Client) queryMaster(
	ctx context.Context,
	q *sentinelv1.GetMasterRequest,
	within time.Duration,
) (Master, error) {
	var r sentinelv1.GetMasterResponse
	err := c.tryNodes(ctx, func(ctx context.Context, i int, _ grpc.CallOption) error {
		if end, ok := ctx.Deadline(); ok {
			within = min(within, time.Until(end)/2)
		}
		ctx, cancel := context.WithTimeout(ctx, within)
		defer cancel()
		return c.conns[i].Invoke(ctx, sentinelv1.SentinelService_GetMaster_FullMethodName, q, &r)
	})
	if err != nil {
		return Master{}, err
	}
	m := masterOf(r.GetMaster(), r.GetClusterId())
	m.Age = ageOf(r.GetAgeMs())
	return m, nil
}

// unanswered reports whether err means that the request got no definite response.
func unanswered(err error) bool {
	code := status.Code(err)
	return code == codes.Unavailable || code == codes.DeadlineExceeded
}

func ageOf(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }

func isStale(age time.Duration) bool { return age < 0 || age > staleAfter }

// Update is one message of a watch.
type Update struct {
	// Master is the latest value. For a removed master, only the name is set. If the name is empty
	// and Synced is false, the update only reports that Stale has changed.
	Master  Master
	Removed bool
	// ProtectedMode is true if a proxy for Master must refuse the remote clients of an instance that has
	// no password and accepts only local clients.
	ProtectedMode bool
	// Synced is true once the initial state of every master has been sent.
	Synced bool
	// Stale is true if, for 2 s, the watched node has had no contact with a leader or no node could
	// be watched. The values already delivered are the latest known, and the watch continues. Stale
	// and Age are set on every update and have the same meaning as in Master.
	Stale bool
	Age   time.Duration
}

// Watch streams the addresses of the named masters, or of all masters if no names are given. It
// first delivers every existing master, then an update with Synced set, and then the latest value
// after each change. It never delivers a value that is older than a previous one from the same
// cluster. If the cluster ID changes, as after a restore, the masters and Synced are delivered
// again, but masters that no longer exist are not reported as removed.
//
// The watch does not need a leader. It reports one node's view, and signals when that view becomes
// stale and when it is current again. It moves to another node automatically if its node fails, or
// if its node has no contact with a leader and another node does.
//
// The watch ends when ctx is done, or on an error that any other node would also return.
func (c *Client) Watch(ctx context.Context, names ...string) iter.Seq2[Update, error] {
	return func(yield func(Update, error) bool) {
		w := &watcher{seen: map[string]uint64{}, disconnectedAt: time.Now()}
		for r, err := range follow(ctx, c, mastersFeed(names)) {
			if err != nil {
				yield(Update{}, err)
				return
			}
			if u, due := w.update(r, time.Now()); due && !yield(u, nil) {
				return
			}
		}
	}
}

// watcher is the state of a watch.
type watcher struct {
	// seen is the last revision of each master, within cluster.
	seen    map[string]uint64
	cluster string
	stale   bool
	// lastLeaderContact is the time of the last known contact with a leader, or zero if there has
	// been none.
	lastLeaderContact time.Time
	// disconnectedAt is when the stream was lost, or zero while a stream is open.
	disconnectedAt time.Time
}

// update converts a message into an Update with the staleness of the watch. due is true if the
// message has something new, or if the watch has become stale or current. A nil message means that
// no stream is open.
func (w *watcher) update(r *sentinelv1.WatchMastersResponse, now time.Time) (u Update, due bool) {
	was := w.stale
	w.updateStaleness(r, now)
	u, due = w.toUpdate(r)
	if w.stale {
		u.Stale, u.Age = true, -1
		if !w.lastLeaderContact.IsZero() {
			u.Age = now.Sub(w.lastLeaderContact)
		}
		u.Master.Stale, u.Master.Age = u.Stale, u.Age
	}
	return u, due || w.stale != was
}

// updateStaleness records whether the watch is stale. It is stale if its node reports no recent
// contact with a leader, or if no stream has been open for staleAfter. A nil r means that no stream
// is open. A node without a leader reports that in its first message.
func (w *watcher) updateStaleness(r *sentinelv1.WatchMastersResponse, now time.Time) {
	p := r.GetProgress()
	switch {
	case r == nil && w.disconnectedAt.IsZero():
		w.disconnectedAt = now
	case r == nil:
		w.stale = w.stale || now.Sub(w.disconnectedAt) >= staleAfter
	case p != nil:
		age := ageOf(p.GetAgeMs())
		w.disconnectedAt, w.stale = time.Time{}, isStale(age)
		if age >= 0 {
			w.lastLeaderContact = now.Add(-age)
		}
	case !w.disconnectedAt.IsZero() || !w.stale:
		w.disconnectedAt, w.stale, w.lastLeaderContact = time.Time{}, false, now
	}
}

// toUpdate converts a message into an Update and records the master's revision as delivered. due is
// false if the message has nothing new, such as a master at a revision that was already delivered.
func (w *watcher) toUpdate(r *sentinelv1.WatchMastersResponse) (u Update, due bool) {
	if id := r.GetClusterId(); id != "" && id != w.cluster {
		w.cluster = id
		clear(w.seen)
	}
	switch v := r.GetUpdate().(type) {
	case *sentinelv1.WatchMastersResponse_Master:
		m := masterOf(v.Master, w.cluster)
		if m.Revision <= w.seen[m.Name] {
			return Update{}, false
		}
		w.seen[m.Name] = m.Revision
		return Update{Master: m, ProtectedMode: r.GetProtectedMode()}, true
	case *sentinelv1.WatchMastersResponse_Removed:
		delete(w.seen, v.Removed.GetName())
		return Update{Master: Master{Name: v.Removed.GetName(), Cluster: w.cluster}, Removed: true}, true
	case *sentinelv1.WatchMastersResponse_Synced:
		return Update{Synced: true}, true
	}
	return Update{}, false
}

// WatchMasters is like [Client.Watch], but delivers every message from the cluster unmodified.
func (c *Client) WatchMasters(ctx context.Context, names ...string) iter.Seq2[*sentinelv1.WatchMastersResponse, error] {
	return skipDisconnects(follow(ctx, c, mastersFeed(names)))
}

// mastersFeed returns the feed of a watch of the named masters. The feed stores the position to
// resume from, so it serves only one watch.
func mastersFeed(names []string) feed[sentinelv1.WatchMastersResponse] {
	q := &sentinelv1.WatchMastersRequest{Names: names}
	return feed[sentinelv1.WatchMastersResponse]{
		open: func(ctx context.Context, cc grpc.ClientConnInterface) (grpc.ServerStreamingClient[sentinelv1.WatchMastersResponse], error) {
			return sentinelv1.NewSentinelServiceClient(cc).WatchMasters(ctx, proto.CloneOf(q))
		},
		progress: (*sentinelv1.WatchMastersResponse).GetProgress,
		recordPosition: func(r *sentinelv1.WatchMastersResponse) {
			// The state is incomplete until the synced message. Only then can the watch be resumed
			// on another node.
			if r.GetSynced() != nil || q.GetAfterClusterId() != "" {
				q.AfterClusterId, q.AfterRevision = r.GetClusterId(), r.GetRevision()
			}
			if r.GetReset_() != nil {
				q.AfterClusterId, q.AfterRevision = "", 0
			}
		},
	}
}

// WatchEvents streams the events after a cursor, without gaps as far back as the cluster retains
// them. Pass a nil cursor for new events only, or index 0 for all retained events. An empty master
// selects all masters. Like [Client.Watch], it moves to another node automatically.
func (c *Client) WatchEvents(
	ctx context.Context,
	after *sentinelv1.EventCursor,
	master string,
) iter.Seq2[*sentinelv1.WatchEventsResponse, error] {
	q := &sentinelv1.WatchEventsRequest{After: after, Master: master}
	return skipDisconnects(follow(ctx, c, feed[sentinelv1.WatchEventsResponse]{
		open: func(ctx context.Context, cc grpc.ClientConnInterface) (grpc.ServerStreamingClient[sentinelv1.WatchEventsResponse], error) {
			return sentinelv1.NewSentinelServiceClient(cc).WatchEvents(ctx, proto.CloneOf(q))
		},
		progress: (*sentinelv1.WatchEventsResponse).GetProgress,
		recordPosition: func(r *sentinelv1.WatchEventsResponse) {
			if events := r.GetBatch().GetEvents(); len(events) > 0 {
				last := events[len(events)-1].GetCursor()
				q.After = &sentinelv1.EventCursor{
					ClusterId: r.GetClusterId(), Index: last.GetIndex(), Ordinal: last.GetOrdinal(),
				}
			} else if q.GetAfter() == nil && r.GetClusterId() != "" {
				// No event has arrived yet. Record the position, so that no event is missed while
				// moving to another node.
				q.After = &sentinelv1.EventCursor{
					ClusterId: r.GetClusterId(), Index: r.GetRevision(), Ordinal: math.MaxInt32,
				}
			}
		},
	}))
}
