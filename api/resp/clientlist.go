package resp

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// clientSnapshot is the state of one connection, as CLIENT LIST shows it.
type clientSnapshot struct {
	*conn
	info                      clientInfo
	queuedBytes, queuedWrites int // The size of the output queue.
	ended                     bool
}

// snapshotOf returns a consistent snapshot of a connection.
func snapshotOf(c *conn) clientSnapshot {
	c.mu.Lock()
	defer c.mu.Unlock()
	return clientSnapshot{c, c.info, c.queuedBytes, len(c.queue), c.ended.Load()}
}

func (c clientSnapshot) isSubscriber() bool { return c.info.channels+c.info.patterns > 0 }

// listLine formats the connection as Redis does (networking.c, catClientInfoString). Fields that do
// not apply here are 0.
func (c clientSnapshot) listLine(now time.Time) string {
	flags := ""
	if c.isSubscriber() {
		flags += "P"
	}
	if c.info.tracking {
		flags += "t"
	}
	if flags == "" {
		flags = "N"
	}
	return fmt.Sprintf(
		"id=%d addr=%s laddr=%s fd=%d name=%s age=%d idle=%d flags=%s db=0 sub=%d psub=%d ssub=0 multi=-1 "+
			"qbuf=%d qbuf-free=%d argv-mem=0 multi-mem=0 rbs=0 rbp=0 obl=0 oll=%d omem=%d tot-mem=%d events=%s cmd=%s user=%s redir=-1 "+
			"resp=%d lib-name=%s lib-ver=%s",
		c.id,
		c.addr,
		c.laddr,
		c.fd,
		c.info.name,
		int64(now.Sub(c.connectedAt).Seconds()),
		int64(now.Sub(c.info.lastActive).Seconds()),
		flags,
		c.info.channels,
		c.info.patterns,
		c.info.unread,
		max(0, bufferSize-c.info.unread),
		c.queuedWrites,
		c.queuedBytes,
		c.info.unread+c.queuedBytes,
		choose(c.queuedWrites > 0, "rw", "r"),
		c.info.command,
		c.info.user,
		c.info.proto,
		c.info.libName,
		c.info.libVersion,
	)
}

// describeClient updates the last command and activity time of the connection that is running a
// command, and returns its CLIENT LIST line.
func (s *Server) describeClient(c *conn) string {
	c.updateInfo(func(t *clientInfo) { t.command, t.lastActive = c.lastCommand, time.Now() })
	return snapshotOf(c).listLine(time.Now())
}

func (s *Server) clientInfo(_ context.Context, c *conn, _ []string) reply {
	return verbatim(s.describeClient(c) + "\n")
}

// clientTypes lists the valid connection types. Only normal and pubsub ever match, because there
// are no replication links.
var clientTypes = []string{"normal", "master", "replica", "slave", "pubsub"}

func (c clientSnapshot) hasType(kind string) bool {
	return kind == choose(c.isSubscriber(), "pubsub", "normal")
}

func unknownClientType(word string) reply {
	return errorReply("ERR Unknown client type '" + truncateArg(word) + "'")
}

// clientList handles CLIENT LIST. It lists all connections, or those of the given type or IDs.
func (s *Server) clientList(_ context.Context, c *conn, args []string) reply {
	wanted := func(clientSnapshot) bool { return true }
	switch {
	case len(args) == 0:
	case len(args) == 2 && strings.EqualFold(args[0], "type"):
		kind := strings.ToLower(args[1])
		if !slices.Contains(clientTypes, kind) {
			return unknownClientType(args[1])
		}
		wanted = func(v clientSnapshot) bool { return v.hasType(kind) }
	case len(args) > 1 && strings.EqualFold(args[0], "id"):
		ids := map[int64]bool{}
		for _, word := range args[1:] {
			id, err := strconv.ParseInt(word, 10, 64)
			if err != nil {
				return errorReply("ERR Invalid client ID")
			}
			ids[id] = true
		}
		wanted = func(v clientSnapshot) bool { return ids[v.id] }
	default:
		return errSyntax
	}
	s.describeClient(c)
	var b strings.Builder
	now := time.Now()
	for _, other := range s.clients() {
		if v := snapshotOf(other); !v.ended && wanted(v) {
			b.WriteString(v.listLine(now))
			b.WriteByte('\n')
		}
	}
	return verbatim(b.String())
}

// clientKill handles CLIENT KILL. The old form closes the connection from one address, and the new
// form closes all connections that match every filter.
func (s *Server) clientKill(_ context.Context, c *conn, args []string) reply {
	if len(args) == 1 {
		if s.killMatching(c, func(v clientSnapshot) bool { return v.addr == args[0] }) == 0 {
			return errorReply("ERR No such client")
		}
		return simple("OK")
	}
	filters, errReply := killFilters(c, args)
	if errReply != nil {
		return errReply
	}
	return integer(s.killMatching(c, func(v clientSnapshot) bool {
		return !slices.ContainsFunc(filters, func(matches func(clientSnapshot) bool) bool { return !matches(v) })
	}))
}

// killFilters parses the option and value pairs of CLIENT KILL. The filters exclude the calling
// connection, unless SKIPME is no.
func killFilters(self *conn, args []string) (filters []func(clientSnapshot) bool, errReply reply) {
	skipSelf := true
	for ; len(args) > 0; args = args[2:] {
		if len(args) == 1 {
			return nil, errSyntax
		}
		value := args[1]
		var matches func(clientSnapshot) bool
		switch strings.ToLower(args[0]) {
		case "id":
			id, err := strconv.ParseInt(value, 10, 64)
			if err != nil || id < 1 {
				return nil, errorReply("ERR client-id should be greater than 0")
			}
			matches = func(v clientSnapshot) bool { return v.id == id }
		case "type":
			kind := strings.ToLower(value)
			if !slices.Contains(clientTypes, kind) {
				return nil, unknownClientType(value)
			}
			matches = func(v clientSnapshot) bool { return v.hasType(kind) }
		case "addr":
			matches = func(v clientSnapshot) bool { return v.addr == value }
		case "laddr":
			matches = func(v clientSnapshot) bool { return v.laddr == value }
		case "user":
			if _, known := self.s.o.Access.Users().Get(value); !known {
				return nil, errorReply("ERR No such user '" + truncateArg(value) + "'")
			}
			matches = func(v clientSnapshot) bool { return v.info.user == value }
		case "skipme":
			if !strings.EqualFold(value, "yes") && !strings.EqualFold(value, "no") {
				return nil, errSyntax
			}
			skipSelf = strings.EqualFold(value, "yes")
			continue
		default:
			return nil, errSyntax
		}
		filters = append(filters, matches)
	}
	if skipSelf {
		filters = append(filters, func(v clientSnapshot) bool { return v.conn != self })
	}
	return filters, nil
}

// killMatching closes the matching connections and returns their number. If the calling connection
// matches, it is closed after the reply is sent.
func (s *Server) killMatching(self *conn, matches func(clientSnapshot) bool) int {
	n := 0
	for _, other := range s.clients() {
		v := snapshotOf(other)
		switch {
		case v.ended || !matches(v):
			continue
		case other == self:
			self.quit = true
		default:
			other.kill()
		}
		n++
	}
	return n
}
