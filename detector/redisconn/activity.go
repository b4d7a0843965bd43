package redisconn

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/text"
)

// DefaultInfo returns the text of the default sections of INFO. It is "" if the instance rejects the command, which is
// not an error.
func (c *Conn) DefaultInfo(ctx context.Context) (string, error) {
	replies, err := c.exchange(ctx, maxLargeReply, []string{"INFO"})
	info, _ := element[string](replies, 0)
	return info, err
}

// ConnectedClients returns the number of clients. known is false if the instance does not report it.
func (c *Conn) ConnectedClients(ctx context.Context) (n int64, known bool) {
	reply, _ := c.Do(ctx, "INFO", "clients")
	info, _ := reply.(string)
	n, known = InfoCounters(info, "connected_clients")["connected_clients"]
	return n, known
}

// InfoCounters returns the named numeric fields of an INFO text. A field is omitted if the text does not have it.
func InfoCounters(info string, names ...string) map[string]int64 {
	figures := map[string]int64{}
	for name, value := range detector.InfoFields(info) {
		if i := slices.Index(names, name); i >= 0 {
			figures[names[i]], _ = strconv.ParseInt(value, 10, 64)
		}
	}
	return figures
}

// Subscribers returns the number of subscribers to a channel. If PUBSUB fails, for example for lack
// of ACL permissions, it publishes a message and returns the number of receivers.
func (c *Conn) Subscribers(ctx context.Context, channel string) (int64, error) {
	reply, err := c.Do(ctx, "PUBSUB", "NUMSUB", channel)
	if err == nil {
		return c.parseSubscribers(reply)
	}
	reply, err = c.Do(ctx, "PUBLISH", channel, "sentineld")
	n, _ := reply.(int64)
	return n, err
}

// SlowCall is a SLOWLOG entry without the command's values. Key is "" if the command has no key or
// the position of its key is unknown.
type SlowCall struct {
	Command, Key, Client string
	At                   time.Time
	Took                 time.Duration
}

// Slowlog returns up to 128 of the latest SLOWLOG entries, newest first.
func (c *Conn) Slowlog(ctx context.Context) ([]SlowCall, error) {
	reply, err := c.Do(ctx, "SLOWLOG", "GET", "128")
	entries, _ := reply.([]any)
	var out []SlowCall
	for _, e := range entries {
		// The fields are ID, time, microseconds, arguments, client address and client name.
		fields, _ := e.([]any)
		args, _ := element[[]any](fields, 3)
		at, _ := element[int64](fields, 1)
		micros, _ := element[int64](fields, 2)
		client, _ := element[string](fields, 4)
		name, _ := element[string](fields, 5)
		if command, ok := element[string](args, 0); ok {
			command = standardName(c.rename, command)
			out = append(out, SlowCall{
				Command: forDisplay(strings.ToUpper(command)),
				Key:     forDisplay(firstKey(strings.ToLower(command), args)),
				Client:  strings.TrimSpace(client + " " + forDisplay(name)),
				At:      time.Unix(at, 0), Took: time.Duration(micros) * time.Microsecond,
			})
		}
	}
	return out, err
}

// forDisplay shortens a word that a client has chosen, and makes it valid UTF-8.
func forDisplay(word string) string {
	return strings.ToValidUTF8(text.Shorten(word, text.MaxName), "?")
}

// element returns list[i] if it exists and has type T.
func element[T any](list []any, i int) (v T, ok bool) {
	if i < len(list) {
		v, ok = list[i].(T)
	}
	return v, ok
}

// firstKey returns the first key of a command, or "" if it is unknown.
func firstKey(command string, args []any) (key string) {
	switch {
	case strings.HasPrefix(command, "eval"), strings.HasPrefix(command, "fcall"):
		if keys, _ := element[string](args, 2); keys != "0" {
			key, _ = element[string](args, 3)
		}
	case IsWrite(command), slices.Contains(largeReads, command):
		key, _ = element[string](args, 1)
	}
	return key
}

// These are the common commands that write, and those that read a whole key. The first argument of
// each is a key.
var (
	writeCommands = strings.Fields(
		`append copy decr decrby del expire expireat geoadd getdel getex getset hdel hincrby hincrbyfloat hmset hset hsetnx incr
		incrby incrbyfloat linsert lmove lpop lpush lpushx lrem lset ltrim mset msetnx persist pexpire pexpireat pfadd psetex rename restore rpop rpoplpush rpush
		rpushx sadd set setbit setex setnx setrange smove spop srem unlink xadd xdel xtrim zadd zincrby zpopmax zpopmin zrem zremrangebyrank zremrangebyscore`,
	)
	largeReads = strings.Fields(
		`dump get hgetall hkeys hvals lrange mget sdiff sinter smembers sort sunion xrange zrange zrangebyscore zrevrange`,
	)
)

// IsWrite reports whether a lower-case command name is a common write command. COMMAND INFO would
// cover all commands, but few users have the ACL permission for it.
func IsWrite(command string) bool { return slices.Contains(writeCommands, command) }
