package resp

import (
	"context"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// contactQueryTimeout is how long a client waits for the leader to report which members are reachable.
	contactQueryTimeout = 200 * time.Millisecond
	// contactCacheTTL is how long the result of that query is used, even if the query failed.
	contactCacheTTL = time.Second
)

// countOtherNodes counts the members other than this node. Clients see them as other Sentinels.
func (s *Server) countOtherNodes(st *raftfsm.State) int {
	self, n := s.o.Node.Status().RaftID, 0
	for _, v := range st.Servers() {
		if v.ID != self {
			n++
		}
	}
	return n
}

// sentinels handles SENTINEL SENTINELS. It lists the other members that have registered a Sentinel
// protocol address. It may wait up to contactQueryTimeout for the leader to report which are
// reachable.
func (s *Server) sentinels(ctx context.Context, c *conn, args []string) reply {
	st, m, errReply := s.lookupMaster(c, args[0])
	if errReply != nil {
		return errReply
	}
	members := s.contacts.get(ctx, s)
	self, now, out := s.o.Node.Status().RaftID, time.Now(), array{}
	for _, v := range st.Servers() {
		if n, registered := st.Node(v.ID); registered && v.ID != self && !n.RESP.IsZero() {
			out = append(out, sentinelReply(st, m, n, members[v.ID], now))
		}
	}
	return out
}

// sentinelReply describes a member with Redis Sentinel's fields (sentinel.c,
// addReplySentinelRedisInstance). The link fields describe the Raft connection, on which every
// message counts as both a hello and a ping reply.
func sentinelReply(st *raftfsm.State, m *raftfsm.Master, n *raftfsm.Node, h memberContact, now time.Time) reply {
	var f fields
	ago, since := ageMs(now, h.lastContact), ageMs(now, h.downSince)
	id := api.SentinelID(n.NodeID)
	f.add("name", id)
	f.add("ip", n.RESP.Host)
	f.add("port", portString(n.RESP))
	f.add("runid", id)
	f.add("flags", choose(h.unreachable, "s_down,sentinel,disconnected", "sentinel"))
	f.addInt("link-pending-commands", choose[int64](h.unreachable, 1, 0))
	f.addInt("link-refcount", int64(st.MasterCount()))
	f.addInt("last-ping-sent", choose(h.unreachable, ago, 0))
	f.addInt("last-ok-ping-reply", ago)
	f.addInt("last-ping-reply", ago)
	if h.unreachable {
		f.addInt("s-down-time", since)
	}
	f.addInt("down-after-milliseconds", m.Options.DownAfter.Milliseconds())
	f.addInt("last-hello-message", ago)
	// There is no election for a single master.
	f.add("voted-leader", "?")
	f.addInt("voted-leader-epoch", 0)
	return f
}

// contactCache holds the latest report of which members are reachable.
type contactCache struct {
	mu sync.Mutex
	// queriedAt is when the running query of the leader began, or else when the last one finished.
	queriedAt time.Time
	members   map[string]memberContact
	// queryDone is closed when the running query finishes. It is nil if no query is running.
	queryDone chan struct{}
}

// memberContact holds the reachability of one member. Until there is a report, it is the zero
// value, which counts as reachable.
type memberContact struct {
	unreachable bool
	// lastContact is the time of the last contact, or of the first report if there was none.
	// downSince is when the member became unreachable.
	lastContact, downSince time.Time
}

// get returns the contact state of the members, by Raft ID, in a shared map that the caller must
// not modify. The leader and a node without a leader use their own contacts. Any other node waits
// for a query of the leader, made at most once per contactCacheTTL for all callers. If the leader
// does not respond within contactQueryTimeout, the last report stays in use.
func (h *contactCache) get(ctx context.Context, s *Server) map[string]memberContact {
	h.mu.Lock()
	defer h.mu.Unlock()
	if contacts := s.o.Node.Contacts(); contacts != nil {
		h.store(time.Now(), contacts, s.o.ContactTimeout)
		return h.members
	}
	if h.queryDone == nil && time.Since(h.queriedAt) >= contactCacheTTL {
		h.queryDone, h.queriedAt = make(chan struct{}), time.Now()
		// The response of a distant leader arrives too late for this caller, but serves the next ones.
		go h.query(context.WithoutCancel(ctx), s)
	}
	if done := h.queryDone; done != nil {
		giveUp := time.After(contactQueryTimeout - time.Since(h.queriedAt))
		h.mu.Unlock()
		select {
		case <-done:
		case <-giveUp:
		}
		h.mu.Lock()
	}
	return h.members
}

// query stores the leader's report, if there is one, and wakes the waiting callers.
func (h *contactCache) query(ctx context.Context, s *Server) {
	contacts := s.queryLeaderContacts(ctx)
	h.mu.Lock()
	defer h.mu.Unlock()
	if contacts != nil {
		h.store(time.Now(), contacts, s.o.ContactTimeout)
	}
	close(h.queryDone)
	h.queryDone, h.queriedAt = nil, time.Now()
}

// store records a report. A member that became unreachable counts as down since its last contact
// plus within, but not later than now. store builds a new map, because callers may still be reading
// the old one. The caller must hold mu.
func (h *contactCache) store(now time.Time, contacts map[string]api.Contact, within time.Duration) {
	members := map[string]memberContact{}
	for id, c := range contacts {
		was, known := h.members[id]
		m := memberContact{unreachable: !c.Reachable, lastContact: c.At, downSince: was.downSince}
		switch {
		case m.lastContact.IsZero() && !known:
			m.lastContact = now
		case m.lastContact.Before(was.lastContact):
			m.lastContact = was.lastContact // A new leader may know only an older contact, or none.
		}
		if m.unreachable && !was.unreachable {
			if m.downSince = m.lastContact.Add(within); m.downSince.After(now) {
				m.downSince = now
			}
		}
		members[id] = m
	}
	h.members = members
}

// queryLeaderContacts returns the leader's contacts with the members, or nil if no leader responds.
func (s *Server) queryLeaderContacts(ctx context.Context) map[string]api.Contact {
	ctx, cancel := context.WithTimeout(ctx, s.o.Node.Status().Delays.ForQuery(contactQueryTimeout))
	defer cancel()
	resp, err := s.cluster.ListNodes(ctx, &sentinelv1.ListNodesRequest{})
	if err != nil {
		return nil
	}
	return api.ContactsFromNodes(resp.GetNodes(), time.Now())
}
