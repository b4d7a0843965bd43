package resp

import (
	"context"
	"fmt"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/text"
)

// command is an entry in a command table.
type command struct {
	// name is the full name, such as client|list. withFullNames sets it.
	name string
	// arity is the number of words, including the name. A negative value means at least that many.
	arity int
	// handler runs the command. args are the words after the command or subcommand, and are valid
	// only until handler returns. If it returns nil, no reply is sent.
	handler func(s *Server, ctx context.Context, c *conn, args []string) reply
	// subcommands are selected by the second word. If there is no second word, handler is called.
	subcommands map[string]command
	// allowedWhileSubscribed allows the command on a RESP2 connection with subscriptions. Such a
	// client could not distinguish the replies to other commands from messages.
	allowedWhileSubscribed bool
	// readsLocally marks a command that changes nothing and never waits, so that consecutive
	// commands from one read can be answered from the same state.
	readsLocally bool
	// discovers marks a command that a client library sends to find the master, and for which it does not
	// try the next node after an error. Instead of an [unavailableReply], the connection is closed.
	discovers bool
	// unlisted hides the command from COMMAND, because Redis Sentinel does not have it.
	unlisted bool
}

// commands is the table of all top-level commands.
var commands = withFullNames("", map[string]command{
	"acl":          {arity: -2, subcommands: withFullNames("acl|", aclCommands)},
	"auth":         {arity: -2, handler: (*Server).auth, discovers: true},
	"client":       {arity: -2, subcommands: withFullNames("client|", clientCommands)},
	"command":      {arity: -1, handler: (*Server).commandAll, subcommands: withFullNames("command|", commandCommands)},
	"host:":        {arity: -1, handler: (*Server).rejectHTTP, allowedWhileSubscribed: true, unlisted: true},
	"hello":        {arity: -1, handler: (*Server).hello, discovers: true},
	"info":         {arity: -1, handler: (*Server).info, readsLocally: true},
	"ping":         {arity: -1, handler: (*Server).ping, allowedWhileSubscribed: true, readsLocally: true},
	"post":         {arity: -1, handler: (*Server).rejectHTTP, allowedWhileSubscribed: true, unlisted: true},
	"psubscribe":   {arity: -2, handler: (*Server).psubscribe, allowedWhileSubscribed: true},
	"publish":      {arity: 3, handler: (*Server).publish},
	"punsubscribe": {arity: -1, handler: (*Server).punsubscribe, allowedWhileSubscribed: true},
	"quit":         {arity: -1, handler: (*Server).quit, allowedWhileSubscribed: true, unlisted: true},
	"reset":        {arity: 1, handler: (*Server).resetConn, allowedWhileSubscribed: true, unlisted: true},
	"role":         {arity: 1, handler: (*Server).role, readsLocally: true},
	"sentinel":     {arity: -2, subcommands: withFullNames("sentinel|", sentinelCommands)},
	"shutdown":     {arity: -1, handler: (*Server).shutdown},
	"subscribe":    {arity: -2, handler: (*Server).subscribe, allowedWhileSubscribed: true},
	"unsubscribe":  {arity: -1, handler: (*Server).unsubscribe, allowedWhileSubscribed: true},
})

var sentinelCommands = map[string]command{
	"ckquorum":                {arity: 3, handler: (*Server).ckquorum},
	"config":                  {arity: -4, handler: (*Server).config},
	"debug":                   {arity: -2, handler: (*Server).debug},
	"failover":                {arity: -3, handler: (*Server).failover},
	"flushconfig":             {arity: 2, handler: (*Server).flushConfig},
	"get-master-addr-by-name": {arity: 3, handler: (*Server).masterAddr, readsLocally: true, discovers: true},
	"get-primary-addr-by-name": {
		arity: 3, handler: (*Server).masterAddr, readsLocally: true, unlisted: true, discovers: true,
	},
	"help":                    {arity: 2, handler: helpHandler("sentinel")},
	"info-cache":              {arity: -3, handler: (*Server).infoCache, readsLocally: true},
	"is-master-down-by-addr":  {arity: 6, handler: (*Server).isMasterDown, readsLocally: true},
	"is-primary-down-by-addr": {arity: 6, handler: (*Server).isMasterDown, readsLocally: true, unlisted: true},
	"master":                  {arity: 3, handler: (*Server).master, readsLocally: true},
	"masters":                 {arity: 2, handler: (*Server).masters, readsLocally: true},
	"monitor":                 {arity: 6, handler: (*Server).monitor},
	"myid":                    {arity: 2, handler: (*Server).myid, readsLocally: true},
	"pending-scripts":         {arity: 2, handler: (*Server).pendingScripts, readsLocally: true},
	"primaries":               {arity: 2, handler: (*Server).masters, readsLocally: true, unlisted: true},
	"primary":                 {arity: 3, handler: (*Server).master, readsLocally: true, unlisted: true},
	"remove":                  {arity: 3, handler: (*Server).remove},
	"replicas":                {arity: 3, handler: (*Server).replicas, readsLocally: true, discovers: true},
	"reset":                   {arity: 3, handler: (*Server).resetMasters},
	"sentinels":               {arity: 3, handler: (*Server).sentinels, discovers: true},
	"set":                     {arity: -5, handler: (*Server).set},
	"simulate-failure":        {arity: -3, handler: (*Server).simulateFailure},
	"slaves":                  {arity: 3, handler: (*Server).replicas, readsLocally: true, discovers: true},
}

