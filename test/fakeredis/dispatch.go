package fakeredis

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Replies in RESP2.
const (
	ok     = "+OK\r\n"
	queued = "+QUEUED\r\n"
)

func errorReply(format string, args ...any) string {
	return "-" + fmt.Sprintf(format, args...) + "\r\n"
}

func bulk(s string) string { return "$" + strconv.Itoa(len(s)) + "\r\n" + s + "\r\n" }

func integer(n int64) string { return ":" + strconv.FormatInt(n, 10) + "\r\n" }

func array(elements ...string) string {
	return "*" + strconv.Itoa(len(elements)) + "\r\n" + strings.Join(elements, "")
}

// command is an entry of the command table. The arity includes the command name, and a negative
// arity is a minimum.
type command struct {
	arity   int
	loading bool // allowed while loading
	stale   bool // allowed on a replica whose link is down
	busy    bool // allowed while a script blocks
	noAuth  bool // allowed before AUTH
	subs    bool // has subcommands
	run     func(c *client, args []string) string
}

// commands is the part of Redis 7.0's command table that monitors use. COMMAND, MULTI, EXEC and
// DISCARD have no run function, because dispatch handles them.
var commands = map[string]command{
	"acl":       {arity: -2, loading: true, stale: true, subs: true, run: (*client).aclCommand},
	"auth":      {arity: -2, loading: true, stale: true, busy: true, noAuth: true, run: (*client).auth},
	"client":    {arity: -2, loading: true, stale: true, subs: true, run: (*client).client},
	"command":   {arity: -2, loading: true, stale: true, subs: true},
	"config":    {arity: -2, loading: true, stale: true, subs: true, run: (*client).config},
	"discard":   {arity: 1, loading: true, stale: true, busy: true},
	"exec":      {arity: 1, loading: true, stale: true},
	"function":  {arity: -2, stale: true, busy: true, subs: true, run: (*client).killScript},
	"info":      {arity: -1, loading: true, stale: true, run: (*client).info},
	"multi":     {arity: 1, loading: true, stale: true, busy: true},
	"ping":      {arity: -1, run: (*client).ping},
	"psync":     {arity: -3, run: (*client).psync},
	"pubsub":    {arity: -2, loading: true, stale: true, subs: true, run: (*client).pubsub},
	"publish":   {arity: 3, loading: true, stale: true, run: (*client).publish},
	"replicaof": {arity: 3, stale: true, run: (*client).replicaOf},
	"role":      {arity: 1, loading: true, stale: true, run: (*client).role},
	"scan":      {arity: 4, run: (*client).scan},
	"script":    {arity: -2, stale: true, busy: true, subs: true, run: (*client).killScript},
	"slaveof":   {arity: 3, stale: true, run: (*client).replicaOf},
	"subscribe": {arity: -2, loading: true, stale: true, run: (*client).subscribe},
}

// lookupCommand resolves word, taking renamed commands into account. It returns the command's
// original name and its table entry.
func (i *Instance) lookupCommand(word string) (string, command, bool) {
	name := strings.ToLower(word)
	if _, gone := i.renamed[name]; gone {
		return "", command{}, false
	}
	for usual, called := range i.renamed {
		if called == name {
			name = usual
		}
	}
	cmd, found := commands[name]
	return name, cmd, found
}

// dispatch checks a command in the same order as Redis (server.c, processCommand), and then runs or
// queues it.
func (c *client) dispatch(args []string) []byte {
	name, cmd, found := c.instance.lookupCommand(args[0])
	if refusal := c.checkCommand(name, cmd, found, args); refusal != "" {
		c.dirty = c.multi
		if name == "exec" {
			refusal = "-EXECABORT Transaction discarded because of: " + strings.TrimPrefix(refusal[1:], "ERR ")
			c.multi, c.dirty, c.queued = false, false, nil
		}
		c.record(args, refusal)
		return []byte(refusal)
	}
	if c.multi && name != "exec" && name != "discard" && name != "multi" {
		c.queued = append(c.queued, args)
		return []byte(queued)
	}
	var reply string
	switch name {
	case "multi":
		reply = ok
		if c.multi {
			reply = errorReply("ERR MULTI calls can not be nested")
		}
		c.multi = true
	case "discard":
		reply = ok
		if !c.multi {
			reply = errorReply("ERR DISCARD without MULTI")
		}
		c.multi, c.dirty, c.queued = false, false, nil
	case "exec":
		reply = c.exec()
	case "command":
		reply = c.command(args)
	default:
		reply = cmd.run(c, args)
	}
	c.record(args, reply)
	return []byte(reply)
}

