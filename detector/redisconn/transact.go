package redisconn

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// step is one command of a transaction. If an optional step is rejected, the other steps still run.
type step struct {
	args     []string
	optional bool
}

func replicaOfStep(args ...string) step { return step{args: append([]string{"REPLICAOF"}, args...)} }

func configRewriteStep() step { return step{args: []string{"CONFIG", "REWRITE"}, optional: true} }

// transact runs the steps in one MULTI, sent in one write. offset is the replication offset right
// after the steps, or -1 if it is unknown; it is read then because clients may write until the last
// moment. optionalErr joins the rejections of optional steps. err is the rejection of a required
// step, or a connection failure.
//
// A command that is rejected while being queued discards the whole transaction (EXECABORT). Nothing
// has happened then, so the transaction is sent again without the optional command, or with SLAVEOF
// instead of REPLICAOF. If MULTI itself is rejected, the steps have run individually, and their
// replies are the outcome.
//
// At maxmemory, Redis 7.0 and earlier refuse to queue any command, although they run these commands
// outside a transaction. The steps are then sent again without MULTI.
func (c *Conn) transact(ctx context.Context, steps ...step) (offset int64, optionalErr error, err error) {
	steps = slices.DeleteFunc(steps, func(s step) bool { return c.omits(s.args) })
	for {
		// INFO must be outside the transaction. Inside, it makes Redis 6.0 add an EXEC to the
		// backlog of a master that is being demoted, which shifts its offsets.
		replies, err := c.exchange(ctx, maxReply, append(inMulti(steps), []string{"INFO", "replication"})...)
		if err != nil {
			return -1, optionalErr, err
		}
		queued, exec := replies[1:len(steps)+1], replies[len(steps)+1]
		outcome, ran := exec.([]any)
		if _, refused := replies[0].(ReplyError); refused {
			outcome, ran = queued, true
		}
		if ran {
			failed, err := c.splitErrors(steps, outcome)
			if err != nil && fallBackToSlaveOf(steps, outcome) {
				continue // MULTI was rejected, so the other steps have run and will run again.
			}
			info, _ := replies[len(replies)-1].(string)
			return offsetIn(info), errors.Join(optionalErr, failed), err
		}
		if fallBackToSlaveOf(steps, queued) {
			continue
		}
		var kept []step
		outOfMemory := false
		for i, s := range steps {
			refusal, refused := queued[i].(ReplyError)
			switch {
			case !refused:
				kept = append(kept, s)
			case refusal.isOOM():
				kept, outOfMemory = append(kept, s), true
			case !s.optional:
				return -1, optionalErr, refusal
			default:
				optionalErr = errors.Join(optionalErr, s.wrapRefusal(refusal))
			}
		}
		if outOfMemory {
			offset, failed, err := c.pipeline(ctx, kept)
			return offset, errors.Join(optionalErr, failed), err
		}
		if len(kept) == len(steps) {
			return -1, optionalErr, c.execRefusal(exec)
		}
		steps = kept
	}
}

// pipeline runs the steps in one write without MULTI. Its results are those of [Conn.transact].
func (c *Conn) pipeline(ctx context.Context, steps []step) (offset int64, optionalErr error, err error) {
	replies, err := c.exchange(ctx, maxReply, append(commandsOf(steps), []string{"INFO", "replication"})...)
	if err != nil {
		return -1, nil, err
	}
	optionalErr, err = c.splitErrors(steps, replies[:len(steps)])
	info, _ := replies[len(steps)].(string)
	return offsetIn(info), optionalErr, err
}

// commandsOf returns the Redis command of each step, without MULTI and EXEC, in the form that
// [Conn.exchange] takes.
func commandsOf(steps []step) [][]string {
	commands := make([][]string, len(steps))
	for i, s := range steps {
		commands[i] = s.args
	}
	return commands
}

func inMulti(steps []step) [][]string {
	return slices.Concat([][]string{{"MULTI"}}, commandsOf(steps), [][]string{{"EXEC"}})
}

// splitErrors returns the error replies of executed steps: those of optional steps joined in
// optionalErr, and the last one of a required step in err.
func (c *Conn) splitErrors(steps []step, replies []any) (optionalErr error, err error) {
	if len(replies) != len(steps) {
		return nil, c.wrapError([]string{"exec"},
			fmt.Errorf("%w: %d replies to %d commands", errProtocol, len(replies), len(steps)))
	}
	for i, s := range steps {
		refusal, refused := replies[i].(ReplyError)
		switch {
		case !refused:
		case s.optional:
			optionalErr = errors.Join(optionalErr, s.wrapRefusal(refusal))
		default:
			err = refusal
		}
	}
	return optionalErr, err
}

// fallBackToSlaveOf rewrites a REPLICAOF step to SLAVEOF if the reply rejects it as unknown or
// forbidden, and reports whether it did. Redis before 5 knows only SLAVEOF, and the ACL user that
// the Redis documentation suggests for Sentinel may run only SLAVEOF.
func (s *step) fallBackToSlaveOf(reply any) bool {
	refusal, refused := reply.(ReplyError)
	if !refused || s.args[0] != "REPLICAOF" || !refusal.isUnknown() && !refusal.isNoPerm() {
		return false
	}
	s.args = append([]string{"SLAVEOF"}, s.args[1:]...)
	return true
}

// fallBackToSlaveOf applies [step.fallBackToSlaveOf] to the steps, and reports whether it rewrote
// one.
func fallBackToSlaveOf(steps []step, replies []any) (changed bool) {
	for i := range min(len(steps), len(replies)) {
		changed = steps[i].fallBackToSlaveOf(replies[i]) || changed
	}
	return changed
}

// execRefusal returns the error for an EXEC that ran nothing although all commands were queued.
func (c *Conn) execRefusal(reply any) error {
	if refusal, ok := reply.(ReplyError); ok {
		return refusal
	}
	return c.wrapError([]string{"exec"}, fmt.Errorf("%w: unexpected reply of type %T", errProtocol, reply))
}

// wrapRefusal wraps the error reply with the command of the step.
func (s step) wrapRefusal(e ReplyError) error {
	return fmt.Errorf("%s: %w", strings.ToLower(strings.Join(s.args, " ")), e)
}
