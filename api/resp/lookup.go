package resp

import (
	"context"
	"strconv"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// localState returns the state for a lookup, or an error reply if this node cannot serve lookups.
// It pins the state in c, so that consecutive lookups from one socket read get consistent replies.
func (s *Server) localState(c *conn) (*raftfsm.State, reply) {
	if c.pinnedState != nil {
		return c.pinnedState, nil
	}
	st, _, err := s.o.Node.Local()
	if err == nil {
		c.pinnedState = st
		return st, nil
	}
	// The code is the same for every reason, because redis-py tries the next node only after LOADING.
	return nil, unavailableReply("LOADING " + err.Error() + "; try another node")
}

// unavailableReply is the error of a command that this node cannot serve, but another node may.
type unavailableReply string

func (r unavailableReply) append(b []byte, proto int) []byte { return errorReply(r).append(b, proto) }

// lookupMaster returns the local state and the named master, or an error reply.
func (s *Server) lookupMaster(c *conn, name string) (*raftfsm.State, *raftfsm.Master, reply) {
	st, errReply := s.localState(c)
	if errReply != nil {
		return nil, nil, errReply
	}
	m, known := st.Master(name)
	if !known {
		return nil, nil, errNoMaster
	}
	return st, m, nil
}

const errNoMaster = errorReply("ERR No such master with that name")

func (s *Server) myid(context.Context, *conn, []string) reply {
	return bulk(api.SentinelID(s.o.Node.Status().NodeID))
}

// masterAddr handles SENTINEL GET-MASTER-ADDR-BY-NAME. It returns the announced address even if the
// master is down, and a null for an unknown name. See [Server.usableMasterAddr] for the exceptions.
func (s *Server) masterAddr(_ context.Context, c *conn, args []string) reply {
	st, m, errReply := s.lookupMaster(c, args[0])
	switch {
	case errReply == errNoMaster:
		return nullArray{}
	case errReply != nil:
		return errReply
	}
	addr, errReply := s.usableMasterAddr(st, m)
	if errReply != nil {
		return errReply
	}
	c.masterAddr = addrReply(addr)
	return &c.masterAddr
}

// addrReply encodes an address as an array of host and port.
type addrReply raftfsm.Addr

// append encodes the host and port as an array of two bulk strings, which is the same in RESP2 and
// RESP3.
func (r addrReply) append(b []byte, _ int) []byte {
	b = appendBulk(appendHeader(b, '*', 2), r.Host)
	var digits [5]byte
	number := strconv.AppendUint(digits[:0], uint64(r.Port), 10)
	b = append(appendHeader(b, '$', len(number)), number...)
	return append(b, "\r\n"...)
}

// role handles ROLE. Like Redis Sentinel, it returns "sentinel" and the names of the masters.
func (s *Server) role(_ context.Context, c *conn, _ []string) reply {
	st, errReply := s.localState(c)
	if errReply != nil {
		return errReply
	}
	names := make(array, 0, st.MasterCount())
	for m := range st.Masters() {
		names = append(names, bulk(m.Name))
	}
	return array{bulk("sentinel"), names}
}

// isMasterDown handles SENTINEL IS-MASTER-DOWN-BY-ADDR by reporting this node's own SDOWN state for
// the master. It never grants a vote to a Redis Sentinel, because the Raft log decides failovers
// and there is no election per master.
func (s *Server) isMasterDown(_ context.Context, c *conn, args []string) reply {
	n, err := strconv.ParseInt(args[1], 10, 64)
	if err != nil {
		return errNotInteger
	}
	if _, err := strconv.ParseInt(args[2], 10, 64); err != nil {
		return errNotInteger
	}
	st, errReply := s.localState(c)
	if errReply != nil {
		return errReply
	}
	down := integer(0)
	if n >= 1 && n <= 65535 {
		if m := masterAt(st, raftfsm.Addr{Host: args[0], Port: uint16(n)}); m != nil && s.viewMaster(st, m).sdown() {
			down = 1
		}
	}
	return array{down, bulk("*"), integer(0)}
}

// masterAt returns the master whose recorded or announced address is a, or nil if there is none.
func masterAt(st *raftfsm.State, a raftfsm.Addr) *raftfsm.Master {
	if m, owned := st.Owner(a); owned {
		return choose(m.Address == a, m, nil)
	}
	for m := range st.Masters() {
		if m.Address.Port == a.Port && m.Address.IsHostname() && st.Announced(m.Address) == a {
			return m
		}
	}
	return nil
}

// infoCache handles SENTINEL INFO-CACHE. It returns the last INFO that this node received from the
// named masters and their replicas, each with its age. It skips unknown and repeated names.
func (s *Server) infoCache(_ context.Context, c *conn, args []string) reply {
	st, errReply := s.localState(c)
	if errReply != nil {
		return errReply
	}
	out, done := array{}, map[string]bool{}
	for _, name := range args {
		m, known := st.Master(name)
		if !known || done[m.Name] {
			continue
		}
		done[m.Name] = true
		all := array{s.viewMaster(st, m).infoCacheReply()}
		for _, in := range m.Replicas() {
			all = append(all, s.viewInstance(st, m, in).infoCacheReply())
		}
		out = append(out, bulk(m.Name), all)
	}
	return out
}

// infoCacheReply returns the instance's entry in SENTINEL INFO-CACHE: the age in milliseconds and
// the text of its last INFO. If this node has received none, the entry is 0 and a null.
func (l instanceView) infoCacheReply() reply {
	if l.observed.Info == nil {
		return array{integer(0), null{}}
	}
	return array{integer(l.msSince(l.observed.InfoAt)), bulk(l.observed.Info.Text)}
}
