package resp

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/internal/acl"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// maxSubscriptionBytes limits the memory for one connection's subscriptions. It allows about a
// thousand.
const maxSubscriptionBytes = 256 << 10

// subscriptionKind distinguishes subscriptions to channels from subscriptions to patterns.
type subscriptionKind int

const (
	byChannel subscriptionKind = iota
	byPattern
)

var subscriptionCommands = [2]struct{ on, off string }{{"subscribe", "unsubscribe"}, {"psubscribe", "punsubscribe"}}

// subscriptions holds one connection's channels and patterns. Only the connection's own goroutine
// changes names, while holding subscribers.mu. Other goroutines must hold that mutex to read names.
type subscriptions struct {
	names [2]map[string]struct{}
	bytes int
}

func (s *subscriptions) count() int { return len(s.names[byChannel]) + len(s.names[byPattern]) }

// subscribers tracks the connections that are subscribed to each channel and pattern.
type subscribers struct {
	mu       sync.Mutex
	indexes  [2]subscriberIndex
	messages int64 // The number of messages sent.
}

// subscriberIndex maps a channel or pattern to the connections that are subscribed to it.
type subscriberIndex map[string]map[*conn]struct{}

// add records that c is subscribed to the channel or pattern name. The caller must hold
// subscribers.mu.
func (a subscriberIndex) add(name string, c *conn) {
	if a[name] == nil {
		a[name] = map[*conn]struct{}{}
	}
	a[name][c] = struct{}{}
}

// remove deletes the subscription of c to the channel or pattern name, and drops the name with its
// last subscriber. The caller must hold subscribers.mu.
func (a subscriberIndex) remove(name string, c *conn) {
	delete(a[name], c)
	if len(a[name]) == 0 {
		delete(a, name)
	}
}

// unsubscribeAll removes all subscriptions of a connection, without sending confirmations.
func (s *subscribers) unsubscribeAll(c *conn) {
	if c.subscriptions.count() == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, names := range c.subscriptions.names {
		for name := range names {
			s.indexes[k].remove(name, c)
		}
	}
	c.subscriptions = subscriptions{}
}

// allPermitted reports whether the user may use every channel and pattern that the connection is
// subscribed to.
func (s *subscribers) allPermitted(c *conn, user acl.User) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, names := range c.subscriptions.names {
		for name := range names {
			if !user.MaySubscribe(name, subscriptionKind(k) == byPattern, raftfsm.Glob) {
				return false
			}
		}
	}
	return true
}

func (s *Server) subscribe(_ context.Context, c *conn, names []string) reply {
	return byChannel.subscribe(s, c, names)
}

func (s *Server) psubscribe(_ context.Context, c *conn, names []string) reply {
	return byPattern.subscribe(s, c, names)
}

func (s *Server) unsubscribe(_ context.Context, c *conn, names []string) reply {
	return byChannel.unsubscribe(s, c, names)
}

func (s *Server) punsubscribe(_ context.Context, c *conn, names []string) reply {
	return byPattern.unsubscribe(s, c, names)
}

// subscribe handles SUBSCRIBE and PSUBSCRIBE. It sends one confirmation per name directly, and
// returns nil. Confirmations are sent under the same lock as messages, so no message precedes its
// confirmation and none is missed afterwards. At maxSubscriptionBytes, subscribe returns an error
// reply and keeps the earlier subscriptions.
func (k subscriptionKind) subscribe(s *Server, c *conn, names []string) reply {
	defer c.updateSubscriptionCounts()
	own := &c.subscriptions.names[k]
	for _, name := range names {
		if _, has := (*own)[name]; !has {
			if c.subscriptions.bytes+subscriptionCost(name) > maxSubscriptionBytes {
				return errorReply("ERR too many subscriptions on one connection")
			}
			c.subscriptions.bytes += subscriptionCost(name)
		}
		s.subscribers.mu.Lock()
		if *own == nil {
			*own = map[string]struct{}{}
		}
		(*own)[name] = struct{}{}
		s.subscribers.indexes[k].add(name, c)
		c.sendMessage(push{
			bulk(subscriptionCommands[k].on), bulk(name), integer(c.subscriptions.count()),
		}.append(nil, c.proto))
		s.subscribers.mu.Unlock()
	}
	return nil
}

// subscriptionCost estimates the memory that a subscription uses, in bytes.
func subscriptionCost(name string) int { return len(name) + 256 }

// unsubscribe handles UNSUBSCRIBE and PUNSUBSCRIBE. It appends one confirmation per name to the
// output buffer, and returns nil. Without names, it removes all subscriptions of this kind. As in
// Redis, CLIENT REPLY does not suppress the confirmations.
func (k subscriptionKind) unsubscribe(s *Server, c *conn, names []string) reply {
	own := c.subscriptions.names[k]
	if len(names) == 0 {
		names = slices.Sorted(maps.Keys(own))
	}
	if len(names) == 0 {
		c.out = push{bulk(subscriptionCommands[k].off), null{}, integer(c.subscriptions.count())}.append(c.out, c.proto)
		return nil
	}
	s.subscribers.mu.Lock()
	for _, name := range names {
		if _, has := own[name]; has {
			c.subscriptions.bytes -= subscriptionCost(name)
			delete(own, name)
			s.subscribers.indexes[k].remove(name, c)
		}
		c.out = push{
			bulk(subscriptionCommands[k].off), bulk(name), integer(c.subscriptions.count()),
		}.append(c.out, c.proto)
	}
	s.subscribers.mu.Unlock()
	c.updateSubscriptionCounts()
	return nil
}

