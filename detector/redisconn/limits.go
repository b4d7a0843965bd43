package redisconn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// These settings make a master reject writes if it has too few replicas. They have had these names
// since Redis 5.0.
const (
	minReplicasToWrite = "min-replicas-to-write"
	minReplicasMaxLag  = "min-replicas-max-lag"
)

// WriteLimits reads min-replicas-to-write and min-replicas-max-lag.
func (c *Conn) WriteLimits(ctx context.Context) (raftfsm.WriteLimits, error) {
	values, refused, err := c.configGet(ctx, minReplicasToWrite, minReplicasMaxLag)
	if err = cmp.Or(err, refused); err != nil {
		return raftfsm.WriteLimits{}, err
	}
	var found [2]uint32
	for i, name := range []string{minReplicasToWrite, minReplicasMaxLag} {
		text, known := values[name]
		if !known {
			return raftfsm.WriteLimits{},
				fmt.Errorf("instance %s does not support %s: Redis 5.0 or later is required", c.addr,
					minReplicasToWrite)
		}
		n, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return raftfsm.WriteLimits{}, c.wrapError([]string{"config", "get"}, fmt.Errorf("%w: %w", errProtocol, err))
		}
		found[i] = uint32(n)
	}
	return raftfsm.WriteLimits{ToWrite: found[0], MaxLag: found[1]}, nil
}

// SetWriteLimits sets min-replicas-max-lag and then min-replicas-to-write. In the other order, the
// new count would briefly apply with the old lag. After an error, one of the two may have changed.
// The configuration file is not rewritten.
func (c *Conn) SetWriteLimits(ctx context.Context, l raftfsm.WriteLimits) error {
	replies, err := c.exchange(ctx, maxReply, commandsOf(writeLimitsSteps(l))...)
	if err != nil {
		return err
	}
	for _, r := range replies {
		if refusal, refused := r.(ReplyError); refused {
			return fmt.Errorf("config set: %w", refusal)
		}
	}
	return nil
}

func writeLimitsSteps(l raftfsm.WriteLimits) []step {
	return []step{
		{args: []string{"CONFIG", "SET", minReplicasMaxLag, strconv.FormatUint(uint64(l.MaxLag), 10)}},
		{args: []string{"CONFIG", "SET", minReplicasToWrite, strconv.FormatUint(uint64(l.ToWrite), 10)}},
	}
}

// SaveConfigWithLimits is like [Conn.SaveConfig], but writes the given limits to the file instead of the current
// ones. They apply only within one transaction, so they affect no client. If the instance refuses to read or
// change its limits, the current ones are saved, because the role must be saved in any case.
func (c *Conn) SaveConfigWithLimits(ctx context.Context, saved raftfsm.WriteLimits) error {
	current, err := c.WriteLimits(ctx)
	var rewriteErr error
	if err == nil {
		steps := slices.Concat(writeLimitsSteps(saved), []step{configRewriteStep()}, writeLimitsSteps(current))
		_, rewriteErr, err = c.transact(ctx, steps...)
	}
	if _, refused := errors.AsType[ReplyError](err); refused {
		return c.SaveConfig(ctx)
	}
	return cmp.Or(err, rewriteErr)
}
