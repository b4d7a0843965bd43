package resp

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/acl"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

var aclCommands = map[string]command{
	"cat":     {arity: -2, handler: (*Server).aclCat},
	"deluser": {arity: -3, handler: (*Server).aclDelUser},
	"dryrun":  {arity: -4, handler: (*Server).aclDryRun},
	"genpass": {arity: -2, handler: (*Server).aclGenPass},
	"getuser": {arity: 3, handler: (*Server).aclGetUser},
	"help":    {arity: 2, handler: helpHandler("acl")},
	"list":    {arity: 2, handler: (*Server).aclList},
	"load":    {arity: 2, handler: (*Server).aclLoad},
	"log":     {arity: -2, handler: (*Server).aclLog},
	"save":    {arity: 2, handler: (*Server).aclSave},
	"setuser": {arity: -3, handler: (*Server).aclSetUser},
	"users":   {arity: 2, handler: (*Server).aclUsers},
	"whoami":  {arity: 2, handler: (*Server).aclWhoAmI},
}

// aclCat handles ACL CAT. It lists the ACL categories or, if one is given, the commands and
// subcommands in that category.
func (s *Server) aclCat(_ context.Context, _ *conn, args []string) reply {
	out := array{}
	switch len(args) {
	case 0:
		for _, name := range acl.Categories() {
			out = append(out, bulk(name))
		}
		return out
	case 1:
	default:
		return subcommandUsageError("ACL", "CAT")
	}
	wanted := strings.ToLower(args[0])
	if !slices.Contains(acl.Categories(), wanted) {
		return errorReply("ERR Unknown category '" + truncateArg(args[0]) + "'")
	}
	for _, e := range s.catalogue.all {
		if slices.Contains(e.categories, wanted) {
			out = append(out, bulk(e.name))
		}
	}
	return out
}

// aclSetUser creates or changes a cluster-wide user.
func (s *Server) aclSetUser(ctx context.Context, _ *conn, args []string) reply {
	ctx, cancel := s.withChangeTimeout(ctx)
	defer cancel()
	if _, err := s.admin.SetUser(ctx, &sentinelv1.SetUserRequest{Name: args[0], Rules: args[1:]}); err != nil {
		return apiErrorReply(err)
	}
	return simple("OK")
}

// aclDelUser removes users and returns how many of them existed. If one of them cannot be removed,
// it removes none. Each removal is a separate log entry, so if the cluster fails in between, the
// error lists the users that were removed.
func (s *Server) aclDelUser(ctx context.Context, _ *conn, args []string) reply {
	ctx, cancel := s.withChangeTimeout(ctx)
	defer cancel()
	if slices.Contains(args, acl.DefaultUser) {
		return errorReply("ERR The 'default' user cannot be removed")
	}
	for _, name := range args[1:] { // a refusal of the first user comes before any change
		_, err := s.admin.RemoveUser(ctx, &sentinelv1.RemoveUserRequest{Name: name, ValidateOnly: true})
		if err != nil {
			return apiErrorReply(err)
		}
	}
	var removed []string
	for _, name := range args {
		resp, err := s.admin.RemoveUser(ctx, &sentinelv1.RemoveUserRequest{Name: name})
		switch {
		case err != nil && len(removed) > 0:
			return errorReply("ERR removed " + text.JoinFirstFew(removed, ", ") +
				", but the cluster did not confirm the removal of the other users. Run the command again")
		case err != nil:
			return apiErrorReply(err)
		case resp.GetChanged():
			removed = append(removed, name)
		}
	}
	return integer(len(removed))
}

// errNoACLFile has the same text as in Redis.
const errNoACLFile = errorReply(
	"ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL SETUSER " +
		"command and then issue a CONFIG REWRITE (assuming you have a Redis configuration file set) in order to store users in the Redis configuration.",
)

// aclSave handles ACL SAVE, but writes nothing. It returns OK if an ACL file is configured, and
// otherwise an error. Users from the ACL file can be changed only in that file, and cluster-wide
// users are already in the replicated state.
func (s *Server) aclSave(context.Context, *conn, []string) reply {
	if s.o.HasUsersFile == nil || !s.o.HasUsersFile() {
		return errNoACLFile
	}
	return simple("OK")
}

// aclLoad reloads this node's ACL file. It returns an error reply if none is configured.
func (s *Server) aclLoad(context.Context, *conn, []string) reply {
	if s.o.HasUsersFile == nil || !s.o.HasUsersFile() {
		return errNoACLFile
	}
	if err := s.o.ReadUsers(); err != nil {
		return errorReply("ERR " + strings.ReplaceAll(err.Error(), "\n", "; ") + "; the users were not changed")
	}
	return simple("OK")
}

