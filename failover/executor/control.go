package executor

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// controlPrefix begins the name of every control connection, of whatever node and term. The whole name is
// sentineld-control:NODE:TERM:CLUSTER, where CLUSTER is how the cluster's id begins: two clusters may watch one instance, and
// the terms of the one mean nothing to the other.
const controlPrefix = "sentineld-control:"

func (d *duties) controlName(st *raftfsm.State) string {
	return controlPrefix + st.NodeName(d.e.o.Cluster.Self()) + ":" + strconv.FormatUint(d.term, 10) + ":" + clusterIDPrefix(st)
}

func clusterIDPrefix(st *raftfsm.State) string {
	id := st.Cluster().ID
	return id[:min(len(id), 8)]
}

// isOtherTerm reports whether a control connection is of the same cluster and of another term.
func (d *duties) isOtherTerm(st *raftfsm.State, name string) bool {
	rest, ours := strings.CutSuffix(name, ":"+clusterIDPrefix(st))
	return ours && !strings.HasSuffix(rest, ":"+strconv.FormatUint(d.term, 10))
}

// openControl gives a control connection to an instance, and what the instance said on it afterwards.
//
// Redis knows no epoch, so the connection ties a command to a term: it stands and bears its name first, then a quorum confirms that
// this node still leads in its term, and then commands go over that very connection, which never dials again by itself. A
// node that is frozen between the confirmation and a command finds its connection killed by the next leader, whose first
// act at an instance is to kill the control connections of other terms.
func (d *duties) openControl(ctx context.Context, s *group, m *raftfsm.Master, a raftfsm.Addr) (Conn, *detector.Info, error) {
	if c := s.takeConn(a); c != nil {
		if info, err := d.establishControl(ctx, s, a, c); err == nil {
			return c, info, nil
		}
		_ = c.Close() // it stood for a while and may have been cut; a new one begins with the check again
	}
	c, err := d.dial(ctx, m, a)
	if err != nil {
		c, err = d.borrow(ctx, a, err)
	}
	if err != nil {
		return nil, nil, err
	}
	info, err := d.establishControl(ctx, s, a, c)
	if err != nil {
		_ = c.Close() // the error says why it is of no use
		return nil, nil, err
	}
	return c, info, nil
}

func (d *duties) dial(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr) (Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, d.e.o.Deadline)
	defer cancel()
	c, err := d.e.o.Dial(ctx, m, a, d.controlName(d.e.o.Cluster.State()))
	if err != nil {
		return nil, fmt.Errorf("control connection to %s: %w", a, err)
	}
	return c, nil
}

// borrowedConn is the connection over which this node probes an instance, for as long as one step needs it.
type borrowedConn struct {
	Conn
	release func()
}

// Close closes it, and the probe makes a new one.
func (b *borrowedConn) Close() error {
	defer b.release()
	return b.Conn.Close()
}

// borrow gives the connection over which this node probes an instance that takes no new one: its maxclients is reached, its name does not resolve
// any more, or its password was changed.
func (d *duties) borrow(ctx context.Context, a raftfsm.Addr, undialled error) (Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	c, giveBack, err := d.e.o.Fleet.Lend(ctx, a)
	if err != nil {
		return nil, fmt.Errorf("%w; %w", undialled, err)
	}
	d.e.o.Log.Warn("cannot open a new connection; using the probe's connection", "instance", a.String(), "error", undialled)
	return &borrowedConn{Conn: c, release: giveBack}, nil
}

// establishControl makes a connection a control connection, locks former leaders out, and reads who is at its end. What the instance refuses of that is noted in
// the group, and is no reason not to go on.
func (d *duties) establishControl(ctx context.Context, s *group, a raftfsm.Addr, c Conn) (*detector.Info, error) {
	unnamed, err := d.nameConn(ctx, c)
	if err != nil {
		return nil, fmt.Errorf("control connection to %s: %w", a, err)
	}
	d.e.passPoint(BeforeFence)
	if err := d.verifyLeadership(ctx); err != nil {
		return nil, err
	}
	d.e.passPoint(AfterFence)
	ctx, cancel := context.WithTimeout(ctx, d.e.o.Deadline)
	defer cancel()
	refused, err := d.lockOut(ctx, s, a, c, unnamed)
	if err != nil {
		return nil, fmt.Errorf("close stale control connections to %s: %w", a, err)
	}
	info, err := c.Info(ctx)
	if err != nil {
		return nil, fmt.Errorf("control connection to %s: %w", a, err)
	}
	if _, old := c.(*borrowedConn); old && !d.isRecordedProcess(s, a, info) {
		return nil, fmt.Errorf("%s: its probe is connected to process %s: %w", a, info.RunID, errOtherProcess)
	}
	s.recordInfo(a, info)
	s.noteLockout(a, refused) // not before: what was seen over a connection that is dead by now may be another instance's
	return info, nil
}

