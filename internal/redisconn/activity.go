package redisconn

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Figures reads those of the numbers of INFO's sections clients, memory and stats that have one of the names.
func (c *Conn) Figures(ctx context.Context, names ...string) (map[string]int64, error) {
	replies, err := c.exchange(ctx, maxReply, []string{"INFO", "clients"}, []string{"INFO", "memory"}, []string{"INFO", "stats"})
	figures := map[string]int64{}
	for _, reply := range replies {
		text, _ := reply.(string)
		for line := range strings.Lines(text) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
			if i := slices.Index(names, name); i >= 0 {
				figures[names[i]], _ = strconv.ParseInt(value, 10, 64)
			}
		}
	}
	return figures, err
}

// Subscribers returns how many connections listen to a channel. Where the user has no right to PUBSUB, a message to the channel says so.
func (c *Conn) Subscribers(ctx context.Context, channel string) (int64, error) {
	reply, err := c.Do(ctx, "PUBSUB", "NUMSUB", channel)
	if err == nil {
		return c.subscribers(reply)
	}
	reply, err = c.Do(ctx, "PUBLISH", channel, "sentineld")
	n, _ := reply.(int64)
	return n, err
}

// SlowCall is an entry of SLOWLOG without any value. Key is "" where the command has none, or where it is not known which argument is one.
type SlowCall struct {
	Command, Key, Client string
	At                   time.Time
	Took                 time.Duration
}

// Slowlog reads the latest entries of SLOWLOG.
func (c *Conn) Slowlog(ctx context.Context) ([]SlowCall, error) {
	reply, err := c.Do(ctx, "SLOWLOG", "GET", "128")
	entries, _ := reply.([]any)
	var out []SlowCall
	for _, e := range entries {
		fields, _ := e.([]any) // id, time, microseconds, arguments, the client's address and name
		args, _ := element[[]any](fields, 3)
		at, _ := element[int64](fields, 1)
		micros, _ := element[int64](fields, 2)
		client, _ := element[string](fields, 4)
		name, _ := element[string](fields, 5)
		if command, ok := element[string](args, 0); ok {
			out = append(out, SlowCall{
				Command: strings.ToUpper(command), Key: keyOf(strings.ToLower(command), args), Client: strings.TrimSpace(client + " " + name),
				At: time.Unix(at, 0), Took: time.Duration(micros) * time.Microsecond,
			})
		}
	}
	return out, err
}

// element returns an element of a reply, where it has one of that type there.
func element[T any](list []any, i int) (v T, ok bool) {
	if i < len(list) {
		v, ok = list[i].(T)
	}
	return v, ok
}

// keyOf returns the first key of a command.
func keyOf(command string, args []any) (key string) {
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

// The usual commands that write, and those that read a whole key. The first argument of each is a key.
var (
	writeCommands = strings.Fields(`append copy decr decrby del expire expireat geoadd getdel getex getset hdel hincrby hincrbyfloat hmset hset hsetnx incr
		incrby incrbyfloat linsert lmove lpop lpush lpushx lrem lset ltrim mset msetnx persist pexpire pexpireat pfadd psetex rename restore rpop rpoplpush rpush
		rpushx sadd set setbit setex setnx setrange smove spop srem unlink xadd xdel xtrim zadd zincrby zpopmax zpopmin zrem zremrangebyrank zremrangebyscore`)
	largeReads = strings.Fields(`dump get hgetall hkeys hvals lrange mget sdiff sinter smembers sort sunion xrange zrange zrangebyscore zrevrange`)
)

// IsWrite reports whether a command, in lower case, is one of the usual ones that write. COMMAND INFO knows all, and needs a right that few users have.
func IsWrite(command string) bool { return slices.Contains(writeCommands, command) }
