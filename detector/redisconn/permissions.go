package redisconn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/release"
)

var (
	errDiscarded = errors.New("the connection cannot be reused after a discarded transaction")
	errNoMulti   = errors.New("the other commands cannot be checked without MULTI")
)

// commandCheck is a command whose permission is checked. Its arguments would change no role and
// close no connection even if it were executed.
type commandCheck struct {
	args []string
	// switchoverOnly is true if a failover does not need the command, but a switchover has more
	// client impact without it.
	switchoverOnly bool
	// optionOnly is true if only an optional feature needs the command.
	optionOnly bool
}

// commandChecks lists the commands to check. MULTI and EXEC are checked separately.
var commandChecks = []commandCheck{
	{args: []string{"PING"}},
	{args: []string{"INFO", "server"}},
	{args: []string{"CLIENT", "SETNAME", "sentineld-inspect"}},
	{args: []string{"CLIENT", "LIST"}, switchoverOnly: true},
	{args: []string{"CLIENT", "KILL", "ID", "0"}},
	{args: []string{"CLIENT", "PAUSE", "never", "WRITE"}, switchoverOnly: true},
	{args: []string{"CLIENT", "UNPAUSE"}, switchoverOnly: true},
	{args: []string{"CONFIG", "REWRITE"}},
	{args: []string{"CONFIG", "GET", minReplicasToWrite}, optionOnly: true},
	{args: []string{"CONFIG", "SET", minReplicasToWrite, "never"}, optionOnly: true},
	{args: []string{"REPLICAOF", "nobody", "none"}},
	{args: []string{"SLAVEOF", "nobody", "none"}},
}

// Permissions lists the commands that an instance rejects, in lower case, such as "client kill". A
// command is not listed if an equivalent one is available.
type Permissions struct {
	// Denied and Missing are commands that a failover needs. The user lacks the ACL permission for
	// those in Denied, and the instance does not know those in Missing under their configured
	// names.
	Denied, Missing []string
	// Switchover lists denied or missing commands that only reduce the client impact of a
	// switchover.
	Switchover []string
	// Options lists denied or missing commands that only optional features need.
	Options []string
	// OutOfMemory is true if the instance refused to queue a command because it is at maxmemory, as
	// Redis 7.0 and earlier do. Such a command is permitted.
	OutOfMemory bool
}

// CheckPermissions checks which of the commands that sentineld uses are rejected, without executing
// them. It queues them in a MULTI, where Redis checks names and permissions, and never sends EXEC.
// The connection is unusable afterwards.
//
// If the check is incomplete, CheckPermissions returns the partial result together with an error.
func (c *Conn) CheckPermissions(ctx context.Context) (r Permissions, err error) {
	omitted := func(u commandCheck) bool { return c.omits(u.args) }
	return c.checkCommands(ctx, slices.DeleteFunc(slices.Clone(commandChecks), omitted))
}

// MissingBarrierRules returns the ACL rules that synchronous mode needs on an instance with the given
// release, and that the user does not have. As with [Conn.CheckPermissions], the connection is
// unusable afterwards.
func (c *Conn) MissingBarrierRules(ctx context.Context, server release.Release) (rules []string, err error) {
	checks := []commandCheck{
		{args: []string{"CLIENT", "SETNAME", "sentineld-inspect"}},
		{args: []string{"CLIENT", "LIST"}},
		{args: []string{"CLIENT", "KILL", "ID", "0"}},
		{args: []string{"ROLE"}},
		{args: []string{"WAIT", "0", "1"}},
	}
	if server.WaitNeedsOwnWrite() {
		// Only the reply shows whether the command or the channel is denied. Redis rejects a channel
		// rule for a user that has all channels, so the rule must not be suggested needlessly.
		_, err := c.Do(ctx, "SPUBLISH", BarrierChannel, "")
		switch refusal, _ := errors.AsType[ReplyError](err); {
		case refusal.isNoPerm() && strings.Contains(refusal.Text, "channel"):
			rules = append(rules, "&"+BarrierChannel)
		case refusal.isNoPerm(), refusal.isUnknown():
			rules = append(rules, "+spublish")
		}
	}
	denied, err := c.missingRules(ctx, checks)
	return append(rules, denied...), err
}

// missingRules returns the ACL rules that would allow those of the commands that the instance rejects.
func (c *Conn) missingRules(ctx context.Context, checks []commandCheck) (rules []string, err error) {
	r, err := c.checkCommands(ctx, checks)
	for _, name := range slices.Concat(r.Denied, r.Missing) {
		rules = append(rules, "+"+strings.ReplaceAll(name, " ", "|"))
	}
	return rules, err
}