func (c *client) exec() string {
	if !c.multi {
		return errorReply("ERR EXEC without MULTI")
	}
	list, dirty := c.queued, c.dirty
	c.multi, c.dirty, c.queued = false, false, nil
	if dirty {
		return errorReply("EXECABORT Transaction discarded because of previous errors.")
	}
	c.inExec = true
	defer func() { c.inExec = false }()
	replies := make([]string, 0, len(list))
	for _, args := range list {
		_, cmd, _ := c.instance.lookupCommand(args[0])
		reply := cmd.run(c, args)
		c.record(args, reply)
		replies = append(replies, reply)
	}
	return array(replies...)
}

// checkCommand returns the error reply if the command may not run now, and "" otherwise.
func (c *client) checkCommand(name string, cmd command, found bool, args []string) string {
	i := c.instance
	switch {
	case !found:
		return errorReply("ERR unknown command '%.128s', with args beginning with: %s", args[0], quoted(args[1:]))
	case cmd.arity > 0 && len(args) != cmd.arity, len(args) < -cmd.arity:
		return errorReply("ERR wrong number of arguments for '%s' command", name)
	case !c.loggedIn && !cmd.noAuth:
		return errorReply("NOAUTH Authentication required.")
	case c.isDenied(name, cmd, args):
		return errorReply("NOPERM this user has no permissions to run the '%s' command", fullName(name, cmd, args))
	case i.noStale && !i.follows.IsZero() && !i.isLinkUp() && (!cmd.stale || i.version < staleSince[name]):
		return errorReply("MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.")
	case i.loading && !cmd.loading:
		return errorReply("LOADING Redis is loading the dataset in memory")
	case i.busy && !cmd.busy:
		return errorReply("BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.")
	}
	return ""
}

// staleSince maps a command to the first Redis version that allows it on a replica whose link is
// down.
var staleSince = map[string]string{"client": "6.2", "multi": "6", "exec": "6", "discard": "6"}

func (i *Instance) isLinkUp() bool {
	i.catchUp(0)
	return i.link.up
}

// isDenied reports whether [Instance.Deny] or [Instance.Allow] forbids the command.
func (c *client) isDenied(name string, cmd command, args []string) bool {
	among := func(list []string) bool {
		return slices.Contains(list, name) || slices.Contains(list, fullName(name, cmd, args))
	}
	allowed := c.instance.allowed
	return among(c.instance.denied) || len(allowed) > 0 && !cmd.noAuth && !among(allowed)
}

func fullName(name string, cmd command, args []string) string {
	if cmd.subs {
		return name + "|" + strings.ToLower(args[1])
	}
	return name
}

func quoted(args []string) string {
	var b strings.Builder
	for _, a := range args {
		fmt.Fprintf(&b, "'%.128s' ", a)
	}
	return b.String()
}

// record adds an executed command to the log of the Net, unless [Net.LogOnly] filters it out.
func (c *client) record(args []string, reply string) {
	n := c.instance.net
	if !n.keep(args) {
		return
	}
	entry := Command{
		At: time.Now(), Instance: c.instance.addr, Host: c.host, Client: c.name, ClientID: c.id, Args: args,
		InMulti: c.inExec,
		Offset:  c.instance.offset,
	}
	if text, isError := strings.CutPrefix(reply, "-"); isError {
		entry.Err = strings.TrimRight(text, "\r\n")
	}
	n.log = append(n.log, entry)
}
