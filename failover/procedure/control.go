package procedure

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// controlPrefix starts the name of every control connection. The full name is
// sentineld-control:NODE:TERM:CLUSTER, with the first characters of the cluster ID as CLUSTER. The
// cluster is part of the name because two clusters may monitor one instance, and their terms are
// unrelated.
const controlPrefix = "sentineld-control:"

func (l *Leader) controlName(st *raftfsm.State) string {
	return controlPrefix + st.NodeName(l.cluster.Self()) + ":" + strconv.FormatUint(l.o.Term, 10) + ":" +
		clusterIDPrefix(st)
}

func clusterIDPrefix(st *raftfsm.State) string {
	id := st.Cluster().ID
	return id[:min(len(id), 8)]
}

// isOtherTerm reports whether the name of a control connection belongs to this cluster but to
// another term.
func (l *Leader) isOtherTerm(st *raftfsm.State, name string) bool {
	rest, ours := strings.CutSuffix(name, ":"+clusterIDPrefix(st))
	return ours && !strings.HasSuffix(rest, ":"+strconv.FormatUint(l.o.Term, 10))
}

// openControl returns a control connection to an instance, and an INFO that was read on it after
// leadership was confirmed. It reuses the group's idle connection if there is one. The caller must
// close the connection or pass it to keepConn.
//
// Redis knows nothing about epochs, so the connection ties a command to a term. The connection is
// opened and named first. Then a quorum confirms that this node still leads in its term. Only then
// are commands sent, on that same connection, which never redials. If this node freezes between the
// confirmation and a command, it finds its connection closed, because the next leader's first
// action on an instance is to kill the control connections of other terms.
func (x *execution) openControl(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr) (Conn, *detector.Info, error) {
	if c := x.group.takeConn(a); c != nil {
		// After any other error, the idle connection may have broken, so a new one is tried.
		if info, err := x.controlOrRelease(ctx, a, c); err == nil {
			return c, info, nil
		} else if errors.Is(err, errNotConfirmed) {
			return nil, nil, err
		}
	}
	c, err := x.Dial(ctx, m, a)
	if err != nil {
		c, err = x.borrow(ctx, a, err)
	}
	if err != nil {
		return nil, nil, err
	}
	info, err := x.controlOrRelease(ctx, a, c)
	if err != nil {
		return nil, nil, err
	}
	return c, info, nil
}

// controlOrRelease calls [execution.establishControl], and closes c if that fails. If only the confirmation of
// leadership is missing, c is healthy, and is kept for the next attempt.
func (x *execution) controlOrRelease(ctx context.Context, a raftfsm.Addr, c Conn) (*detector.Info, error) {
	info, err := x.establishControl(ctx, a, c)
	if errors.Is(err, errNotConfirmed) {
		x.group.keepConn(a, c)
	} else if err != nil {
		_ = c.Close() // the first error is the one to report
	}
	return info, err
}

// Dial opens and names a connection to an instance. It does not confirm leadership.
func (l *Leader) Dial(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr) (Conn, error) {
	ctx, cancel := l.clock.WithTimeout(ctx, l.instances.Deadline(a))
	defer cancel()
	c, err := l.instances.Dial(ctx, m, a, l.controlName(l.cluster.State()))
	if err != nil {
		return nil, fmt.Errorf("control connection to %s: %w", a, err)
	}
	return c, nil
}

// borrowedConn is the probe's connection to an instance, borrowed for one step.
type borrowedConn struct {
	Conn
	release func()
}

// Close closes the connection and ends the loan. The probe then opens a new connection.
func (b *borrowedConn) Close() error {
	defer b.release()
	return b.Conn.Close()
}

// borrow returns the probe's connection to an instance that accepts no new connection, for example
// because it has reached maxclients, its name no longer resolves, or its password has changed. The
// argument dialErr is the error of the failed dial. The loan lasts until the connection is closed
// or passed to keepConn.
func (x *execution) borrow(ctx context.Context, a raftfsm.Addr, dialErr error) (Conn, error) {
	// The probe first waits for its own reply.
	ctx, cancel := x.clock.WithTimeout(ctx, exchangeTimeout+x.allowance(a))
	defer cancel()
	c, giveBack, err := x.instances.Borrow(ctx, a)
	if err != nil {
		return nil, fmt.Errorf("%w; %w", dialErr, err)
	}
	x.log.Warn("cannot open a new connection; using the probe's connection", "instance", a.String(),
		"error", dialErr)
	return &borrowedConn{Conn: c, release: giveBack}, nil
}

// establishControl turns c into a control connection: it names c, confirms leadership, locks former
// leaders out, and returns the instance's INFO. If the instance refuses the name or the lockout,
// that is recorded in the group and is not an error.
func (x *execution) establishControl(ctx context.Context, a raftfsm.Addr, c Conn) (*detector.Info, error) {
	unnamed, err := x.nameConn(ctx, a, c)
	if err != nil {
		return nil, fmt.Errorf("control connection to %s: %w", a, err)
	}
	x.o.OnPoint(BeforeFence)
	if err := x.verifyLeadership(ctx); err != nil {
		return nil, err
	}
	x.o.OnPoint(AfterFence)
	ctx, cancel := x.clock.WithTimeout(ctx, x.instances.Deadline(a))
	defer cancel()
	refused, err := x.lockOut(ctx, a, c, unnamed)
	if err != nil {
		return nil, fmt.Errorf("close stale control connections to %s: %w", a, err)
	}
	info, err := c.Info(ctx)
	if err != nil {
		return nil, fmt.Errorf("control connection to %s: %w", a, err)
	}
	if _, old := c.(*borrowedConn); old && !x.isRecordedProcess(a, info) {
		return nil, fmt.Errorf("%s: its probe is connected to process %s: %w", a, info.RunID, errOtherProcess)
	}
	x.group.recordInfo(a, info)
	// The lockout is recorded only after the INFO: a connection that has died since may have led to
	// another instance.
	x.group.noteLockout(a, refused)
	// An idle or borrowed connection may be older than the option's value.
	if m, ok := x.cluster.State().Master(x.group.name); ok {
		c.AllowConfigRewrite(m.Options.ConfigRewrite)
	}
	return info, nil
}