// nameConn gives a connection the name by which the next leader finds it. This is an exchange of its own: leadership is confirmed only once the name is
// there. A connection that was dialled has it already.
func (d *duties) nameConn(ctx context.Context, c Conn) (refused, err error) {
	ctx, cancel := context.WithTimeout(ctx, d.e.o.Deadline)
	defer cancel()
	return splitRefusal(c.SetName(ctx, d.controlName(d.e.o.Cluster.State())))
}

// splitRefusal distinguishes the refusal of an instance from the failure of a connection.
func splitRefusal(err error) (refused, failed error) {
	if _, ok := errors.AsType[redisconn.ReplyError](err); ok {
		return err, nil
	}
	return nil, err
}

// isRecordedProcess reports whether an instance is the process that the group has at its address. A connection that has stood for long may lead to one that has
// lost the address to another.
func (d *duties) isRecordedProcess(s *group, a raftfsm.Addr, info *detector.Info) bool {
	m, ok := d.e.o.Cluster.State().Master(s.name)
	if !ok {
		return false
	}
	in, member := m.Instance(a)
	return member && in.RunID != "" && in.RunID == info.RunID
}

func (d *duties) verifyLeadership(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, d.e.o.Deadline)
	defer cancel()
	if err := d.e.o.Cluster.Verify(ctx, d.term); err != nil {
		return fmt.Errorf("leadership in term %d is not confirmed: %w", d.term, err)
	}
	return nil
}

// lockOut closes, once in a term, this cluster's control connections of other terms at an instance. refused is why the instance does not let it; unnamed
// is why it does not take the names by which they are found.
func (d *duties) lockOut(ctx context.Context, s *group, a raftfsm.Addr, c Conn, unnamed error) (refused, err error) {
	if tried, refused := s.lockout(a); tried && refused == nil {
		return nil, nil
	}
	clients, err := c.ControlClients(ctx, controlPrefix)
	if refused, err = splitRefusal(err); refused != nil {
		return d.killUserConns(ctx, s, a, c, refused)
	}
	if err != nil {
		return nil, err
	}
	st := d.e.o.Cluster.State()
	for id, name := range clients {
		if !d.isOtherTerm(st, name) {
			continue
		}
		if refused, err = splitRefusal(c.KillClient(ctx, id)); refused != nil || err != nil {
			return refused, err
		}
		d.e.o.Log.Warn("closed a control connection from another term", "master", s.name, "instance", a.String(), "client", name)
	}
	return unnamed, nil
}

// killUserConns closes all other connections of the user that the nodes log in as, where an instance does not let them be listed. The nodes connect
// anew for their probes. They could not where this connection is a borrowed one, and would hold the instance down: there, nothing is closed. Nor is
// it for the user default, who may be anybody.
func (d *duties) killUserConns(ctx context.Context, s *group, a raftfsm.Addr, c Conn, unlisted error) (refused, err error) {
	m, ok := d.e.o.Cluster.State().Master(s.name)
	if _, old := c.(*borrowedConn); !ok || old || m.Options.AuthUser == "" || m.Options.AuthUser == "default" {
		return unlisted, nil
	}
	closed, err := c.KillUser(ctx, m.Options.AuthUser)
	if refused, err = splitRefusal(err); refused != nil || err != nil {
		return refused, err
	}
	d.e.o.Log.Info("closed the other connections of sentineld's user", "master", s.name, "instance", a.String(), "user", m.Options.AuthUser, "closed", closed,
		"reason", unlisted)
	return nil, nil
}

// reachable reports whether there is any sense in dialling an instance, by what this node last saw of it.
func (d *duties) reachable(a raftfsm.Addr) bool {
	o, ok := d.e.o.Fleet.Observe(a)
	return ok && !o.Down && !o.AuthRejected
}

// lockOutAll locks former leaders out of the instances of a group that answer, before a failover that an earlier leadership opened is continued, and
// before any is closed. At one that cannot be reached, that is done before the first command to it.
func (d *duties) lockOutAll(ctx context.Context, s *group, m *raftfsm.Master) {
	var each sync.WaitGroup
	for _, in := range m.Instances {
		if tried, _ := s.lockout(in.Addr); tried || !d.reachable(in.Addr) {
			continue
		}
		each.Go(func() {
			c, _, err := d.openControl(ctx, s, m, in.Addr)
			if err != nil {
				d.e.o.Log.Warn("cannot lock previous leaders out of the instance", "master", s.name, "instance", in.Addr.String(), "error", err)
				return
			}
			s.keepConn(in.Addr, c)
		})
	}
	each.Wait()
}
