package resp

import (
	"context"
	"crypto/sha256"
	"strconv"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/api/access"
	"github.com/raftsentinel/raftsentinel/internal/acl"
)

// ping handles PING. It returns PONG or echoes the argument, and checks nothing about the cluster.
// As in Redis, a RESP2 subscriber gets an array of "pong" and the argument instead.
func (s *Server) ping(_ context.Context, c *conn, args []string) reply {
	subscribed := c.proto < 3 && c.subscriptions.count() > 0
	switch {
	case len(args) > 1:
	case subscribed:
		return push{bulk("pong"), bulk(strings.Join(args, ""))}
	case len(args) == 0:
		return simple("PONG")
	default:
		return bulk(args[0])
	}
	return arityError("ping")
}

// quit handles QUIT. Redis 7's Sentinel does not know the command, but old health checks send it.
func (s *Server) quit(_ context.Context, c *conn, _ []string) reply {
	c.quit = true
	return simple("OK")
}

// resetConn handles RESET. It clears the connection's subscriptions, name, tracking and CLIENT
// REPLY mode, returns to RESP2, and logs the client out.
func (s *Server) resetConn(_ context.Context, c *conn, _ []string) reply {
	s.subscribers.unsubscribeAll(c)
	c.setProtocol(2)
	c.logout()
	c.mute, c.skip, c.tracking = false, false, tracking{}
	c.updateInfo(func(t *clientInfo) { t.name, t.channels, t.patterns, t.tracking = "", 0, 0, false })
	return simple("RESET")
}

const errWrongPass = errorReply("WRONGPASS invalid username-password pair or user is disabled.")

// setUser marks the connection as authenticated, without checking that the user exists.
// Later changes through the API name that user as their actor. hasCredentials is false for a user
// without a password, and stays false if the user gets one later.
func (c *conn) setUser(credentials access.Credentials, hasCredentials bool) {
	user := credentials.User
	c.setAuthenticated(true)
	c.provisionalLogin, c.login.refusalPending = false, false
	ctx := api.WithCaller(c.baseCtx, user, hasCredentials)
	c.user, c.ctx = user, api.WithActor(ctx, api.Actor(user, c.nc.RemoteAddr()))
	c.updateInfo(func(t *clientInfo) { t.user, t.credentials = user, credentials })
}

// loginByCertificate authenticates the client as the first enabled user that its certificate names.
// It may wait for the cluster's users to load. If there is no such user, the connection is
// unchanged.
func (c *conn) loginByCertificate() {
	if c.s.o.CertificateUsers == nil {
		return
	}
	names := c.s.o.CertificateUsers(c.nc)
	if len(names) == 0 || !c.s.o.Access.AwaitUsers(c.ctx) {
		return
	}
	for _, name := range names {
		if u, known := c.s.o.Access.Users().Get(name); known && u.On {
			c.setUser(access.Credentials{User: name, ByCertificate: true}, !u.NoPass)
			return
		}
	}
}

// logout returns the connection to the default user if that user needs no password, and otherwise
// leaves the connection unauthenticated. If the cluster's users have not loaded yet, the result is
// provisional; see checkAccess.
func (c *conn) logout() {
	c.setUser(access.Credentials{User: acl.DefaultUser}, false)
	if !c.s.o.Access.Users().Default().Open() {
		c.user = ""
		c.setAuthenticated(false)
	}
	c.provisionalLogin = !c.s.o.Access.UsersLoaded()
}

