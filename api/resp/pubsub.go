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

// maxSubscriptionBytes bounds what the subscriptions of one connection take in memory, in bytes: about a thousand.
const maxSubscriptionBytes = 256 << 10

// subscriptionKind is one of the two ways to subscribe, with the commands that begin and end it and that its answers begin with.
type subscriptionKind int

const (
	byChannel subscriptionKind = iota
	byPattern
)

var subscriptionCommands = [2]struct{ on, off string }{{"subscribe", "unsubscribe"}, {"psubscribe", "punsubscribe"}}

// subscriptions are those of one connection. Its own goroutine changes names, and does so under the mutex of subscribers; others read them under it.
type subscriptions struct {
	names [2]map[string]struct{}
	bytes int
}

func (s *subscriptions) count() int { return len(s.names[byChannel]) + len(s.names[byPattern]) }

// subscribers finds who listens to a channel.
type subscribers struct {
	mu       sync.Mutex
	indexes  [2]subscriberIndex
	messages int64 // that were sent
}

// subscriberIndex are the connections that subscribed to each name.
type subscriberIndex map[string]map[*conn]struct{}

func (a subscriberIndex) add(name string, c *conn) {
	if a[name] == nil {
		a[name] = map[*conn]struct{}{}
	}
	a[name][c] = struct{}{}
}

func (a subscriberIndex) remove(name string, c *conn) {
	delete(a[name], c)
	if len(a[name]) == 0 {
		delete(a, name)
	}
}

// unsubscribeAll ends all subscriptions of a connection.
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

// allPermitted reports whether a user has the right to everything that the connection has subscribed to.
func (s *subscribers) allPermitted(c *conn, user acl.User) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, names := range c.subscriptions.names {
		for name := range names {
			if !user.MayHear(name, subscriptionKind(k) == byPattern, raftfsm.Glob) {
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

// subscribe answers (P)SUBSCRIBE, once for each name. The reply is sent under the same lock as messages: none of the channel comes
// before it, and none after it is missed.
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
		c.sendMessage(push{bulk(subscriptionCommands[k].on), bulk(name), integer(c.subscriptions.count())}.append(nil, c.proto))
		s.subscribers.mu.Unlock()
	}
	return nil
}

// subscriptionCost is about what a subscription takes in memory, in bytes.
func subscriptionCost(name string) int { return len(name) + 256 }

// unsubscribe answers (P)UNSUBSCRIBE, once for each name; without names it ends all of the kind. As in Redis, the confirmation is not a
// reply that CLIENT REPLY could suppress.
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
		c.out = push{bulk(subscriptionCommands[k].off), bulk(name), integer(c.subscriptions.count())}.append(c.out, c.proto)
	}
	s.subscribers.mu.Unlock()
	c.updateSubscriptionCounts()
	return nil
}

// setProtocol sets the protocol version; the publisher reads it under the same lock.
func (c *conn) setProtocol(proto int) {
	c.s.subscribers.mu.Lock()
	c.proto = proto
	c.s.subscribers.mu.Unlock()
	c.updateInfo(func(t *clientInfo) { t.proto = proto })
}

func (c *conn) updateSubscriptionCounts() {
	c.updateInfo(func(t *clientInfo) {
		t.channels, t.patterns = len(c.subscriptions.names[byChannel]), len(c.subscriptions.names[byPattern])
	})
}

// message is a published message, encoded once for all subscribers who get the same bytes.
type message struct {
	content push
	frames  [4][]byte // by protocol version
}

func (m *message) frame(proto int) []byte {
	if m.frames[proto] == nil {
		m.frames[proto] = m.content.append(nil, proto)
	}
	return m.frames[proto]
}

// publish sends a message to all subscribers: first to those of the channel, then to those of patterns, as Redis does. It waits for
// none of them.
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

func (s *subscribers) count() (channels, patterns int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.indexes[byChannel]), len(s.indexes[byPattern])
}

func (s *subscribers) isEmpty() bool {
	channels, patterns := s.count()
	return channels == 0 && patterns == 0
}

// Publish sends subscribers a message about something that only this node knows, such as that a script failed.
func (s *Server) Publish(channel, payload string) { s.subscribers.publish(channel, payload) }

// publishEvents publishes the events of the replicated state as they are applied here, in their order, until ctx ends. Events from
// before the node could answer look-ups are not published. It calls started once it has read the state that the first events follow.
func (s *Server) publishEvents(ctx context.Context, started func()) {
	started = sync.OnceFunc(started)
	var cluster, self string
	var last *raftfsm.State
	for {
		changed := s.o.Node.Changed()
		st, _, err := s.o.Node.Local()
		if err == nil {
			if id := st.Cluster().ID; id != cluster {
				cluster, self, last = id, s.o.Node.Status().RaftID, st
			}
			s.publishBetween(last, st, self)
			last = st
		}
		started()
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// publishBetween publishes what has happened between two states. self is this node's Raft id, which is the same for as long as it is in one cluster.
func (s *Server) publishBetween(last, st *raftfsm.State, self string) {
	if last.Index() == st.Index() || s.subscribers.isEmpty() {
		return
	}
	events, _ := api.EventsAfter(last, st, raftfsm.Cursor{Index: last.Index(), Ordinal: math.MaxUint32 - 1})
	for e := range events {
		for _, n := range api.Notices(st, self, e) {
			s.subscribers.publish(n.Channel, n.Payload)
		}
	}
}