// aclDryRun reports whether a user may run a command, without running it. A denial is a bulk
// string, not an error. Channel permissions are not checked.
func (s *Server) aclDryRun(_ context.Context, _ *conn, args []string) reply {
	user, exists := s.o.Access.Users().Get(args[0])
	if !exists {
		return errorReply("ERR User '" + truncateArg(args[0]) + "' not found")
	}
	cmd, known := findCommand(s.catalogue.commands, args[1])
	wordCount := len(args) - 1
	if known && cmd.subcommands != nil && wordCount > 1 {
		cmd, known = findCommand(cmd.subcommands, args[2])
	}
	switch {
	case !known:
		return errorReply("ERR Command '" + truncateArg(args[1]) + "' not found")
	case !matchesArity(cmd.arity, wordCount):
		return arityError(cmd.name)
	case !user.May(cmd.name):
		return bulk("This user has no permissions to run the '" + cmd.name + "' command")
	}
	return simple("OK")
}

// aclGenPass handles ACL GENPASS. It returns a random password in hexadecimal, with 256 bits by
// default, and changes no user.
func (s *Server) aclGenPass(_ context.Context, _ *conn, args []string) reply {
	const maxBits = 4096
	bits := 256
	switch len(args) {
	case 0:
	case 1:
		n, err := strconv.ParseInt(args[0], 10, 64)
		if err != nil {
			return errNotInteger
		}
		if n < 1 || n > maxBits {
			return errorReply(
				"ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096",
			)
		}
		bits = int(n)
	default:
		return subcommandUsageError("ACL", "GENPASS")
	}
	digits := (bits + 3) / 4
	secret := make([]byte, (digits+1)/2)
	_, _ = rand.Read(secret) // Read never fails.
	return bulk(hex.EncodeToString(secret)[:digits])
}

// aclGetUser handles ACL GETUSER. It returns the user's rules and password hashes, or a null for an
// unknown user. The list of selectors is always empty.
func (s *Server) aclGetUser(_ context.Context, _ *conn, args []string) reply {
	u, known := s.o.Access.Users().Get(args[0])
	if !known {
		return null{}
	}
	flags, passwords := set{}, array{}
	for _, f := range u.Flags() {
		flags = append(flags, bulk(f))
	}
	for _, h := range u.Hashes() {
		passwords = append(passwords, bulk(h))
	}
	return mapping{
		bulk("flags"), flags, bulk("passwords"), passwords, bulk("commands"), bulk(u.Commands()),
		bulk("keys"), bulk(u.Keys()), bulk("channels"), bulk(u.Channels()), bulk("selectors"),
		array{},
	}
}

// aclList handles ACL LIST. It returns the users from this node's files and from the cluster, as
// lines of an ACL file.
func (s *Server) aclList(context.Context, *conn, []string) reply {
	out := array{}
	for _, line := range s.o.Access.Users().Lines() {
		out = append(out, bulk(line))
	}
	return out
}

// aclUsers handles ACL USERS. It returns the sorted names of the users from this node's files and
// from the cluster.
func (s *Server) aclUsers(context.Context, *conn, []string) reply {
	out := array{}
	for _, name := range s.o.Access.Users().Names() {
		out = append(out, bulk(name))
	}
	return out
}

func (s *Server) aclWhoAmI(_ context.Context, c *conn, _ []string) reply { return bulk(c.user) }

// errUsersUnknown is returned while the node has not loaded the state of its cluster.
const errUsersUnknown = unavailableReply("LOADING this node has not loaded the cluster's users yet")

const errNoAuth = errorReply("NOAUTH Authentication required.")

// checkAccess returns an error reply if the connection's user may not run the command or subscribe
// to its channels, and nil otherwise. Denials go to the ACL log. A removed user counts as not
// authenticated. The texts and the order of the checks are those of Redis (server.c,
// processCommand).
//
// Unless the command reads locally, checkAccess waits for the cluster's users to load. Once they
// have loaded, it resets a provisional login.
func (s *Server) checkAccess(c *conn, cmd command, args []string) reply {
	if slices.Contains([]string{"auth", "hello", "quit", "reset", "host:", "post"}, cmd.name) {
		return nil
	}
	if !cmd.readsLocally && !s.o.Access.AwaitUsers(c.ctx) {
		return errUsersUnknown
	}
	// The users that have loaded since the login may give the default user a password.
	if c.provisionalLogin && s.o.Access.UsersLoaded() {
		c.logout()
	}
	user, known := s.o.Access.Users().Get(c.user)
	if !known {
		c.noteRefusal()
		return errNoAuth
	}
	if !user.May(cmd.name) {
		c.noteDenial(cmd.name)
		s.denials.add(denial{reason: "command", object: cmd.name, user: user.Name, client: s.describeClient(c)})
		return errorReply("NOPERM this user has no permissions to run the '" + cmd.name + "' command")
	}
	if cmd.name != "subscribe" && cmd.name != "psubscribe" {
		return nil
	}
	for _, channel := range args {
		if !user.MaySubscribe(channel, cmd.name == "psubscribe", raftfsm.Glob) {
			s.denials.add(denial{reason: "channel", object: channel, user: user.Name, client: s.describeClient(c)})
			return errorReply("NOPERM this user has no permissions to access one of the channels used as arguments")
		}
	}
	return nil
}

