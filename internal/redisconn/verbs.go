package redisconn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// These commands request the sections that [detector.ParseInfo] needs. Requesting all sections
// costs ten times as much, and INFO accepts several sections only since Redis 7.0. One command per
// section works on every version, and the single command is used once a reading has shown that the
// version supports it.
var (
	infoCommands = [][]string{
		{"INFO", "server"},
		{"INFO", "replication"},
		{"INFO", "persistence"},
		{"INFO", "keyspace"},
		{"INFO", "clients"},
		{"INFO", "stats"},
		{"INFO", "errorstats"},
	}
	infoCommand = [][]string{{"INFO", "server", "replication", "persistence", "keyspace", "clients", "stats", "errorstats"}}
)

// These variants add the memory section, which is long. It is read if the key count says little
// about the amount of data, which is the case up to [fewKeys] keys, and in the first reading, which
// may be of a restarted process. It is also read from every replica with keys, which may have to be
// compared with such a process immediately.
var (
	sizedCommands = append(slices.Clip(infoCommands), []string{"INFO", "memory"})
	sizedCommand  = [][]string{append(slices.Clip(infoCommand[0]), "memory")}
)

const fewKeys = 1000

// infos returns the INFO commands for the next reading, chosen from the previous reading.
func (c *Conn) infos() [][]string {
	switch {
	case c.sections && c.unsized:
		return infoCommand
	case c.sections:
		return sizedCommand
	case c.unsized:
		return infoCommands
	}
	return sizedCommands
}

// Ping sends PING and classifies the reply. It returns an error only if the connection fails.
func (c *Conn) Ping(ctx context.Context) (detector.ReplyClass, error) {
	return pong(c.Do(ctx, "PING"))
}

// PingLate is [Conn.ReadLate] for a PING.
func (c *Conn) PingLate(ctx context.Context) (detector.ReplyClass, error) {
	return pong(c.ReadLate(ctx))
}

// pong classifies the result of a PING. An error reply becomes a class, not an error.
func pong(reply any, err error) (detector.ReplyClass, error) {
	var refused ReplyError
	switch {
	case errors.As(err, &refused):
		if class := detector.ClassifyReply(refused.Text); class != detector.ReplyNone && class != detector.ReplyPong {
			return class, nil
		}
		return detector.ReplyOther, nil // The malformed replies "-" and "-PONG".
	case err != nil:
		return detector.ReplyNone, err
	}
	if text, ok := reply.(string); ok && text == "PONG" {
		return detector.ReplyPong, nil
	}
	return detector.ReplyOther, nil
}

// Info reads and parses INFO. If the instance rejects the command, the error is a [ReplyError].
func (c *Conn) Info(ctx context.Context) (*detector.Info, error) {
	var a infoReply
	err := c.converse(ctx, maxList, func() error { return a.read(c) }, c.infos()...)
	return a.info, cmp.Or(err, a.refused)
}

// InfoLate is [Conn.ReadLate] for [Conn.Info].
func (c *Conn) InfoLate(ctx context.Context) (*detector.Info, error) {
	var a infoReply
	err := c.late(ctx, len(c.infos()), func() error { return a.read(c) })
	return a.info, cmp.Or(err, a.refused)
}

// infoReply is the result of an INFO exchange.
type infoReply struct {
	info    *detector.Info
	refused error // The reply was complete, but was an error or could not be parsed.
}

// read reads the replies and parses them directly from the connection's buffer.
func (a *infoReply) read(c *Conn) error {
	replies, err := c.in.texts(len(c.infos()))
	if err != nil {
		return err
	}
	a.info, a.refused = c.parseInfo(replies)
	c.in.done()
	return nil
}

// parseInfo parses the replies to [Conn.infos], and notes which commands the next reading needs.
func (c *Conn) parseInfo(replies []any) (*detector.Info, error) {
	var text []byte
	for _, r := range replies {
		switch r := r.(type) {
		case []byte:
			text = joined(text, r)
		case string:
			text = joined(text, []byte(r))
		case ReplyError:
			c.sections = false // The instance may have rejected the multi-section form.
			return nil, r
		default:
			return nil, c.fault(infoCommands[0], fmt.Errorf("%w: unexpected reply of type %T", errProtocol, r))
		}
	}
	info, err := detector.ParseInfo(text)
	if err != nil {
		return nil, c.fault(infoCommands[0], err)
	}
	info.Text = detector.KeepText(text)
	c.sections = detector.From7(info.Version)
	c.unsized = !info.Loading && (info.Keys <= 0 || info.Keys > fewKeys && info.Role != raftfsm.RoleReplica)
	return info, nil
}

// joined concatenates two INFO sections. If a is nil, it returns b without copying.
func joined(a, b []byte) []byte {
	if a == nil {
		return b
	}
	return slices.Concat(a, []byte("\r\n"), b)
}

