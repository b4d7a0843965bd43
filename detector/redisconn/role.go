package redisconn

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Promote sends REPLICAOF NO ONE and INFO in one write, and returns the INFO. It falls back to
// SLAVEOF, and fails if the INFO does not show a master. After a [ReplyError], the instance was not
// promoted; after any other error, the outcome is unknown. Promote does not rewrite the
// configuration file; see [Conn.SaveConfig].
func (c *Conn) Promote(ctx context.Context) (*detector.Info, error) {
	order := replicaOfStep("NO", "ONE")
	for {
		replies, err := c.exchange(ctx, maxLargeReply, append([][]string{order.args}, c.nextInfoCommands()...)...)
		if err != nil {
			return nil, err
		}
		if refusal, refused := replies[0].(ReplyError); !refused {
			return c.parsePromotionInfo(replies[1:])
		} else if !order.fallBackToSlaveOf(refusal) {
			return nil, refusal
		}
	}
}

// parsePromotionInfo parses the INFO that follows an accepted promotion, and checks the role. It
// never returns a [ReplyError], which callers would take for a rejected promotion.
func (c *Conn) parsePromotionInfo(replies []any) (*detector.Info, error) {
	info, err := c.parseInfo(replies)
	if refused, ok := errors.AsType[ReplyError](err); ok {
		return nil, c.wrapError([]string{"info"}, errors.New(refused.Text))
	}
	if err == nil && info.Role != raftfsm.RoleMaster {
		err = fmt.Errorf(
			"instance %s: accepted REPLICAOF NO ONE but is a replica of %s:%d again; something else is reconfiguring it",
			c.addr,
			info.MasterHost,
			info.MasterPort,
		)
	}
	return info, err
}

// Demote disconnects a master's normal clients and makes it a replica of the instance at a. Without
// the disconnect, blocked clients would get UNBLOCKED, and writers would get READONLY until they
// learn of the new master. Most client libraries raise such errors, but reconnect after a
// disconnect. A rejected CLIENT KILL is ignored, and the configuration file is not rewritten.
//
// After a [ReplyError], the instance was not demoted; after any other error, the outcome is
// unknown. offset is as in [Conn.Follow].
func (c *Conn) Demote(ctx context.Context, a raftfsm.Addr) (offset int64, err error) {
	offset, _, err = c.transact(ctx, killNormal, replicaOfStep(a.Host, strconv.Itoa(int(a.Port))))
	return offset, err
}

// Attach points a replica at the master at a. Unlike [Conn.Follow], it never waits for the instance's disk.
func (c *Conn) Attach(ctx context.Context, a raftfsm.Addr) error {
	_, _, err := c.transact(ctx, replicaOfStep(a.Host, strconv.Itoa(int(a.Port))))
	return err
}

// Follow makes the instance a replica of the master at a. It sends REPLICAOF and CONFIG REWRITE in
// one MULTI, which also closes normal and Pub/Sub clients if disconnect is true. If the instance is
// running a FAILOVER command, Follow aborts that command.
//
// offset is the instance's replication offset at that moment, or -1 if it is unknown. rewriteErr is
// set if the configuration file could not be rewritten or the clients could not be disconnected;
// the instance has still become a replica.
func (c *Conn) Follow(
	ctx context.Context,
	a raftfsm.Addr,
	disconnect bool,
) (offset int64, rewriteErr error, err error) {
	steps := []step{replicaOfStep(a.Host, strconv.Itoa(int(a.Port))), configRewriteStep()}
	if disconnect {
		steps = append(steps, killNormal, killSubscribers)
	}
	offset, rewriteErr, err = c.transact(ctx, steps...)
	if refusal, _ := errors.AsType[ReplyError](err); refusal.isFailingOver() {
		// The abort releases the blocked writes. In one transaction, none of them reaches a master.
		return c.transact(ctx, slices.Concat([]step{abortFailover, killNormal}, steps)...)
	}
	return offset, rewriteErr, err
}

var abortFailover = step{args: []string{"FAILOVER", "ABORT"}}

// isFailingOver reports whether REPLICAOF was rejected because the instance is running a FAILOVER command.
func (e ReplyError) isFailingOver() bool {
	return strings.Contains(e.Text, "not allowed while failing over")
}

// AbortFailover ends a FAILOVER command. The instance is then a master, and runs the writes that were blocked.
func (c *Conn) AbortFailover(ctx context.Context) error {
	_, err := c.Do(ctx, abortFailover.args...)
	return err
}

// ForceFullResync makes a replica of the given master resync in full. The replica is a master for the length of
// one transaction, which gives it a replication ID that its master does not know. It keeps its data until it
// loads the master's.
func (c *Conn) ForceFullResync(ctx context.Context, masterHost string, masterPort int) error {
	_, _, err := c.transact(ctx, replicaOfStep("NO", "ONE"), replicaOfStep(masterHost, strconv.Itoa(masterPort)))
	return err
}

// SaveConfig sends CONFIG REWRITE, so that the instance keeps its role after a restart. Redis waits
// for the disk twice and serves no clients meanwhile.
func (c *Conn) SaveConfig(ctx context.Context) error {
	save := configRewriteStep()
	if c.omits(save.args) {
		return nil
	}
	_, err := c.Do(ctx, save.args...)
	if refused, ok := errors.AsType[ReplyError](err); ok {
		return save.wrapRefusal(refused)
	}
	return err
}