// setProtocol sets the RESP version. It locks subscribers.mu, because publishers read the version
// under that mutex.
func (c *conn) setProtocol(proto int) {
	c.s.subscribers.mu.Lock()
	c.proto = proto
	c.s.subscribers.mu.Unlock()
	c.updateInfo(func(t *clientInfo) { t.proto = proto })
}

// updateSubscriptionCounts copies the numbers of channels and patterns to the CLIENT LIST fields.
func (c *conn) updateSubscriptionCounts() {
	c.updateInfo(func(t *clientInfo) {
		t.channels, t.patterns = len(c.subscriptions.names[byChannel]), len(c.subscriptions.names[byPattern])
	})
}

// message is a published message, encoded once for all subscribers that get the same bytes.
type message struct {
	content push
	frames  [4][]byte // Indexed by RESP version.
}

// frame returns the message encoded in the given RESP version, and caches the result.
func (m *message) frame(proto int) []byte {
	if m.frames[proto] == nil {
		m.frames[proto] = m.content.append(nil, proto)
	}
	return m.frames[proto]
}

// publish sends a message to the subscribers of the channel, and then to those of matching
// patterns, as Redis does. It never waits for a subscriber, but disconnects one that is too slow.
func (s *subscribers) publish(channel, payload string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := message{content: push{bulk("message"), bulk(channel), bulk(payload)}}
	for c := range s.indexes[byChannel][channel] {
		c.sendMessage(m.frame(c.proto))
		s.messages++
	}
	for pattern, listeners := range s.indexes[byPattern] {
		if !raftfsm.Glob(pattern, channel) {
			continue
		}
		m := message{content: push{bulk("pmessage"), bulk(pattern), bulk(channel), bulk(payload)}}
		for c := range listeners {
			c.sendMessage(m.frame(c.proto))
			s.messages++
		}
	}
}

// disconnectAll closes the connection of every subscriber.
func (s *subscribers) disconnectAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, index := range s.indexes {
		for _, listeners := range index {
			for c := range listeners {
				c.kill()
			}
		}
	}
}

// count returns the numbers of distinct channels and patterns that have a subscriber.
func (s *subscribers) count() (channels, patterns int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.indexes[byChannel]), len(s.indexes[byPattern])
}

func (s *subscribers) isEmpty() bool {
	channels, patterns := s.count()
	return channels == 0 && patterns == 0
}

// Publish sends subscribers a message that is local to this node, such as a script failure.
func (s *Server) Publish(channel, payload string) { s.subscribers.publish(channel, payload) }

// publishEvents publishes the events of the replicated state in order, as this node applies them,
// until ctx is done. It skips events from before the node could serve lookups. It calls started
// after its first attempt to read the state.
func (s *Server) publishEvents(ctx context.Context, started func()) {
	started = sync.OnceFunc(started)
	var cluster, self string
	var last *raftfsm.State
	var announcer *proxyAnnouncer
	portsChanged, portsMoved, removed := s.proxiesChanged(), false, s.o.Removed
	for {
		changed := s.o.Node.Changed()
		st, _, err := s.o.Node.Local()
		if err == nil {
			if id := st.Cluster().ID; id != cluster {
				cluster, self, last = id, s.o.Node.Status().RaftID, st
				announcer = newProxyAnnouncer(s, st)
			}
			announcer.update(last, st, portsMoved || sentinelAddr(last, self) != sentinelAddr(st, self))
			s.publishBetween(last, st, self)
			last, portsMoved = st, false
		} else if s.o.Node.Status().Integrity.NeedsRepair() {
			s.subscribers.disconnectAll() // They would miss every failover until the node is repaired.
		}
		started()
		select {
		case <-changed:
		case <-portsChanged:
			portsChanged, portsMoved = s.proxiesChanged(), true
		case <-removed:
			s.subscribers.disconnectAll() // They would miss every later failover.
			removed = nil
		case <-ctx.Done():
			return
		}
	}
}

// publishBetween publishes the events that occurred after last, up to st. self is this node's Raft
// ID. Compacted events are skipped silently, except that [api.EventsAfter] reconstructs switches.
func (s *Server) publishBetween(last, st *raftfsm.State, self string) {
	if last.Index() == st.Index() || s.subscribers.isEmpty() {
		return
	}
	events, _ := api.EventsAfter(last, st, raftfsm.Cursor{Index: last.Index(), Ordinal: math.MaxUint32 - 1})
	for e := range events {
		for _, n := range s.notices(last, st, self, e) {
			s.subscribers.publish(n.Channel, n.Payload)
		}
	}
}
