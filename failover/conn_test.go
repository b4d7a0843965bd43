package failover_test

import (
	"context"
	"errors"
	"io"
	"maps"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// controlConn is a leader's connection to a simulated server. It implements [procedure.Conn]. The server has no
// application clients, and all of its keys are in database 0.
type controlConn struct {
	l    *leadership
	r    *redis
	id   int64
	name string
	// readOffset is the offset in the last INFO.
	readOffset      int64
	noConfigRewrite bool
}

var (
	errNoResponse = errors.New("no response")
	errClosed     = errors.New("the connection is closed")
	errUnfit      = redisconn.ReplyError{Text: "it rejects REPLICAOF NO ONE"}
)

func (c *controlConn) open() error {
	switch {
	case c.r == nil || !c.l.c.reaches(c.l.node, c.r):
		return errNoResponse
	case c.r.rejects:
		return redisconn.ReplyError{Text: "WRONGPASS invalid username-password pair"}
	}
	c.id = c.r.newClientID()
	c.r.controls[c.id] = c.name
	return nil
}

func (c *controlConn) Close() error {
	delete(c.r.controls, c.id)
	return nil
}

// exchange runs a command on the server, if the connection works. As in package redisconn, any error except a
// reply closes the connection.
func (c *controlConn) exchange(command func() error) error {
	err := c.l.call(func() error {
		if _, open := c.r.controls[c.id]; !open {
			return errClosed
		}
		if !c.l.c.reaches(c.l.node, c.r) {
			return errNoResponse
		}
		return command()
	})
	if _, replied := errors.AsType[redisconn.ReplyError](err); err != nil && !replied {
		c.Close()
	}
	return err
}

// do is [controlConn.exchange] for a command that the server never rejects.
func (c *controlConn) do(command func()) error {
	return c.exchange(func() error {
		command()
		return nil
	})
}

// ping stands for a command without an effect on the simulation.
func (c *controlConn) ping() error { return c.do(func() {}) }

// query is [controlConn.exchange] for a command with a result. The result is zero after an error.
func query[T any](c *controlConn, command func() (T, error)) (T, error) {
	var result, none T
	if err := c.exchange(func() (err error) {
		result, err = command()
		return err
	}); err != nil {
		return none, err
	}
	return result, nil
}

func (c *controlConn) info() (*detector.Info, error) {
	c.readOffset = c.r.offset
	return c.r.info(c.l.c.servers, c.l.c.now), nil
}

func (c *controlConn) Info(context.Context) (*detector.Info, error) { return query(c, c.info) }

func (c *controlConn) Ping(context.Context) (detector.ReplyClass, error) {
	return query(c, func() (detector.ReplyClass, error) { return c.r.pingReply(), nil })
}

func (c *controlConn) SetName(_ context.Context, name string) error {
	return c.do(func() { c.r.controls[c.id] = name })
}

// checkTerm fails if a leader changes the role of a server after a later leader has done so.
func (c *controlConn) checkTerm() {
	if c.l.term < c.r.roleTerm {
		c.l.c.t.Fatalf("%s accepts REPLICAOF from a former leader after one from its successor", c.r.addr)
	}
	c.r.roleTerm = c.l.term
}

func (c *controlConn) Promote(context.Context) (*detector.Info, error) {
	return query(c, func() (*detector.Info, error) {
		if c.r.unfit {
			return nil, errUnfit
		}
		if c.r.moves != noFailover {
			return nil, errFailingOver
		}
		c.checkTerm()
		c.l.c.checkPromotion(c.r)
		if step, reappoints := c.l.step.(steps.Reappoint); reappoints {
			c.l.c.logf("%s is promoted back to master: %s", c.r.addr, step.Reason)
		}
		c.r.promote()
		return c.info()
	})
}

func (c *controlConn) AbortFailover(context.Context) error {
	return c.do(func() {
		c.checkTerm()
		c.l.c.logf("the FAILOVER command of %s is aborted", c.r.addr)
		c.r.abortFailover()
	})
}

func (c *controlConn) Follow(_ context.Context, a raftfsm.Addr, disconnect bool) (had int64, _, err error) {
	had, err = query(c, func() (int64, error) {
		if c.r.moves != noFailover {
			c.r.abortFailover()
		}
		c.replicaOf(a, disconnect)
		if !c.noConfigRewrite {
			c.r.rewrite()
		}
		c.l.c.narrateReplicaOf(c.l.step, c.r.addr, a)
		return c.r.offset, nil
	})
	return had, nil, err
}

func (c *controlConn) Demote(_ context.Context, a raftfsm.Addr) (int64, error) {
	return query(c, func() (int64, error) {
		c.replicaOf(a, true)
		if to := c.l.c.master().LatestFailover().To; len(c.r.writesUnknownTo(&c.l.c.server(to).data)) == 0 {
			c.l.c.logf("%s steps down for %s, which has all of its writes", c.r.addr, to)
		} else {
			c.l.c.logf("%s steps down for %s, which is missing writes", c.r.addr, to)
		}
		return c.r.offset, nil
	})
}

func (c *controlConn) Attach(_ context.Context, a raftfsm.Addr) error {
	return c.do(func() { c.replicaOf(a, false) })
}

func (c *controlConn) replicaOf(a raftfsm.Addr, disconnect bool) {
	c.checkTerm()
	to := c.l.c.server(a)
	decided := to != nil && !c.isOvertaken(to)
	if decided {
		c.l.c.checkRepoint(c.r, to)
	}
	if c.r.pingReply() == detector.ReplyMisconf && a != unusedAddr {
		c.l.c.t.Fatalf("%s is made to replicate although it cannot save", c.r.addr)
	}
	c.r.follow(a)
	if decided {
		c.l.c.ledger.repoints[c.r] = c.l.c.evidenceFor(c.r, to)
	}
	if disconnect {
		c.disconnectOthers()
	}
}

// isOvertaken reports whether an interruption has changed the data of the server or its new master after the step
// could check it. The leader must then stop the resync, which [cluster.checkResyncs] checks.
func (c *controlConn) isOvertaken(master *redis) bool {
	return c.r.offset != c.readOffset || !master.started.Before(c.l.stepBegan)
}

// disconnectOthers closes the server's other connections. The leader's probe reconnects and reads INFO. The other
// nodes keep their older readings, which is the harder case for the next leader.
func (c *controlConn) disconnectOthers() {
	maps.DeleteFunc(c.r.controls, func(id int64, _ string) bool { return id != c.id })
	c.l.node.asked[c.r.addr] = true
}

func (c *controlConn) ForceFullResync(context.Context, string, int) error {
	return c.exchange(func() error {
		if c.r.unfit {
			return errUnfit
		}
		c.checkTerm()
		c.l.c.logf("%s is made to resync in full", c.r.addr)
		c.r.forceFullResync()
		return nil
	})
}

func (c *controlConn) AllowConfigRewrite(allowed bool) { c.noConfigRewrite = !allowed }

func (c *controlConn) SaveConfig(context.Context) error {
	if c.noConfigRewrite {
		return nil
	}
	return c.exchange(func() error {
		if c.r.fixed {
			return redisconn.ReplyError{Text: "ERR Rewriting config file: Read-only file system"}
		}
		c.r.rewrite()
		return nil
	})
}

func (c *controlConn) SaveConfigWithLimits(ctx context.Context, _ raftfsm.WriteLimits) error {
	return c.SaveConfig(ctx) // The model's configuration file has only the role.
}

func (c *controlConn) WriteLimits(context.Context) (raftfsm.WriteLimits, error) {
	return query(c, func() (raftfsm.WriteLimits, error) { return c.r.limits, nil })
}

func (c *controlConn) SetWriteLimits(_ context.Context, limits raftfsm.WriteLimits) error {
	return c.do(func() { c.r.limits = limits })
}

func (c *controlConn) ControlClients(_ context.Context, prefix string) (map[int64]string, error) {
	return query(c, func() (map[int64]string, error) {
		clients := c.l.c.barriersOn(c.r)
		maps.Copy(clients, c.r.controls)
		maps.DeleteFunc(clients, func(_ int64, name string) bool { return !strings.HasPrefix(name, prefix) })
		return clients, nil
	})
}

func (c *controlConn) KillClient(_ context.Context, id int64) error {
	return c.do(func() {
		delete(c.r.controls, id)
		c.l.c.closeBarrier(c.r, id)
	})
}

func (c *controlConn) KillUser(context.Context, string) (int64, error) {
	return 0, c.do(c.disconnectOthers)
}

func (c *controlConn) KillAll(context.Context) (int, error) { return 0, c.do(c.disconnectOthers) }

func (c *controlConn) Applications(context.Context) ([]int64, error) { return nil, c.ping() }

func (c *controlConn) Receiving(context.Context) ([]int64, error) { return nil, c.ping() }

func (c *controlConn) KillClients(context.Context, []int64, time.Duration) (int, error) {
	return 0, c.ping()
}

func (c *controlConn) PauseWrites(_ context.Context, lease time.Duration) error {
	return c.pauseUntil(func() time.Time { return later(c.r.pausedUntil, c.l.c.now.Add(lease)) })
}

func (c *controlConn) PauseAndListReceiving(ctx context.Context, lease time.Duration) ([]int64, error) {
	return nil, c.PauseWrites(ctx, lease)
}

func (c *controlConn) Unpause(context.Context) error { return c.pauseUntil(c.l.Now) }

// pauseUntil changes the end of the write pause, which Redis 6.0 does not have.
func (c *controlConn) pauseUntil(end func() time.Time) error {
	return c.exchange(func() error {
		if !detector.IsRedis7OrLater(c.r.version) {
			return redisconn.ReplyError{Text: "ERR Unknown subcommand or wrong number of arguments"}
		}
		c.r.pausedUntil = end()
		return nil
	})
}

func (c *controlConn) MarkDatabase(context.Context, int) error { return c.ping() }

// ReadWrites copies the names of the writes, one per line.
func (c *controlConn) ReadWrites(
	_ context.Context,
	p redisconn.StreamPosition,
	out, _ io.Writer,
) (redisconn.Writes, error) {
	return query(c, func() (redisconn.Writes, error) {
		writes, err := c.r.writesInBacklog(p)
		if len(writes) == 0 {
			return redisconn.Writes{}, err
		}
		c.l.c.logf("the writes of %s from offset %d to %d are copied to a file", c.r.addr, p.Offset, c.r.offset)
		_, err = io.WriteString(out, strings.Join(writes, "\n"))
		return redisconn.Writes{Commands: int64(len(writes)), Bytes: c.r.offset - p.Offset + 1}, err
	})
}

func (c *controlConn) Databases(context.Context) ([]int, error) { return []int{0}, c.ping() }

func (c *controlConn) ScanNames(context.Context, uint64, int, ...string) (next uint64, names []string, err error) {
	return 0, nil, errNoExpiringFields
}

func (c *controlConn) ScanFieldCount(context.Context, string, uint64, int) (next uint64, fields int64, err error) {
	return 0, 0, errNoExpiringFields
}

var errNoExpiringFields = errors.New("the model has no hash fields that expire")

func (c *controlConn) Select(context.Context, int) error { return c.ping() }

func (c *controlConn) ScanCount(context.Context, uint64, int) (next uint64, keys int64, err error) {
	keys, err = query(c, func() (int64, error) {
		if c.r.deniesScan {
			return 0, redisconn.ReplyError{Text: "NOPERM this user has no permissions to run the 'scan' command"}
		}
		return c.r.liveKeys(c.l.c.now), nil
	})
	return 0, keys, err
}