// Promote sends REPLICAOF NO ONE and INFO in one write, and returns the INFO. After a [ReplyError],
// the instance was not promoted; after any other error, the outcome is unknown. Promote does not
// rewrite the configuration file; see [Conn.SaveConfig].
func (c *Conn) Promote(ctx context.Context) (*detector.Info, error) {
	order := replicaOf("NO", "ONE")
	for {
		replies, err := c.exchange(ctx, maxList, append([][]string{order.args}, c.infos()...)...)
		if err != nil {
			return nil, err
		}
		if refusal, refused := replies[0].(ReplyError); !refused {
			return c.promoted(replies[1:])
		} else if !order.asSlaveOf(refusal) {
			return nil, refusal
		}
	}
}

// promoted parses the INFO that follows an accepted promotion, and checks the role. It never
// returns a [ReplyError], which callers would take for a rejected promotion.
func (c *Conn) promoted(replies []any) (*detector.Info, error) {
	info, err := c.parseInfo(replies)
	if refused, ok := errors.AsType[ReplyError](err); ok {
		return nil, c.fault([]string{"info"}, errors.New(refused.Text))
	}
	if err == nil && info.Role != raftfsm.RoleMaster {
		err = fmt.Errorf("instance %s: accepted REPLICAOF NO ONE but is a replica of %s:%d again; something else is reconfiguring it",
			c.addr, info.MasterHost, info.MasterPort)
	}
	return info, err
}

// Demote makes a master a replica of the instance at a. It disconnects normal clients just before
// that. Otherwise blocked clients would get UNBLOCKED, and writers would get READONLY until they
// learn of the new master. Most client libraries raise such errors, but reconnect after a
// disconnect.
//
// After a [ReplyError], the instance was not demoted; after any other error, the outcome is
// unknown. offset is as in [Conn.Follow].
func (c *Conn) Demote(ctx context.Context, a raftfsm.Addr) (had int64, err error) {
	had, _, err = c.transact(ctx, killNormal, replicaOf(a.Host, strconv.Itoa(int(a.Port))))
	return had, err
}

// offsetIn returns the replication offset in an INFO text, or -1 if there is none.
func offsetIn(text string) int64 {
	info, err := detector.ParseInfo([]byte(text))
	if err != nil {
		return -1
	}
	return info.Offset
}

// PauseWrites sends CLIENT PAUSE WRITE, which blocks client writes until the lease expires or
// [Conn.Unpause] is called. Reads and replication continue. Redis before 6.2 does not support this
// and returns a [ReplyError].
func (c *Conn) PauseWrites(ctx context.Context, lease time.Duration) error {
	_, err := c.Do(ctx, "CLIENT", "PAUSE", strconv.FormatInt(lease.Milliseconds(), 10), "WRITE")
	return err
}

// Unpause resumes the writes that [Conn.PauseWrites] has blocked.
func (c *Conn) Unpause(ctx context.Context) error {
	_, err := c.Do(ctx, "CLIENT", "UNPAUSE")
	return err
}

// killBatch is how many connections are closed at a time. If all of an application's connections
// were closed at once, they would all reconnect at once.
const killBatch = 100

// KillClients closes connections by ID, in batches with a pause between them. It returns how many
// it closed, which excludes connections that were already gone.
func (c *Conn) KillClients(ctx context.Context, ids []int64, pause time.Duration) (closed int, err error) {
	for batch := range slices.Chunk(ids, killBatch) {
		if closed > 0 {
			select {
			case <-time.After(pause):
			case <-ctx.Done():
				return closed, ctx.Err()
			}
		}
		var commands [][]string
		for _, id := range batch {
			commands = append(commands, []string{"CLIENT", "KILL", "ID", strconv.FormatInt(id, 10)})
		}
		replies, err := c.exchange(ctx, maxReply, commands...)
		if err != nil {
			return closed, err
		}
		for _, r := range replies {
			switch r := r.(type) {
			case int64:
				closed += int(r)
			case ReplyError:
				return closed, r
			}
		}
	}
	return closed, nil
}

// These steps close client connections, except the connection that sends them.
var (
	killNormal      = step{args: []string{"CLIENT", "KILL", "TYPE", "normal"}, optional: true}
	killSubscribers = step{args: []string{"CLIENT", "KILL", "TYPE", "pubsub"}, optional: true}
)

// SaveConfig sends CONFIG REWRITE, so that the instance keeps its role after a restart. Redis waits
// for the disk twice and serves no clients meanwhile.
func (c *Conn) SaveConfig(ctx context.Context) error {
	save := rewrite()
	_, err := c.Do(ctx, save.args...)
	if refused, ok := errors.AsType[ReplyError](err); ok {
		return save.refused(refused)
	}
	return err
}

// Follow makes the instance a replica of the master at a. It sends REPLICAOF and CONFIG REWRITE in
// one MULTI, which also closes normal and Pub/Sub clients if disconnect is true.
//
// offset is the instance's replication offset at that moment, or -1 if it is unknown. rewriteErr is
// set if the configuration file could not be rewritten or the clients could not be disconnected;
// the instance has still become a replica.
func (c *Conn) Follow(ctx context.Context, a raftfsm.Addr, disconnect bool) (had int64, rewriteErr error, err error) {
	steps := []step{replicaOf(a.Host, strconv.Itoa(int(a.Port))), rewrite()}
	if disconnect {
		steps = append(steps, killNormal, killSubscribers)
	}
	return c.transact(ctx, steps...)
}

