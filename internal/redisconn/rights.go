package redisconn

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

var (
	errDiscarded = errors.New("the connection cannot be reused after a discarded transaction")
	errNoMulti   = errors.New("the other commands cannot be checked without MULTI")
)

// use is a command that we send to instances, with arguments that would change no role and close nothing even if it were carried out.
type use struct {
	args []string
	// lesser: a failover does without it, and only a switchover is worse for clients.
	lesser bool
	// option: only what an option has us do needs it.
	option bool
}

// used are all of them but MULTI and EXEC, which are tried apart.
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

// Rights are the commands that an instance refuses us, in lower case: "client kill". Nothing is in it that there is another way for.
type Rights struct {
	// Denied are those that a failover needs and the user may not use, Missing those that it needs and that are not known under the names that the
	// instance was dialed with.
	Denied, Missing []string
	// Switchover are those of both kinds without which a switchover is worse for clients, and a failover no different.
	Switchover []string
	// Options are those of both kinds that only options need.
	Options []string
	// OutOfMemory is true if the instance refused to queue a command because it is at maxmemory, as Redis 7.0 and earlier do. Such a command is permitted.
	OutOfMemory bool
}

// Rights says which of the commands that we send are refused. Nothing of them is carried out: Redis refuses what it refuses as it queues a command
// in a MULTI, and the queue is given up. The connection is of no other use afterwards.
//
// An error says what could not be found out; what was found stands beside it.
func (c *Conn) Rights(ctx context.Context) (r Rights, err error) {
	defer func() {
		if c.failed == nil {
			c.failed = errDiscarded
		}
	}()
	// Each step waits for the one before: what follows a MULTI that was refused would be carried out, and a forbidden EXEC ends
	// the MULTI, while an unknown one does not.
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
	// One of the two is enough, and where both are refused, one is reported.
	other := slices.Contains(slices.Concat(r.Denied, r.Missing), "slaveof")
	spare := func(name string) bool { return name == "slaveof" || name == "replicaof" && !other }
	r.Denied, r.Missing = slices.DeleteFunc(r.Denied, spare), slices.DeleteFunc(r.Missing, spare)
	return r, err
}

// note takes what an instance says to a command as it queues it. An error is for a refusal that is about something else.
func (r *Rights) note(u use, reply any) error {
	refusal, refused := reply.(ReplyError)
	name := nameOf(u.args)
	switch {
	case !refused, name == "multi" && strings.Contains(refusal.Text, "can not be nested"): // it is open then, for sure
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

// nameOf is how an access list names a command.
func nameOf(args []string) string {
	if args[0] == "CLIENT" || args[0] == "CONFIG" {
		return strings.ToLower(args[0] + " " + args[1])
	}
	return strings.ToLower(args[0])
}

// compared are the settings that [Conn.Settings] reads.
var compared = []string{
	"maxmemory", "maxmemory-policy", "appendonly", "save", "replica-priority", "replica-read-only", "min-replicas-to-write",
	"requirepass", "masterauth", "repl-diskless-sync", "repl-diskless-sync-delay", "repl-diskless-sync-max-replicas",
	"client-output-buffer-limit", "repl-timeout",
}

// Settings reads what the configuration of an instance says of memory, persistence, replicas and passwords, by the names of
// redis.conf. A password is reported as "set", or "" for none. One that it does not say is not in the answer; where the user may
// not ask for them, unknown says so, and some are known by INFO all the same.
func (c *Conn) Settings(ctx context.Context) (settings map[string]string, unknown error, err error) {
	replies, err := c.exchange(ctx, maxReply, []string{"INFO", "memory"}, []string{"INFO", "persistence"}, []string{"INFO", "replication"})
	if err != nil {
		return nil, nil, err
	}
	settings = map[string]string{}
	for _, r := range replies {
		if text, ok := r.(string); ok {
			settingsOf(text, settings)
		}
	}
	values, unknown, err := c.config(ctx, compared...)
	maps.Copy(settings, values)
	for _, name := range []string{"requirepass", "masterauth"} {
		if settings[name] != "" {
			settings[name] = "set"
		}
	}
	return settings, unknown, err
}

// settingsOf reads what INFO says of settings.
func settingsOf(text string, into map[string]string) {
	yesOrNo := map[string]string{"1": "yes", "0": "no"}
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(strings.TrimRight(line, "\r\n"), ":")
		switch key {
		case "maxmemory":
			if _, err := strconv.ParseInt(value, 10, 64); err == nil {
				into["maxmemory"] = value
			}
		case "maxmemory_policy":
			into["maxmemory-policy"] = value
		case "aof_enabled":
			into["appendonly"] = yesOrNo[value]
		case "slave_read_only":
			into["replica-read-only"] = yesOrNo[value]
		}
	}
}

// CertificateEnds is when the first certificate of the instance's chain ends; zero without TLS.
func (c *Conn) CertificateEnds() time.Time {
	var first time.Time
	link, ok := c.net.(*tls.Conn)
	if !ok {
		return first
	}
	for _, cert := range link.ConnectionState().PeerCertificates {
		if first.IsZero() || cert.NotAfter.Before(first) {
			first = cert.NotAfter
		}
	}
	return first
}

// FailoverRights says which of the commands without which there is no failover the user may not use, in lower case. Like after [Conn.Rights], the
// connection is of no other use.
func (c *Conn) FailoverRights(ctx context.Context) (denied []string, err error) {
	r, err := c.Rights(ctx)
	for _, name := range slices.Concat(r.Denied, r.Missing) {
		if name == "info" || name == "replicaof" {
			denied = append(denied, name)
		}
	}
	return denied, err
}

// SavesNothing reports whether the instance writes no RDB file, not even when it is stopped in order: its option save is empty.
func (c *Conn) SavesNothing(ctx context.Context) bool {
	values, _, _ := c.config(ctx, "save")
	save, known := values["save"]
	return known && save == ""
}

// MayReadWrites returns the refusal where [Conn.ReadWrites] is not allowed here: the user has no right to PSYNC, or it has another name. PSYNC is never carried out, and
// not asked for in a MULTI, which Redis refuses before it looks at rights. A connection that listens to a channel is refused it as the last thing. The connection
// is of no other use afterwards.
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
