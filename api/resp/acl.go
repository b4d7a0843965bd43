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
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

var aclCommands = map[string]command{
	"cat":     {arity: -2, answer: (*Server).aclCat},
	"deluser": {arity: -3, answer: (*Server).aclDelUser},
	"dryrun":  {arity: -4, answer: (*Server).aclDryRun},
	"genpass": {arity: -2, answer: (*Server).aclGenPass},
	"getuser": {arity: 3, answer: (*Server).aclGetUser},
	"help":    {arity: 2, answer: help("acl")},
	"list":    {arity: 2, answer: (*Server).aclList},
	"load":    {arity: 2, answer: (*Server).aclLoad},
	"log":     {arity: -2, answer: (*Server).aclLog},
	"save":    {arity: 2, answer: (*Server).aclSave},
	"setuser": {arity: -3, answer: (*Server).aclSetUser},
	"users":   {arity: 2, answer: (*Server).aclUsers},
	"whoami":  {arity: 2, answer: (*Server).aclWhoAmI},
}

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
		return wrongUse("ACL", "CAT")
	}
	wanted := strings.ToLower(args[0])
	if !slices.Contains(acl.Categories(), wanted) {
		return failure("ERR Unknown category '" + echo(args[0]) + "'")
	}
	for _, e := range s.catalogue.all {
		if slices.Contains(e.categories, wanted) {
			out = append(out, bulk(e.name))
		}
	}
	return out
}

// aclSetUser changes a user of the whole cluster.
func (s *Server) aclSetUser(ctx context.Context, _ *conn, args []string) reply {
	ctx, cancel := context.WithTimeout(ctx, changeLimit)
	defer cancel()
	if _, err := s.admin.SetUser(ctx, &sentinelv1.SetUserRequest{Name: args[0], Rules: args[1:]}); err != nil {
		return refusal(err)
	}
	return simple("OK")
}

// aclDelUser removes users and returns how many of them existed, as Redis does.
func (s *Server) aclDelUser(ctx context.Context, _ *conn, args []string) reply {
	ctx, cancel := context.WithTimeout(ctx, changeLimit)
	defer cancel()
	var removed integer
	for _, name := range args {
		if name == acl.DefaultUser {
			return failure("ERR The 'default' user cannot be removed")
		}
		resp, err := s.admin.RemoveUser(ctx, &sentinelv1.RemoveUserRequest{Name: name})
		if err != nil {
			return refusal(err)
		}
		if resp.GetChanged() {
			removed++
		}
	}
	return removed
}

// errNoACLFile is Redis's text.
const errNoACLFile = failure("ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL SETUSER " +
	"command and then issue a CONFIG REWRITE (assuming you have a Redis configuration file set) in order to store users in the Redis configuration.")

// aclSave has nothing to write: users of the file are only changed there, and those of the cluster are in the replicated state.
func (s *Server) aclSave(context.Context, *conn, []string) reply {
	if s.o.HasUsersFile == nil || !s.o.HasUsersFile() {
		return errNoACLFile
	}
	return simple("OK")
}

func (s *Server) aclLoad(context.Context, *conn, []string) reply {
	if s.o.HasUsersFile == nil || !s.o.HasUsersFile() {
		return errNoACLFile
	}
	if err := s.o.ReadUsers(); err != nil {
		return failure("ERR " + strings.ReplaceAll(err.Error(), "\n", "; ") + "; the users were not changed")
	}
	return simple("OK")
}

func (s *Server) aclDryRun(_ context.Context, _ *conn, args []string) reply {
	user, exists := s.o.Access.Users().Get(args[0])
	if !exists {
		return failure("ERR User '" + echo(args[0]) + "' not found")
	}
	cmd, known := find(s.catalogue.commands, args[1])
	words := len(args) - 1
	if known && cmd.subcommands != nil && words > 1 {
		cmd, known = find(cmd.subcommands, args[2])
	}
	switch {
	case !known:
		return failure("ERR Command '" + echo(args[1]) + "' not found")
	case !fits(cmd.arity, words):
		return arity(cmd.name)
	case !user.May(cmd.name):
		return bulk("This user has no permissions to run the '" + cmd.name + "' command")
	}
	return simple("OK")
}

func (s *Server) aclGenPass(_ context.Context, _ *conn, args []string) reply {
	const most = 4096
	bits := 256
	switch len(args) {
	case 0:
	case 1:
		n, err := strconv.ParseInt(args[0], 10, 64)
		if err != nil {
			return errNoNumber
		}
		if n < 1 || n > most {
			return failure("ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096")
		}
		bits = int(n)
	default:
		return wrongUse("ACL", "GENPASS")
	}
	digits := (bits + 3) / 4
	secret := make([]byte, (digits+1)/2)
	_, _ = rand.Read(secret) // it never fails
	return bulk(hex.EncodeToString(secret)[:digits])
}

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

func (s *Server) aclList(context.Context, *conn, []string) reply {
	out := array{}
	for _, line := range s.o.Access.Users().Lines() {
		out = append(out, bulk(line))
	}
	return out
}