// nameConn gives a connection the name by which the next leader finds it. An error reply from Redis
// is returned as refused, not as err. Naming is a separate round trip, because it must precede the
// confirmation of leadership. It is repeated on a dialled connection, which already has the name.
func (x *execution) nameConn(ctx context.Context, a raftfsm.Addr, c Conn) (refused, err error) {
	ctx, cancel := x.clock.WithTimeout(ctx, x.instances.Deadline(a))
	defer cancel()
	return splitRefusal(c.SetName(ctx, x.controlName(x.cluster.State())))
}

// splitRefusal returns err as refused if it is an error reply from Redis, and as failed otherwise.
func splitRefusal(err error) (refused, failed error) {
	if _, ok := errors.AsType[redisconn.ReplyError](err); ok {
		return err, nil
	}
	return nil, err
}

// isRecordedProcess reports whether an INFO comes from the process that the state records at
// address a. A long-lived connection may lead to a process that has since lost the address to
// another.
func (x *execution) isRecordedProcess(a raftfsm.Addr, info *detector.Info) bool {
	m, ok := x.cluster.State().Master(x.group.name)
	if !ok {
		return false
	}
	in, member := m.Instance(a)
	return member && in.RunID != "" && in.RunID == info.RunID
}

// verifyLeadership confirms with a quorum that this node still leads in its term.
func (x *execution) verifyLeadership(ctx context.Context) error {
	if err := x.cluster.Verify(ctx, x.o.Term); err != nil {
		return fmt.Errorf("%w in term %d: %w", errNotConfirmed, x.o.Term, err)
	}
	return nil
}

// lockOut closes this cluster's control connections of other terms on an instance, unless the group
// records a complete lockout of that instance in this term. The caller records the result. The
// result refused is set if the instance did not allow a complete lockout. The argument unnamed is
// the instance's refusal to name a connection, if any. It is returned as refused, because unnamed
// connections cannot be found.
func (x *execution) lockOut(ctx context.Context, a raftfsm.Addr, c Conn, unnamed error) (refused, err error) {
	if tried, refused := x.group.lockout(a); tried && refused == nil {
		return nil, nil
	}
	clients, err := c.ControlClients(ctx, controlPrefix)
	if refused, err = splitRefusal(err); refused != nil {
		return x.killUserConns(ctx, a, c, refused)
	}
	if err != nil {
		return nil, err
	}
	st := x.cluster.State()
	for _, id := range slices.Sorted(maps.Keys(clients)) {
		name := clients[id]
		if !x.isOtherTerm(st, name) {
			continue
		}
		if refused, err = splitRefusal(c.KillClient(ctx, id)); refused != nil || err != nil {
			return refused, err
		}
		x.log.Warn("closed a control connection from another term", "master", x.group.name, "instance", a.String(),
			"client", name)
	}
	return unnamed, nil
}

// killUserConns is the fallback lockout for an instance that refuses CLIENT LIST with the error
// unlisted. It closes all other connections of sentineld's user, and the nodes reconnect their
// probes.
//
// In two cases it closes nothing and returns unlisted as refused. If c is borrowed, the nodes could
// not reconnect and would consider the instance down. If the user is unset or "default",
// applications may share it.
func (x *execution) killUserConns(ctx context.Context, a raftfsm.Addr, c Conn, unlisted error) (refused, err error) {
	m, ok := x.cluster.State().Master(x.group.name)
	if _, old := c.(*borrowedConn); !ok || old || m.Options.AuthUser == "" || m.Options.AuthUser == "default" {
		return unlisted, nil
	}
	closed, err := c.KillUser(ctx, m.Options.AuthUser)
	if refused, err = splitRefusal(err); refused != nil || err != nil {
		return refused, err
	}
	x.log.Info(
		"closed the other connections of sentineld's user",
		"master",
		x.group.name,
		"instance",
		a.String(),
		"user",
		m.Options.AuthUser,
		"closed",
		closed,
		"reason",
		unlisted,
	)
	return nil, nil
}

// reachable reports whether this node probes an instance, does not consider it down, and has not
// had its credentials rejected. It does not contact the instance.
func (x *execution) reachable(a raftfsm.Addr) bool {
	o, ok := x.instances.Observe(a)
	return ok && !o.Down && !o.AuthRejected
}

// lockOutAll locks former leaders out of all reachable instances of a group, concurrently, and
// waits for the result. It skips instances whose lockout is already recorded, and only logs
// failures. It runs before this leader continues a failover that an earlier leader opened, and
// before a failover is closed. An unreachable instance gets its lockout before the first command to
// it.
func (x *execution) lockOutAll(ctx context.Context, m *raftfsm.Master) {
	var tasks []func()
	for _, in := range m.Instances {
		if tried, _ := x.group.lockout(in.Addr); tried || !x.reachable(in.Addr) {
			continue
		}
		tasks = append(tasks, func() {
			c, _, err := x.openControl(ctx, m, in.Addr)
			if err != nil {
				x.log.Warn("cannot lock previous leaders out of the instance", "master", x.group.name, "instance",
					in.Addr.String(), "error", err)
				return
			}
			x.group.keepConn(in.Addr, c)
		})
	}
	x.o.Workers.All(tasks...)
}
