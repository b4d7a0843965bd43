package resp

import (
	"context"
	"math"
	"strconv"
	"strings"
	"time"
)

var clientCommands = map[string]command{
	"caching":      {arity: 3, handler: (*Server).clientCaching},
	"getname":      {arity: 2, handler: (*Server).clientGetName},
	"getredir":     {arity: 2, handler: (*Server).clientGetRedir},
	"help":         {arity: 2, handler: helpHandler("client")},
	"id":           {arity: 2, handler: (*Server).clientID},
	"info":         {arity: 2, handler: (*Server).clientInfo},
	"kill":         {arity: -3, handler: (*Server).clientKill},
	"list":         {arity: -2, handler: (*Server).clientList},
	"no-evict":     {arity: 3, handler: (*Server).clientNoEvict},
	"pause":        {arity: -3, handler: (*Server).clientPause},
	"reply":        {arity: 3, handler: (*Server).clientReply},
	"setinfo":      {arity: 4, handler: (*Server).clientSetInfo},
	"setname":      {arity: 3, handler: (*Server).clientSetName, discovers: true},
	"tracking":     {arity: -3, handler: (*Server).clientTracking},
	"trackinginfo": {arity: 2, handler: (*Server).clientTrackingInfo},
	"unblock":      {arity: -3, handler: (*Server).clientUnblock},
	"unpause":      {arity: 2, handler: (*Server).clientUnpause},
}

const errClientName = errorReply("ERR Client names cannot contain spaces, newlines or special characters.")

// maxClientTextLen limits client names, library names and versions, and tracking prefixes, in
// bytes.
const maxClientTextLen = 256

// isValidClientText reports whether text is short enough and can appear in a line of CLIENT LIST.
func isValidClientText(text string) bool {
	return len(text) <= maxClientTextLen && !strings.ContainsFunc(text, func(r rune) bool { return r < '!' || r > '~' })
}

func (s *Server) clientID(_ context.Context, c *conn, _ []string) reply { return integer(c.id) }

// clientGetName handles CLIENT GETNAME. It returns a null if the connection has no name.
func (s *Server) clientGetName(_ context.Context, c *conn, _ []string) reply {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.info.name == "" {
		return null{}
	}
	return bulk(c.info.name)
}

// clientSetName handles CLIENT SETNAME. An empty name removes the current one. A name that is too
// long, or has anything but printable ASCII without spaces, is an error.
func (s *Server) clientSetName(_ context.Context, c *conn, args []string) reply {
	if !isValidClientText(args[0]) {
		return errClientName
	}
	c.updateInfo(func(t *clientInfo) { t.name = args[0] })
	return simple("OK")
}

// clientSetInfo handles CLIENT SETINFO. It stores the client library's name or version, which
// CLIENT LIST shows.
func (s *Server) clientSetInfo(_ context.Context, c *conn, args []string) reply {
	attribute, value := strings.ToLower(args[0]), args[1]
	if attribute != "lib-name" && attribute != "lib-ver" {
		return errorReply("ERR Unrecognized option '" + truncateArg(args[0]) + "'")
	}
	if !isValidClientText(value) {
		return errorReply("ERR " + attribute + " cannot contain spaces, newlines or special characters.")
	}
	c.updateInfo(func(t *clientInfo) {
		if attribute == "lib-name" {
			t.libName = value
		} else {
			t.libVersion = value
		}
	})
	return simple("OK")
}

// clientReply handles CLIENT REPLY. OFF and SKIP get no reply, and SKIP also suppresses the reply
// to the next command.
func (s *Server) clientReply(_ context.Context, c *conn, args []string) reply {
	switch strings.ToLower(args[0]) {
	case "on":
		c.mute, c.skip = false, false
		return simple("OK")
	case "off":
		c.mute = true
	case "skip":
		c.skipNext = !c.mute
	default:
		return errSyntax
	}
	return nil
}

// clientNoEvict accepts CLIENT NO-EVICT, which has no effect because clients are never evicted.
func (s *Server) clientNoEvict(_ context.Context, _ *conn, args []string) reply {
	if !strings.EqualFold(args[0], "on") && !strings.EqualFold(args[0], "off") {
		return errSyntax
	}
	return simple("OK")
}

// clientUnblock validates CLIENT UNBLOCK and returns 0, because no command blocks on a key.
func (s *Server) clientUnblock(_ context.Context, _ *conn, args []string) reply {
	if len(args) > 2 {
		return subcommandUsageError("CLIENT", "UNBLOCK")
	}
	if len(args) == 2 && !strings.EqualFold(args[1], "timeout") && !strings.EqualFold(args[1], "error") {
		return errorReply("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
	}
	if _, err := strconv.ParseInt(args[0], 10, 64); err != nil {
		return errNotInteger
	}
	return integer(0)
}

// clientPause delays the commands of all clients of this node, except CLIENT UNPAUSE, for the given
// milliseconds but at most for maxPause. WRITE mode has no effect, because there are no write
// commands.
func (s *Server) clientPause(_ context.Context, _ *conn, args []string) reply {
	all := true
	switch {
	case len(args) > 2:
		return subcommandUsageError("CLIENT", "PAUSE")
	case len(args) == 2 && strings.EqualFold(args[1], "write"):
		all = false
	case len(args) == 2 && !strings.EqualFold(args[1], "all"):
		return errorReply("ERR CLIENT PAUSE mode must be WRITE or ALL")
	}
	n, err := strconv.ParseInt(args[0], 10, 64)
	switch {
	case err != nil || n > math.MaxInt64/int64(time.Millisecond):
		return errorReply("ERR timeout is not an integer or out of range")
	case n < 0:
		return errorReply("ERR timeout is negative")
	}
	if all {
		s.pause.begin(time.Duration(n) * time.Millisecond)
	}
	return simple("OK")
}

func (s *Server) clientUnpause(context.Context, *conn, []string) reply {
	s.pause.end()
	return simple("OK")
}