func (s *Server) aclUsers(context.Context, *conn, []string) reply {
	out := array{}
	for _, name := range s.o.Access.Users().Names() {
		out = append(out, bulk(name))
	}
	return out
}

func (s *Server) aclWhoAmI(_ context.Context, c *conn, _ []string) reply { return bulk(c.user) }

// errUsersUnknown: the node has no state of its cluster yet.
const errUsersUnknown = failure("LOADING this node has not loaded the cluster's users yet")

const errNoAuth = failure("NOAUTH Authentication required.")

// forbid refuses what the connection's user may not do, in Redis's words and order (server.c, processCommand); nil where it may. A
// removed user is logged out.
func (s *Server) forbid(c *conn, cmd command, args []string) reply {
	if slices.Contains([]string{"auth", "hello", "quit", "reset", "host:", "post"}, cmd.name) {
		return nil
	}
	if !cmd.instant && !s.o.Access.Await(c.ctx) {
		return errUsersUnknown
	}
	if c.early && s.o.Access.Known() { // it came when the default user seemed to need no password
		c.leave()
	}
	user, known := s.o.Access.Users().Get(c.user)
	if !known {
		return errNoAuth
	}
	if !user.May(cmd.name) {
		s.denials.add(denial{reason: "command", object: cmd.name, user: user.Name, client: s.describe(c)})
		return failure("NOPERM this user has no permissions to run the '" + cmd.name + "' command")
	}
	if cmd.name != "subscribe" && cmd.name != "psubscribe" {
		return nil
	}
	for _, channel := range args {
		if !user.MayHear(channel, cmd.name == "psubscribe", raftfsm.Glob) {
			s.denials.add(denial{reason: "channel", object: channel, user: user.Name, client: s.describe(c)})
			return failure("NOPERM this user has no permissions to access one of the channels used as arguments")
		}
	}
	return nil
}

// dismiss ends the connections whose user was removed, or has lost the right to a channel that they subscribed to, as Redis does. A new user
// of the same name is another one. The reply to a command under way is still sent.
func (s *Server) dismiss(users acl.Users) {
	for _, c := range s.clients() {
		if user, known := users.Get(about(c).shown.user); !known || !s.subscribers.permitted(c, user) {
			_ = c.nc.SetReadDeadline(time.Unix(1, 0))
		}
	}
}

// aclLog lists the refusals, newest first.
func (s *Server) aclLog(_ context.Context, _ *conn, args []string) reply {
	count := int64(10)
	switch {
	case len(args) > 1:
		return wrongUse("ACL", "LOG")
	case len(args) == 1 && strings.EqualFold(args[0], "reset"):
		s.denials.reset()
		return simple("OK")
	case len(args) == 1:
		n, err := strconv.ParseInt(args[0], 10, 64)
		if err != nil {
			return errNoNumber
		}
		count = max(0, n)
	}
	out := array{}
	for _, d := range s.denials.newest(count) {
		out = append(out, d.entry(time.Now()))
	}
	return out
}

// denial is a refusal, or several of the same kind.
type denial struct {
	id int64
	// reason is auth, command or channel; object the command or channel, user who tried, client the line of the connection that tried last.
	reason, object, user, client string
	count                        int64
	created, at                  time.Time
}

func (d denial) entry(now time.Time) reply {
	return mapping{
		bulk("count"), integer(d.count), bulk("reason"), bulk(d.reason), bulk("context"), bulk("toplevel"), bulk("object"), bulk(d.object),
		bulk("username"), bulk(d.user), bulk("age-seconds"), double(float64(now.Sub(d.at).Milliseconds()) / 1000), bulk("client-info"), bulk(d.client),
		bulk("entry-id"), integer(d.id), bulk("timestamp-created"), integer(d.created.UnixMilli()),
		bulk("timestamp-last-updated"), integer(d.at.UnixMilli()),
	}
}

const (
	// denialLimit bounds the log, as Redis's acllog-max-len does.
	denialLimit = 128
	// denialSpan is how long refusals of the same kind count as one entry.
	denialSpan = time.Minute
)

// denials are the refusals, newest first.
type denials struct {
	mu   sync.Mutex
	all  []denial
	last int64
}

func (l *denials) add(d denial) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	d.object, d.user, d.count, d.created, d.at = echo(d.object), echo(d.user), 1, now, now
	alike := func(o denial) bool {
		return o.reason == d.reason && o.object == d.object && o.user == d.user && now.Sub(o.created) <= denialSpan
	}
	if i := slices.IndexFunc(l.all, alike); i >= 0 {
		old := l.all[i]
		d.id, d.count, d.created = old.id, old.count+1, old.created
		l.all = slices.Delete(l.all, i, i+1)
	} else {
		d.id = l.last
		l.last++
	}
	l.all = slices.Insert(l.all, 0, d)
	l.all = l.all[:min(len(l.all), denialLimit)]
}

func (l *denials) newest(n int64) []denial {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.all[:min(n, int64(len(l.all)))])
}

func (l *denials) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = nil
}