// setAuthenticated lifts the restrictions on an unauthenticated client if in is true, and otherwise
// imposes them. They are the parser's stricter limits and the login timeout. It does not change the
// user.
func (c *conn) setAuthenticated(in bool) {
	if c.parser.unauthenticated != in {
		return
	}
	c.parser.unauthenticated = !in
	var until time.Time
	if !in {
		until = time.Now().Add(loginTimeout)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.ended.Load() { // Keep the expired deadline of a killed connection.
		_ = c.nc.SetReadDeadline(until)
	}
}

// auth handles AUTH. A password alone is for the default user, and is an error if that user has
// nopass. After a failure, the connection keeps its current user.
func (s *Server) auth(ctx context.Context, c *conn, args []string) reply {
	user, password := acl.DefaultUser, args[0]
	switch len(args) {
	case 1:
		if u := s.o.Access.Users().Default(); u.NoPass {
			c.noteRefusal()
			return errorReply("ERR AUTH <password> called without any password configured for the default user. " +
				"Are you sure your configuration is correct?")
		}
	case 2:
		user, password = args[0], args[1]
	default:
		return errSyntax
	}
	if errReply := s.login(ctx, c, "AUTH", user, password); errReply != nil {
		return errReply
	}
	return simple("OK")
}

// login authenticates the connection and returns nil, or returns an error reply and keeps the
// current user. Wrong credentials are recorded in the ACL log under command. login blocks while the
// cluster's users load, and delays its result after repeated failures.
func (s *Server) login(ctx context.Context, c *conn, command, user, password string) reply {
	if u, in := s.o.Access.Login(ctx, "", c.addr, user, password); in {
		c.setUser(access.Credentials{User: user, PasswordHash: sha256.Sum256([]byte(password))}, !u.NoPass)
		return nil
	}
	if !s.o.Access.UsersLoaded() {
		return errUsersUnknown
	}
	s.denials.add(denial{reason: "auth", object: command, user: user, client: s.describeClient(c)})
	return errWrongPass
}

// hello handles HELLO, which can authenticate the client, name it and select the RESP version. It
// validates all arguments before it changes the connection. It fails with NOAUTH if the client is
// still not authenticated.
func (s *Server) hello(ctx context.Context, c *conn, args []string) reply {
	proto := c.proto
	if len(args) > 0 {
		n, err := strconv.ParseInt(args[0], 10, 64)
		if err != nil {
			return errorReply("ERR Protocol version is not an integer or out of range")
		}
		if n != 2 && n != 3 {
			return errorReply("NOPROTO unsupported protocol version")
		}
		proto, args = int(n), args[1:]
	}
	var user, password, name *string
	for len(args) > 0 {
		word := strings.ToUpper(args[0])
		switch {
		case word == "AUTH" && len(args) > 2:
			user, password, args = &args[1], &args[2], args[3:]
		case word == "SETNAME" && len(args) > 1:
			if !isValidClientText(args[1]) {
				return errClientName
			}
			name, args = &args[1], args[2:]
		default:
			return errorReply("ERR Syntax error in HELLO option '" + truncateArg(args[0]) + "'")
		}
	}
	if user != nil {
		if errReply := s.login(ctx, c, "HELLO", *user, *password); errReply != nil {
			return errReply
		}
	}
	if c.user == "" {
		c.noteRefusal()
		return errorReply(
			"NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> " +
				"option can be used to authenticate the client and select the RESP protocol version at the same time",
		)
	}
	if name != nil {
		c.updateInfo(func(t *clientInfo) { t.name = *name })
	}
	if proto != c.proto {
		c.setProtocol(proto)
	}
	return mapping{
		bulk("server"), bulk("redis"), bulk("version"), bulk(redisVersion), bulk("proto"), integer(proto),
		bulk("id"), integer(c.id), bulk("mode"), bulk("sentinel"), bulk("modules"),
		array{},
	}
}

// helloChannel is the channel on which Redis Sentinels discover each other.
const helloChannel = "__sentinel__:hello"

// publish handles PUBLISH, but delivers nothing to subscribers. It accepts and ignores the hello
// message of a Redis Sentinel, and returns an error for any other channel. Members discover each
// other through Raft, and any client could forge a hello message.
func (s *Server) publish(_ context.Context, _ *conn, args []string) reply {
	if args[0] != helloChannel {
		return errorReply("ERR Only HELLO messages are accepted by Sentinel instances.")
	}
	return integer(1)
}

// shutdown stops the node as SIGTERM does. On success it sends no reply, and the connection closes
// when the node stops.
func (s *Server) shutdown(_ context.Context, c *conn, args []string) reply {
	words := map[string]bool{}
	for _, a := range args {
		words[strings.ToLower(a)] = true
	}
	known := 0
	for _, w := range []string{"nosave", "save", "now", "force", "abort"} {
		if words[w] {
			known++
		}
	}
	switch {
	case known != len(words), words["nosave"] && words["save"], words["abort"] && known > 1:
		return errSyntax
	case words["abort"]:
		return errorReply("ERR No shutdown in progress.")
	case s.o.Shutdown == nil:
		return errorReply("ERR this node cannot be stopped over this port")
	}
	s.o.Log.Warn("shutdown requested by a client", "client", c.addr)
	s.o.Shutdown()
	return nil
}