// checkCommands is [Conn.CheckPermissions] for the given commands.
func (c *Conn) checkCommands(ctx context.Context, checks []commandCheck) (r Permissions, err error) {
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
			err = r.recordReply(commandCheck{args: []string{command}}, replies[0])
		}
		if err != nil {
			return r, err
		}
		if slices.Contains(slices.Concat(r.Denied, r.Missing), "multi") {
			return r, errNoMulti
		}
	}
	commands := make([][]string, len(checks))
	for i, u := range checks {
		commands[i] = u.args
	}
	replies, err := c.exchange(ctx, maxReply, commands...)
	if err != nil {
		return r, err
	}
	for i, u := range checks {
		err = errors.Join(err, r.recordReply(u, replies[i]))
	}
	// Either of REPLICAOF and SLAVEOF is enough. If both are rejected, report only REPLICAOF.
	other := slices.Contains(slices.Concat(r.Denied, r.Missing), "slaveof")
	spare := func(name string) bool { return name == "slaveof" || name == "replicaof" && !other }
	r.Denied, r.Missing = slices.DeleteFunc(r.Denied, spare), slices.DeleteFunc(r.Missing, spare)
	return r, err
}

// recordReply adds a command to the matching list if the reply rejects it as forbidden or unknown,
// and sets OutOfMemory after an OOM error. It returns an error for any unexpected rejection.
func (r *Permissions) recordReply(u commandCheck, reply any) error {
	refusal, refused := reply.(ReplyError)
	name := aclName(u.args)
	switch {
	case !refused, name == "multi" && strings.Contains(refusal.Text, "can not be nested"):
		// The nesting error proves that a transaction is open.
	case refusal.isOOM():
		r.OutOfMemory = true
	case !refusal.isNoPerm() && !refusal.isUnknown():
		return fmt.Errorf("%s: %w", name, refusal)
	case u.optionOnly:
		r.Options = append(r.Options, name)
	case u.switchoverOnly:
		r.Switchover = append(r.Switchover, name)
	case refusal.isNoPerm():
		r.Denied = append(r.Denied, name)
	default:
		r.Missing = append(r.Missing, name)
	}
	return nil
}

// aclName returns the command name in lower case, with the subcommand for ACL, CLIENT and CONFIG.
func aclName(args []string) string {
	if args[0] == "ACL" || args[0] == "CLIENT" || args[0] == "CONFIG" {
		return strings.ToLower(args[0] + " " + args[1])
	}
	return strings.ToLower(args[0])
}

// DeniedFailoverCommands returns those of "info" and "replicaof" that the instance rejects. Only
// these two are indispensable for a failover. As with [Conn.CheckPermissions], the connection is
// unusable afterwards.
func (c *Conn) DeniedFailoverCommands(ctx context.Context) (denied []string, err error) {
	r, err := c.CheckPermissions(ctx)
	for _, name := range slices.Concat(r.Denied, r.Missing) {
		if name == "info" || name == "replicaof" {
			denied = append(denied, name)
		}
	}
	return denied, err
}

// checkChannel is the channel that a check of PSYNC subscribes to. Nothing is published there.
const checkChannel = "__sentineld__:check"

// psyncCheck would start a full resync if it were executed.
var psyncCheck = []string{"PSYNC", "?", "-1"}

// MayReadWrites returns an error if [Conn.ReadWrites] would be rejected because PSYNC is forbidden
// or renamed, or if that cannot be checked. The connection is unusable afterwards.
func (c *Conn) MayReadWrites(ctx context.Context) error {
	refusal, err := c.checkPSYNC(ctx)
	return cmp.Or(refusal, err)
}

// RejectsPSYNC is like [Conn.MayReadWrites], but returns false if the permission cannot be checked.
func (c *Conn) RejectsPSYNC(ctx context.Context) bool {
	refusal, _ := c.checkPSYNC(ctx)
	return refusal != nil
}

// checkPSYNC returns the reply with which the instance rejects PSYNC as forbidden or unknown, or nil. err is set
// if the check itself fails. The connection is unusable afterwards.
//
// PSYNC is never executed. It is sent on a subscribed connection, where Redis rejects it after
// checking its name and permission. A MULTI would not work, because Redis rejects PSYNC there
// before it checks permissions.
func (c *Conn) checkPSYNC(ctx context.Context) (refusal, err error) {
	defer func() { _ = c.Close() }()
	if known, cached := c.refused[strings.Join(psyncCheck, " ")]; cached {
		return known, nil
	}
	// A subscriber of the hello channel can be mistaken for a Sentinel, so that channel is the last resort.
	if _, err := c.Do(ctx, "SUBSCRIBE", checkChannel); err != nil {
		if _, err := c.Do(ctx, "SUBSCRIBE", helloChannel); err != nil {
			return nil, err
		}
	}
	reply, err := c.Do(ctx, psyncCheck...)
	switch rejected, is := errors.AsType[ReplyError](err); {
	case !is:
		return nil, cmp.Or(err, c.unexpectedReply("psync", reply))
	case rejected.isNoPerm(), rejected.isUnknown():
		return err, nil
	}
	return nil, nil
}
