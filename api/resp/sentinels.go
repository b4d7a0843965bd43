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
	// contactQueryTimeout bounds how long the leader may take to report which members it hears.
	contactQueryTimeout = 200 * time.Millisecond
	// contactCacheTTL is how long its answer, or the lack of one, is used.
	contactCacheTTL = time.Second
)

// countOtherNodes counts the members other than this node: clients know them as other Sentinels.
func (s *Server) countOtherNodes(st *raftfsm.State) int {
	self, n := s.o.Node.Status().RaftID, 0
	for _, v := range st.Servers() {
		if v.ID != self {
			n++
		}
	}
	return n
}

// sentinels lists the other members that clients can reach: those that have registered an address for this protocol.
func (s *Server) sentinels(ctx context.Context, c *conn, args []string) reply {
	st, m, refusal := s.lookupMaster(c, args[0])
	if refusal != nil {
		return refusal
	}
	heard := s.contacts.get(ctx, s)
	self, now, out := s.o.Node.Status().RaftID, time.Now(), array{}
	for _, v := range st.Servers() {
		if n, registered := st.Node(v.ID); registered && v.ID != self && !n.RESP.IsZero() {
			out = append(out, sentinelReply(st, m, n, heard[v.ID], now))
		}
	}
	return out
}

// sentinelReply is a member in Sentinel's words (sentinel.c, addReplySentinelRedisInstance). Its link is Raft's, on which every
// message is a hello and an answer.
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

// contactCache is the latest report about which members are heard.
type contactCache struct {
	mu sync.Mutex
	// queriedAt is when the leader was asked last.
	queriedAt time.Time
	members   map[string]memberContact
	// queryDone is closed when the question under way is answered; nil for none.
	queryDone chan struct{}
}

// memberContact is what is known of one member; the zero value where there is no report yet.
type memberContact struct {
	unreachable bool
	// lastContact is its last sign of life, or the first report about it; since is from when a lost member counts as lost.
	lastContact, downSince time.Time
}

// get is what is known of the members now: from this node's own contact with them, or else from the leader's, which is asked again after
// hearingAge, and once for all callers. Where the leader does not answer, its last report holds, and the ages in it grow.
func (h *contactCache) get(ctx context.Context, s *Server) map[string]memberContact {
	h.mu.Lock()
	defer h.mu.Unlock()
	for h.queryDone != nil {
		asking := h.queryDone
		h.mu.Unlock()
		<-asking // bounded by hearingLimit
		h.mu.Lock()
	}
	contacts := s.o.Node.Contacts()
	if contacts == nil && (h.queriedAt.IsZero() || time.Since(h.queriedAt) >= contactCacheTTL) {
		h.queryDone = make(chan struct{})
		h.mu.Unlock()
		contacts = s.queryLeaderContacts(ctx)
		h.mu.Lock()
		h.queriedAt = time.Now()
		close(h.queryDone)
		h.queryDone = nil
	}
	if contacts != nil {
		h.store(time.Now(), contacts, s.o.HeardWithin)
	}
	return h.members
}

// store stores a report. The map that it replaces may still be read. The caller holds mu.
func (h *contactCache) store(now time.Time, contacts map[string]api.Contact, within time.Duration) {
	members := map[string]memberContact{}
	for id, c := range contacts {
		was, known := h.members[id]
		m := memberContact{unreachable: !c.Heard, lastContact: c.At, downSince: was.downSince}
		switch {
		case m.lastContact.IsZero() && !known:
			m.lastContact = now
		case m.lastContact.Before(was.lastContact):
			m.lastContact = was.lastContact // a new leader has not heard it for as long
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

// queryLeaderContacts asks the leader; nil where none answers.
func (s *Server) queryLeaderContacts(ctx context.Context) map[string]api.Contact {
	ctx, cancel := context.WithTimeout(ctx, contactQueryTimeout)
	defer cancel()
	resp, err := s.cluster.ListNodes(ctx, &sentinelv1.ListNodesRequest{})
	if err != nil {
		return nil
	}
	return api.ContactsOf(resp.GetNodes(), time.Now())
}
