package redisconn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

var (
	errDiscarded = errors.New("the connection cannot be reused after a discarded transaction")
	errNoMulti   = errors.New("the other commands cannot be checked without MULTI")
)

// use is a command whose permission is checked. Its arguments would change no role and close no
// connection even if it were executed.
type use struct {
	args []string
	// lesser is true if a failover does not need the command, but a switchover has more client
	// impact without it.
	lesser bool
	// option is true if only an optional feature needs the command.
	option bool
}

// used lists the commands to check. MULTI and EXEC are checked separately.
var used = []use{
	{args: []string{"PING"}},
	{args: []string{"INFO", "server"}},
	{args: []string{"CLIENT", "SETNAME", "sentineld-inspect"}},
	{args: []string{"CLIENT", "LIST"}, lesser: true},
	{args: []string{"CLIENT", "KILL", "ID", "0"}},
	{args: []string{"CLIENT", "PAUSE", "never", "WRITE"}, lesser: true},
	{args: []string{"CLIENT", "UNPAUSE"}, lesser: true},
	{args: []string{"CONFIG", "REWRITE"}},
	{args: []string{"CONFIG", "GET", toWrite}, option: true},
	{args: []string{"CONFIG", "SET", toWrite, "never"}, option: true},
	{args: []string{"REPLICAOF", "nobody", "none"}},
	{args: []string{"SLAVEOF", "nobody", "none"}},
}

// Rights lists the commands that an instance rejects, in lower case, such as "client kill". A
// command is not listed if an equivalent one is available.
type Rights struct {
	// Denied and Missing are commands that a failover needs. The user lacks the ACL permission for
	// those in Denied, and the instance does not know those in Missing under their configured
	// names.
	Denied, Missing []string
	// Switchover lists denied or missing commands that only reduce the client impact of a
	// switchover.
	Switchover []string
	// Options lists denied or missing commands that only optional features need.
	Options []string
	// OutOfMemory is true if the instance refused to queue a command because it is at maxmemory, as Redis 7.0 and earlier do. Such a command is permitted.
	OutOfMemory bool
}

// Rights checks which of the commands that sentineld uses are rejected, without executing them. It
// queues them in a MULTI, where Redis checks names and permissions, and never sends EXEC. The
// connection is unusable afterwards.
//
// If the check is incomplete, Rights returns the partial result together with an error.
func (c *Conn) Rights(ctx context.Context) (r Rights, err error) {
	defer func() {
		if c.failed == nil {
			c.failed = errDiscarded
		}
	}()
	// Send these one at a time. Commands after a rejected MULTI would be executed, and a forbidden
	// EXEC ends the transaction, while an unknown EXEC does not.
	for _, command := range []string{"MULTI", "EXEC", "MULTI"} {
		replies, err := c.exchange(ctx, maxReply, []string{command})
		if err == nil {
			err = r.note(use{args: []string{command}}, replies[0])
		}
		if err != nil {
			return r, err
		}
		if slices.Contains(slices.Concat(r.Denied, r.Missing), "multi") {
			return r, errNoMulti
		}
	}
	commands := make([][]string, len(used))
	for i, u := range used {
		commands[i] = u.args
	}
	replies, err := c.exchange(ctx, maxReply, commands...)
	if err != nil {
		return r, err
	}
	for i, u := range used {
		err = errors.Join(err, r.note(u, replies[i]))
	}
	// Either of REPLICAOF and SLAVEOF is enough. If both are rejected, report only REPLICAOF.
	other := slices.Contains(slices.Concat(r.Denied, r.Missing), "slaveof")
	spare := func(name string) bool { return name == "slaveof" || name == "replicaof" && !other }
	r.Denied, r.Missing = slices.DeleteFunc(r.Denied, spare), slices.DeleteFunc(r.Missing, spare)
	return r, err
}

// note adds a command to the matching list if its reply says that it is forbidden or unknown. It
// returns an error if the command was rejected for an unexpected reason.
func (r *Rights) note(u use, reply any) error {
	refusal, refused := reply.(ReplyError)
	name := nameOf(u.args)
	switch {
	case !refused, name == "multi" && strings.Contains(refusal.Text, "can not be nested"):
		// The nesting error proves that a transaction is open.
	case refusal.isOOM():
		r.OutOfMemory = true
	case !refusal.forbids() && !refusal.isUnknown():
		return fmt.Errorf("%s: %w", name, refusal)
	case u.option:
		r.Options = append(r.Options, name)
	case u.lesser:
		r.Switchover = append(r.Switchover, name)
	case refusal.forbids():
		r.Denied = append(r.Denied, name)
	default:
		r.Missing = append(r.Missing, name)
	}
	return nil
}

// nameOf returns the command name in lower case, with the subcommand for CLIENT and CONFIG.
func nameOf(args []string) string {
	if args[0] == "CLIENT" || args[0] == "CONFIG" {
		return strings.ToLower(args[0] + " " + args[1])
	}
	return strings.ToLower(args[0])
}

// FailoverRights returns the rejected commands without which a failover is impossible, in lower
// case. As with [Conn.Rights], the connection is unusable afterwards.
func (c *Conn) FailoverRights(ctx context.Context) (denied []string, err error) {
	r, err := c.Rights(ctx)
	for _, name := range slices.Concat(r.Denied, r.Missing) {
		if name == "info" || name == "replicaof" {
			denied = append(denied, name)
		}
	}
	return denied, err
}

// MayReadWrites returns an error if [Conn.ReadWrites] would be rejected because PSYNC is forbidden
// or renamed. The connection is unusable afterwards.
//
// PSYNC is never executed. It is sent on a subscribed connection, where Redis rejects it after
// checking its name and permission. A MULTI would not work, because Redis rejects PSYNC there
// before it checks permissions.
func (c *Conn) MayReadWrites(ctx context.Context) error {
	if _, err := c.Do(ctx, "SUBSCRIBE", helloChannel); err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	reply, err := c.Do(ctx, "PSYNC", "?", "-1")
	if refusal, refused := errors.AsType[ReplyError](err); refused && !refusal.forbids() && !refusal.isUnknown() {
		return nil
	}
	return cmp.Or(err, c.wrong("psync", reply))
}