// disconnectUnauthorized closes the connections whose user was removed or may no longer use one of
// the subscribed channels, as Redis does. A user that is later created with the same name does not
// inherit the connections. It only expires their read deadlines, so the reply to a running command
// is still sent.
func (s *Server) disconnectUnauthorized(users acl.Users) {
	for _, c := range s.clients() {
		if user, known := users.Get(snapshotOf(c).info.user); !known || !s.subscribers.allPermitted(c, user) {
			_ = c.nc.SetReadDeadline(time.Unix(1, 0))
		}
	}
}

// aclLog lists the denied requests, newest first, or clears the list.
func (s *Server) aclLog(_ context.Context, _ *conn, args []string) reply {
	count := int64(10)
	switch {
	case len(args) > 1:
		return subcommandUsageError("ACL", "LOG")
	case len(args) == 1 && strings.EqualFold(args[0], "reset"):
		s.denials.reset()
		return simple("OK")
	case len(args) == 1:
		n, err := strconv.ParseInt(args[0], 10, 64)
		if err != nil {
			return errNotInteger
		}
		count = max(0, n)
	}
	out := array{}
	for _, d := range s.denials.newest(count) {
		out = append(out, d.entry(time.Now()))
	}
	return out
}

// denial is an entry of ACL LOG. It stands for one or more denied requests of the same kind.
type denial struct {
	id int64
	// reason is "auth", "command" or "channel", and object is the command or channel. client is the
	// CLIENT LIST line of the connection that made the latest attempt.
	reason, object, user, client string
	count                        int64
	created, updated             time.Time
}

// entry formats the denial as one element of the ACL LOG reply. age-seconds counts from the latest
// occurrence, not from the first.
func (d denial) entry(now time.Time) reply {
	return mapping{
		bulk("count"), integer(d.count), bulk("reason"), bulk(d.reason), bulk("context"), bulk("toplevel"),
		bulk("object"), bulk(d.object),
		bulk("username"), bulk(d.user), bulk("age-seconds"), double(float64(now.Sub(d.updated).Milliseconds()) / 1000),
		bulk("client-info"), bulk(d.client),
		bulk("entry-id"), integer(d.id), bulk("timestamp-created"), integer(d.created.UnixMilli()),
		bulk("timestamp-last-updated"), integer(d.updated.UnixMilli()),
	}
}

const (
	// maxDenials limits the length of the log, like Redis's acllog-max-len.
	maxDenials = 128
	// denialMergeWindow is how long denials of the same kind are merged into one entry.
	denialMergeWindow = time.Minute
)

// denialLog is the list that ACL LOG returns, newest first.
type denialLog struct {
	mu      sync.Mutex
	entries []denial
	nextID  int64
}

// add records a denial at the head of the log, merging it with a recent one that has the same
// reason, object and user. It sets the ID, count and times of the entry.
func (l *denialLog) add(d denial) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	d.object, d.user, d.count, d.created, d.updated = truncateArg(d.object), truncateArg(d.user), 1, now, now
	sameKind := func(o denial) bool {
		return o.reason == d.reason && o.object == d.object && o.user == d.user &&
			now.Sub(o.created) <= denialMergeWindow
	}
	if i := slices.IndexFunc(l.entries, sameKind); i >= 0 {
		old := l.entries[i]
		d.id, d.count, d.created = old.id, old.count+1, old.created
		l.entries = slices.Delete(l.entries, i, i+1)
	} else {
		d.id = l.nextID
		l.nextID++
	}
	l.entries = slices.Insert(l.entries, 0, d)
	l.entries = l.entries[:min(len(l.entries), maxDenials)]
}

// newest returns a copy of up to n entries of the ACL log, newest first. n must not be negative.
func (l *denialLog) newest(n int64) []denial {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.entries[:min(n, int64(len(l.entries)))])
}

// reset empties the ACL log, for ACL LOG RESET. Entry IDs do not restart at 0.
func (l *denialLog) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = nil
}
