package failover_test

import (
	"cmp"
	"context"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/failover/users/round"
	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// userConn implements [round.Conn] for a simulated server.
type userConn struct {
	c      *cluster
	term   *userTerm
	server *redis
	// turns is that of the server when the connection was opened. A restart or a reconfiguration closes it.
	turns      int
	name, user string
	closed     bool
}

func (t *userTerm) Dial(_ context.Context, target redisconn.Target, name string) (round.Conn, error) {
	r := t.c.server(target.Addr)
	conn := &userConn{c: t.c, term: t, server: r, turns: r.turns, name: name}
	err := conn.send("AUTH", func(table *userTable) {
		conn.user = table.authenticate(target)
	})
	if err != nil {
		return nil, err
	}
	if conn.user == "" {
		return nil, redisconn.ReplyError{Text: "WRONGPASS invalid username-password pair or user is disabled."}
	}
	table := t.c.table(r)
	table.conns = append(table.conns, conn)
	return conn, nil
}

// authenticate returns the user that accepts the current or former credentials of a target, or "".
func (t *userTable) authenticate(target redisconn.Target) string {
	user := cmp.Or(target.User, "default")
	formerUser := cmp.Or(target.FormerUser, user)
	switch {
	case t.Accepts(user, target.Pass.Reveal()):
		return user
	case t.Accepts(formerUser, cmp.Or(target.FormerPass, target.Pass).Reveal()):
		return formerUser
	}
	return ""
}

func (u *userConn) isOpen() bool { return !u.closed && u.turns == u.server.turns }

func (u *userConn) Close() error {
	u.closed = true
	return nil
}

// send executes one command if it reaches the server.
func (u *userConn) send(command string, execute func(*userTable)) error {
	return u.term.request(command+" on "+u.server.name, func() error {
		switch {
		case !u.c.reaches(u.term.node, u.server):
			return os.ErrDeadlineExceeded
		case !u.isOpen():
			return io.EOF
		}
		execute(u.c.table(u.server))
		return nil
	})
}

func (u *userConn) Info(context.Context) (*detector.Info, error) {
	if err := u.send("INFO", func(*userTable) {}); err != nil {
		return nil, err
	}
	return u.server.info(u.c.servers, u.c.now), nil
}

func (u *userConn) Users(context.Context) (redisacl.List, error) {
	var lines []string
	if err := u.send("ACL LIST", func(t *userTable) { lines = t.List() }); err != nil {
		return redisacl.List{}, err
	}
	u.c.noteHeldPasswords(u.server)
	if !slices.Contains(u.term.read, u.server) {
		u.term.read = append(u.term.read, u.server)
	}
	return redisacl.Parse(lines), nil
}

func (u *userConn) ChangeUsers(_ context.Context, arguments [][]string) ([]string, error) {
	rejections := make([]string, len(arguments))
	for i, args := range arguments {
		err := u.send("ACL "+args[0], func(t *userTable) {
			u.c.checkUserWriter(t, u.term)
			rejections[i] = u.c.writeUser(u.server, args)
		})
		if err != nil {
			return nil, err
		}
	}
	return rejections, nil
}

// writeUser executes, logs and checks an ACL command of a round. It returns the error reply, or "".
func (c *cluster) writeUser(r *redis, args []string) string {
	c.checkMayWriteUsers(r)
	t := c.table(r)
	before := t.users()
	if err := t.change(args...); err != nil {
		return err.Error()
	}
	after := t.users()
	if changes := raftfsm.DescribeUserChanges(before, after); changes != "" {
		c.logf("%s receives users: %s", r.addr, changes)
	}
	c.checkUserChanges("a write", before, after)
	c.checkNoSilentReturn(r, before)
	return ""
}

func (u *userConn) SaveUsers(context.Context) error {
	return u.send("ACL SAVE", func(t *userTable) {
		u.c.checkMayWriteUsers(u.server)
		if !t.noFile {
			t.file = t.ACL
		}
	})
}

func (u *userConn) ReplicationLogin(context.Context) (redisacl.Login, error) {
	if err := u.send("CONFIG GET", func(*userTable) {}); err != nil {
		return redisacl.Login{}, err
	}
	return redisacl.NewLogin(replicationUser, replicationUser), nil
}

func (u *userConn) SetName(_ context.Context, name string) error {
	if name == u.name {
		return nil
	}
	return u.send("CLIENT SETNAME", func(*userTable) { u.name = name })
}

func (u *userConn) ControlClients(_ context.Context, prefix string) (map[int64]string, error) {
	names := map[int64]string{}
	err := u.send("CLIENT LIST", func(t *userTable) {
		for id, conn := range t.conns {
			if conn.isOpen() && strings.HasPrefix(conn.name, prefix) {
				names[int64(id)] = conn.name
			}
		}
	})
	if err != nil {
		return nil, err
	}
	return names, nil
}

func (u *userConn) KillClient(_ context.Context, id int64) error {
	return u.send("CLIENT KILL", func(t *userTable) { t.conns[id].closed = true })
}