// Client is a connection to the instance, as CLIENT LIST shows it.
type Client struct {
	ID   int64
	Name string
	// Host is the client's address without the port.
	Host string
	// Subscribed is true for a Pub/Sub subscriber.
	Subscribed bool
	// Replicates is true for a replication link, to either a replica or the master.
	Replicates bool
	// Blocked is true if the client is waiting in Command, and Idle is the time since it sent that
	// command.
	Blocked bool
	Idle    time.Duration
	// Command is the client's last command, in lower case.
	Command string
}

var clientList = []string{"CLIENT", "LIST"}

// Clients returns the connections in CLIENT LIST for which keep returns true.
func (c *Conn) Clients(ctx context.Context, keep func(Client) bool) ([]Client, error) {
	replies, err := c.exchange(ctx, maxList, clientList)
	if err != nil {
		return nil, err
	}
	return c.clients(replies[0], keep)
}

// clients parses the reply to CLIENT LIST and filters it with keep.
func (c *Conn) clients(reply any, keep func(Client) bool) ([]Client, error) {
	text, ok := reply.(string)
	if !ok {
		return nil, c.wrong("client", reply)
	}
	var found []Client
	for line := range strings.Lines(text) {
		var o Client
		for field := range strings.FieldsSeq(line) {
			switch key, value, _ := strings.Cut(field, "="); key {
			case "id":
				o.ID, _ = strconv.ParseInt(value, 10, 64)
			case "name":
				o.Name = value
			case "addr":
				o.Host, _, _ = net.SplitHostPort(value)
			case "cmd":
				o.Command = value
			case "idle":
				seconds, _ := strconv.ParseInt(value, 10, 32)
				o.Idle = time.Duration(seconds) * time.Second
			case "flags":
				o.Blocked = strings.Contains(value, "b")
				o.Subscribed, o.Replicates = strings.Contains(value, "P"), strings.ContainsAny(value, "SM")
			}
		}
		if o.ID > 0 && keep(o) {
			// Copy the strings, so that they do not keep the whole list in memory.
			o.Name, o.Host, o.Command = strings.Clone(o.Name), strings.Clone(o.Host), strings.Clone(o.Command)
			found = append(found, o)
		}
	}
	return found, nil
}

// ControlClients returns the names of the connections whose name starts with prefix, keyed by ID.
func (c *Conn) ControlClients(ctx context.Context, prefix string) (map[int64]string, error) {
	list, err := c.Clients(ctx, func(o Client) bool { return strings.HasPrefix(o.Name, prefix) })
	if err != nil {
		return nil, err
	}
	found := make(map[int64]string, len(list))
	for _, o := range list {
		found[o.ID] = o.Name
	}
	return found, nil
}

// ownNames is the name prefix of the connections of all sentineld nodes.
const ownNames = "sentineld-"

// Applications returns the IDs of all connections except replication links and sentineld's own.
func (c *Conn) Applications(ctx context.Context) ([]int64, error) {
	list, err := c.Clients(ctx, func(o Client) bool { return !o.Replicates && !strings.HasPrefix(o.Name, ownNames) })
	if err != nil {
		return nil, err
	}
	ids := make([]int64, len(list))
	for i, o := range list {
		ids[i] = o.ID
	}
	return ids, nil
}

// KillClient closes a connection by its ID. It is not an error if the connection is already gone.
func (c *Conn) KillClient(ctx context.Context, id int64) error {
	_, err := c.Do(ctx, "CLIENT", "KILL", "ID", strconv.FormatInt(id, 10))
	return err
}

// KillUser closes a user's connections, except subscribers and this connection, and returns their
// number.
func (c *Conn) KillUser(ctx context.Context, user string) (closed int64, err error) {
	reply, err := c.Do(ctx, "CLIENT", "KILL", "USER", user, "TYPE", "normal", "SKIPME", "yes")
	closed, _ = reply.(int64)
	return closed, err
}

// KillAll closes all other client connections, including those of sentineld nodes, and returns
// their number.
func (c *Conn) KillAll(ctx context.Context) (closed int, err error) {
	replies, err := c.exchange(ctx, maxReply, killNormal.args, killSubscribers.args)
	for _, r := range replies {
		switch r := r.(type) {
		case int64:
			closed += int(r)
		case ReplyError:
			err = r
		}
	}
	return closed, err
}

// SetName sets the connection's client name, unless it already has that name. After a [ReplyError],
// the connection is still usable.
func (c *Conn) SetName(ctx context.Context, name string) error {
	if name == c.name && c.failed == nil {
		return nil
	}
	_, err := c.Do(ctx, "CLIENT", "SETNAME", name)
	if err == nil {
		c.name = name
	}
	return err
}
