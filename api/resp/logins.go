package resp

import (
	"github.com/raftsentinel/raftsentinel/api/access"
	"github.com/raftsentinel/raftsentinel/doctor"
)

// loginState is a connection's part in the node's [access.LoginRecord]. Only the connection's own goroutine uses it.
type loginState struct {
	// isSentinelClient is set once the connection has looked up a master or subscribed. The logins of health checks
	// and exporters show nothing about the applications.
	isSentinelClient bool
	hasRunInfo       bool
	// refusalPending is set after a refusal that is not recorded yet; see [conn.noteRefusal].
	refusalPending bool
}

// noteCommand classifies the connection by a command that it was allowed to run.
func (l *loginState) noteCommand(name string) {
	if l.isSentinelClient {
		return
	}
	l.hasRunInfo = l.hasRunInfo || name == "info"
	l.isSentinelClient = l.isLookup(name) || name == "subscribe" || name == "psubscribe"
}

// isLookup reports whether the connection uses the named command to find a master.
func (l *loginState) isLookup(name string) bool {
	switch name {
	case "sentinel|get-master-addr-by-name", "sentinel|get-primary-addr-by-name":
		return true
	case "sentinel|masters", "sentinel|primaries", "sentinel|master", "sentinel|primary", "sentinel|replicas",
		"sentinel|slaves":
		// Some libraries look up masters with these commands. Exporters use them too, but begin with INFO.
		return !l.hasRunInfo
	}
	return false
}

// noteDenial records a lookup that the user's ACL permissions deny, because it locks the client out as a wrong password
// does.
func (c *conn) noteDenial(name string) {
	if c.login.isLookup(name) {
		c.s.o.Access.Logins.AddRefusal(doctor.SentinelPort, c.addr)
	}
}

// noteRefusal notes that the client has sent no password although one is required, or the reverse. Some libraries
// provoke one such error to learn whether they must authenticate. The first refusal is therefore recorded only if the
// connection closes without a login or a lookup.
func (c *conn) noteRefusal() {
	if c.login.refusalPending {
		c.s.o.Access.Logins.AddRefusal(doctor.SentinelPort, c.addr)
	}
	c.login.refusalPending = true
}

// recordLogin adds the outcome of a closed connection to the node's record.
func (c *conn) recordLogin() {
	if client, is := c.asSentinelClient(); is {
		c.s.o.Access.Logins.AddDisconnect(client)
	} else if c.login.refusalPending {
		c.s.o.Access.Logins.AddRefusal(doctor.SentinelPort, c.addr)
	}
}

// asSentinelClient returns the connection's host and credentials, and reports whether it is a Sentinel client. Any
// goroutine may call it.
func (c *conn) asSentinelClient() (access.SentinelClient, bool) {
	info := snapshotOf(c).info
	return access.SentinelClient{Host: access.HostOf(c.addr), Credentials: info.credentials}, info.isSentinelClient
}

// sentinelClients yields the connected Sentinel clients, with the server locked.
func (s *Server) sentinelClients(yield func(access.SentinelClient) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.conns {
		if client, is := c.asSentinelClient(); is && !yield(client) {
			return
		}
	}
}