// withFullNames returns a copy of table in which each command's name is prefix plus its key.
func withFullNames(prefix string, table map[string]command) map[string]command {
	out := make(map[string]command, len(table))
	for name, cmd := range table {
		cmd.name = prefix + name
		out[name] = cmd
	}
	return out
}

// execute resolves and runs one command. It returns the reply, or nil if there is none.
func (s *Server) execute(ctx context.Context, c *conn, args []string) reply {
	cmd, rest, errReply := s.renamed.resolve(args)
	if errReply != nil {
		return errReply
	}
	r := s.runCommand(ctx, c, cmd, rest)
	if reason, unavailable := r.(unavailableReply); unavailable {
		if cmd.discovers {
			c.quit = true
			return nil
		}
		return errorReply(reason)
	}
	return r
}

// runCommand authorizes and runs a command. Unless the command reads locally, runCommand first flushes the
// earlier replies and releases the pinned state. It blocks while CLIENT PAUSE is in effect.
func (s *Server) runCommand(ctx context.Context, c *conn, cmd command, rest []string) reply {
	if errReply := s.checkAccess(c, cmd, rest); errReply != nil {
		return errReply
	}
	if c.proto < 3 && c.subscriptions.count() > 0 && !cmd.allowedWhileSubscribed {
		return errorReply(
			fmt.Sprintf(
				"ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context",
				cmd.name,
			),
		)
	}
	c.lastCommand = cmd.name
	c.login.noteCommand(cmd.name)
	paused := s.pause.active.Load() && cmd.name != "client|unpause"
	if cmd.readsLocally && !paused {
		return cmd.handler(s, ctx, c, rest)
	}
	// Send the earlier replies first, because this command may take a while.
	if !c.flush() || paused && !s.pause.wait(ctx) {
		c.quit = true
		return nil
	}
	c.pinnedState = nil
	r := cmd.handler(s, ctx, c, rest)
	c.pinnedState = nil
	return r
}

// rejectHTTP closes a connection that speaks HTTP, without a reply. A web page in a browser on this
// machine could otherwise send commands in a request body, and loopback clients are served even in
// protected mode (Redis: server.c, securityWarningCommand).
func (s *Server) rejectHTTP(_ context.Context, c *conn, _ []string) reply {
	s.o.Log.Warn("closed a connection that sent a request in another protocol", "client", c.addr)
	c.quit = true
	return nil
}

// resolveCommand returns the command or subcommand that args name, and its arguments. If the name
// is unknown or the arity is wrong, it returns an error reply. The checks are in Redis's order.
func resolveCommand(args []string) (cmd command, rest []string, errReply reply) {
	cmd, ok := findCommand(commands, args[0])
	rest = args[1:]
	switch {
	case !ok:
		return cmd, nil, unknownCommand(args)
	case !matchesArity(cmd.arity, len(args)):
		return cmd, nil, arityError(cmd.name)
	case cmd.subcommands == nil || len(rest) == 0:
		return cmd, rest, nil
	}
	parent := cmd
	cmd, ok = findCommand(parent.subcommands, rest[0])
	switch {
	case !ok:
		return cmd, nil,
			errorReply(fmt.Sprintf("ERR unknown subcommand '%s'. Try %s HELP.", truncateArg(rest[0]),
				strings.ToUpper(parent.name)))
	case !matchesArity(cmd.arity, len(args)):
		return cmd, nil, arityError(cmd.name)
	}
	return cmd, rest[1:], nil
}

// maxCommandNameLen is an upper limit on the length of command names.
const maxCommandNameLen = 32

// findCommand looks up a command by name, ignoring case, without allocating.
func findCommand(table map[string]command, word string) (command, bool) {
	var name [maxCommandNameLen]byte
	if len(word) > maxCommandNameLen {
		return command{}, false
	}
	for i := range len(word) {
		name[i] = word[i]
		if c := word[i]; c >= 'A' && c <= 'Z' {
			name[i] = c + 'a' - 'A'
		}
	}
	cmd, ok := table[string(name[:len(word)])]
	return cmd, ok
}

func matchesArity(arity, n int) bool { return n == arity || (arity < 0 && n >= -arity) }

func arityError(name string) errorReply {
	return errorReply(fmt.Sprintf("ERR wrong number of arguments for '%s' command", name))
}

// subcommandUsageError returns the error for a subcommand with too many arguments.
func subcommandUsageError(container, name string) reply {
	return errorReply("ERR unknown subcommand or wrong number of arguments for '" + name + "'. Try " +
		container + " HELP.")
}

// unknownCommand returns Redis's error, including its trailing space (server.c,
// commandCheckExistence).
func unknownCommand(args []string) reply {
	var b strings.Builder
	for _, a := range args[1:] {
		if b.Len() >= maxEcho {
			break
		}
		fmt.Fprintf(&b, "'%s' ", text.CutBytes(a, maxEcho-b.Len()))
	}
	return errorReply(fmt.Sprintf("ERR unknown command '%s', with args beginning with: %s",
		truncateArg(args[0]), b.String()))
}

// maxEcho is how many bytes of an argument Redis quotes in an error.
const maxEcho = 128

// truncateArg shortens a client's argument for use in an error, as Redis does.
func truncateArg(word string) string { return text.CutBytes(word, maxEcho) }

const (
	errSyntax     = errorReply("ERR syntax error")
	errNotInteger = errorReply("ERR value is not an integer or out of range")
)
