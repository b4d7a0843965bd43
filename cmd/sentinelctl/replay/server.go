// Package replay writes lost data to a master, either from a lost-writes file or from a replica
// that clients wrote to.
package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/raftsentinel/raftsentinel/config/options"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/lostwrites"
	"github.com/raftsentinel/raftsentinel/internal/text"
)

// batchSize is the number of keys or writes that are processed together.
const batchSize = 250

// Key is a key in a database.
type Key struct {
	Database int
	Name     string
}

func (k Key) String() string {
	if k.Database == 0 {
		return lostwrites.Quote(k.Name)
	}
	return fmt.Sprintf("%s (database %d)", lostwrites.Quote(k.Name), k.Database)
}

// Short is like [Key.String], but shortens a long name.
func (k Key) Short() string { return Key{k.Database, text.Shorten(k.Name, text.MaxName)}.String() }

// Server is one connection to a Redis instance. It never retries a command.
type Server struct {
	Addr    string
	client  *redis.Client
	conn    *redis.Conn
	renamed map[string]string
}

// Dial connects to a server, and fails unless INFO reports the given role (master or slave). An
// empty role accepts both.
// renamed maps lower-case command names to their names on the server, as set by the rename-command
// option. The caller must close the server.
func Dial(ctx context.Context, o redis.Options, renamed map[string]string, role string) (*Server, error) {
	o.Protocol, o.MaxRetries, o.DisableIdentity = 2, -1, true
	o.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
	client := redis.NewClient(&o)
	s := &Server{o.Addr, client, client.Conn(), renamed}
	info, err := s.Info(ctx, "replication")
	if err == nil && role != "" && info["role"] != role {
		err = fmt.Errorf("%s has the role %s, expected %s; see sentinelctl status", s.Addr, info["role"], role)
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// Close closes the connection.
func (s *Server) Close() { _, _ = s.conn.Close(), s.client.Close() }

// send pipelines commands and returns one reply for each. If Redis rejects a command, its reply is
// an error value. The returned error is only for connection and authentication failures.
func (s *Server) send(ctx context.Context, commands ...[]string) ([]any, error) {
	replies := make([]any, 0, len(commands))
	for part := range slices.Chunk(commands, 4*batchSize) {
		pipe := s.conn.Pipeline()
		for _, c := range part {
			name, err := options.CommandName(s.renamed, c[0])
			if err != nil {
				return nil, err
			}
			args := []any{name}
			for _, arg := range c[1:] {
				args = append(args, arg)
			}
			pipe.Do(ctx, args...)
		}
		sent, failed := pipe.Exec(ctx)
		// Authentication failed.
		if failed != nil && !slices.ContainsFunc(sent, func(c redis.Cmder) bool { return c.Err() != nil }) {
			return nil, fmt.Errorf("%s: %w", s.Addr, failed)
		}
		for _, c := range sent {
			reply, err := c.(*redis.Cmd).Result()
			switch {
			case err == nil, errors.Is(err, redis.Nil):
			case isRefusal(err):
				reply = err
			default:
				return nil, fmt.Errorf("%s: %w", s.Addr, err)
			}
			replies = append(replies, reply)
		}
	}
	return replies, nil
}

// isRefusal reports whether err is an error reply from Redis, as opposed to a connection failure.
func isRefusal(err error) bool {
	var refusal redis.Error
	return errors.As(err, &refusal)
}

// sendChecked is like send, but also fails if Redis rejects any command.
func (s *Server) sendChecked(ctx context.Context, commands ...[]string) ([]any, error) {
	replies, err := s.send(ctx, commands...)
	return replies, cmp.Or(err, s.firstRefusal(commands, replies))
}

// firstRefusal returns an error for the first command that Redis rejected, or nil.
func (s *Server) firstRefusal(commands [][]string, replies []any) error {
	for i, reply := range replies {
		if err, refused := reply.(error); refused {
			return fmt.Errorf("%s rejected %s: %w", s.Addr, commands[i][0], err)
		}
	}
	return nil
}

// queue opens a transaction and queues the commands, and discards the transaction if Redis rejects
// one. MULTI is sent separately, because if Redis rejected MULTI, pipelined commands would run
// immediately.
func (s *Server) queue(ctx context.Context, commands [][]string) error {
	if _, err := s.sendChecked(ctx, []string{"MULTI"}); err != nil {
		return err
	}
	_, err := s.sendChecked(ctx, commands...)
	if err != nil {
		// If this fails, the connection is broken, which also discards the transaction.
		_, _ = s.send(ctx, []string{"DISCARD"})
	}
	return err
}

// exec executes the open transaction. A command that failed has an error value as its reply. If a
// watched key has changed, the replies and the error are both nil.
func (s *Server) exec(ctx context.Context) ([]any, error) {
	reply, err := s.sendChecked(ctx, []string{"EXEC"})
	if err != nil {
		return nil, err
	}
	replies, _ := reply[0].([]any)
	return replies, nil
}

// transact runs commands between MULTI and EXEC, and returns one reply for each. If a watched key
// has changed, nothing is run, and the replies and the error are both nil. Without commands, it
// only checks and clears the watches.
func (s *Server) transact(ctx context.Context, commands [][]string) ([]any, error) {
	if err := s.queue(ctx, commands); err != nil {
		return nil, err
	}
	return s.exec(ctx)
}

func selectCommand(database int) []string { return []string{"SELECT", strconv.Itoa(database)} }

// sendPerKey sends the command once for each key, with the key as its last argument, and returns
// one reply per key. It fails if Redis rejects any command. It selects each key's database, and the
// last one stays selected.
func (s *Server) sendPerKey(ctx context.Context, keys []Key, command ...string) ([]any, error) {
	var commands [][]string
	at := make([]int, len(keys))
	for i, k := range keys {
		if i == 0 || k.Database != keys[i-1].Database {
			commands = append(commands, selectCommand(k.Database))
		}
		at[i] = len(commands)
		commands = append(commands, append(slices.Clone(command), k.Name))
	}
	replies, err := s.sendChecked(ctx, commands...)
	if err != nil {
		return nil, err
	}
	for i := range keys {
		replies[i] = replies[at[i]]
	}
	return replies[:len(keys)], nil
}

// PartitionByExistence divides keys into those that the server has and those that it does not have.
func (s *Server) PartitionByExistence(ctx context.Context, keys []Key) (present, missing []Key, err error) {
	replies, err := s.sendPerKey(ctx, keys, "EXISTS")
	for i, n := range replies {
		if n == int64(0) {
			missing = append(missing, keys[i])
		} else {
			present = append(present, keys[i])
		}
	}
	return present, missing, err
}

// Do sends one command, and returns the strings of its reply, flattened. Integers and nulls are
// dropped, and an error reply is returned as an error.
func (s *Server) Do(ctx context.Context, command ...string) ([]string, error) {
	replies, err := s.sendChecked(ctx, command)
	if err != nil {
		return nil, err
	}
	return flatten(replies[0]), nil
}

// Info returns the fields of a section of INFO.
func (s *Server) Info(ctx context.Context, section string) (map[string]string, error) {
	replies, err := s.sendChecked(ctx, []string{"INFO", section})
	if err != nil {
		return nil, err
	}
	return maps.Collect(detector.InfoFields(fmt.Sprint(replies[0]))), nil
}

// flatten returns all strings in a reply, at any depth of nesting.
func flatten(reply any) (out []string) {
	switch r := reply.(type) {
	case string:
		return []string{r}
	case []any:
		for _, member := range r {
			out = append(out, flatten(member)...)
		}
	}
	return out
}
