package replay

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/lostwrites"
	"github.com/raftsentinel/raftsentinel/internal/text"
)

// maxValue bounds, in bytes, a value that is read only to be shown or compared: the master serves nobody meanwhile.
const maxValue = 1 << 20

// value is what a key holds, in a form that does not depend on how the server stores it.
type value struct {
	kind string
	// members are the string, the elements, or the pairs of field and value, of member and score.
	members [][]string
	// ttl is in milliseconds; negative for none.
	ttl int64
}

// reading is the command that reads a whole value of a kind.
func reading(kind, key string) []string {
	switch kind {
	case "string":
		return []string{"GET", key}
	case "hash":
		return []string{"HGETALL", key}
	case "list":
		return []string{"LRANGE", key, "0", "-1"}
	case "set":
		return []string{"SMEMBERS", key}
	case "zset":
		return []string{"ZRANGE", key, "0", "-1", "WITHSCORES"}
	case "stream":
		return []string{"XRANGE", key, "-", "+"}
	}
	return []string{"DUMP", key}
}

// read returns the value of a key. ask carries out commands in its database and returns their replies.
func read(key string, ask func(...[]string) ([]any, error)) (value, error) {
	replies, err := ask([]string{"TYPE", key})
	if err != nil {
		return value{}, err
	}
	v := value{kind: fmt.Sprint(replies[0])}
	if replies, err = ask(reading(v.kind, key), []string{"PTTL", key}); err != nil {
		return value{}, err
	}
	v.ttl, _ = replies[1].(int64)
	switch v.kind {
	case "hash", "zset":
		v.members = slices.Collect(slices.Chunk(flat(replies[0]), 2))
	case "stream":
		entries, _ := replies[0].([]any)
		for _, entry := range entries {
			v.members = append(v.members, flat(entry))
		}
	default:
		v.members = slices.Collect(slices.Chunk(flat(replies[0]), 1))
	}
	if v.kind == "hash" || v.kind == "set" {
		slices.SortFunc(v.members, slices.Compare)
	}
	return v, nil
}

// value reads a key of the selected database.
func (s *Server) value(ctx context.Context, key string) (value, error) {
	return read(key, func(commands ...[]string) ([]any, error) { return s.do(ctx, commands...) })
}

func (v value) equal(other value) bool {
	return v.kind == other.kind && slices.EqualFunc(v.members, other.members, slices.Equal)
}

// beside describes a value on one line. Of more than three members it names those that the other value lacks.
func (v value) beside(other value) string {
	if v.kind == "none" {
		return "missing"
	}
	shared := map[string]bool{}
	for _, m := range other.members {
		shared[strings.Join(m, "\x00")] = len(v.members) > 3
	}
	var named []string
	for _, m := range v.members {
		if !shared[strings.Join(m, "\x00")] {
			named = append(named, lostwrites.Words(m))
		}
	}
	line := fmt.Sprintf("%s of size %d", v.kind, len(v.members))
	switch {
	case v.kind == "string":
		line = "string " + strings.Join(named, "")
	case len(named) == len(v.members):
		line += ": " + text.Few(named, ", ")
	case len(named) > 0:
		line += ", including " + text.Few(named, ", ")
	}
	if v.ttl >= 0 {
		line += fmt.Sprintf("; expires in %v", (time.Duration(v.ttl) * time.Millisecond).Round(time.Second))
	}
	return line
}

// Preview describes a key as it is, and as it would be after the plan. Redis itself works that out, on a copy that lasts for one transaction.
// Where it cannot, the writes are named.
func (s *Server) Preview(ctx context.Context, p *Plan, k Key) (now, then string, err error) {
	var named []string
	size, alone := 0, true
	for _, w := range p.byKey[k] {
		named = append(named, w.String())
		size += len(strings.Join(w.Args, " "))
		alone = alone && len(p.keys[w.Number]) == 1 && w.Args[1] == k.Name && staysInKey(w.Args[0])
	}
	then = "changed by " + text.Few(named, "; ")
	var is, will value
	usage, err := s.each(ctx, []Key{k}, "MEMORY", "USAGE")
	if err == nil {
		if bytes, _ := usage[0].(int64); bytes > maxValue {
			return fmt.Sprintf("%d bytes, too large to show", bytes), then, nil
		}
		is, err = s.value(ctx, k.Name)
	}
	if isRefusal(err) {
		return "unknown: " + err.Error(), then, nil
	}
	if err != nil || !alone || size > maxValue {
		return is.beside(will), then, err
	}
	will, err = s.try(ctx, k.Name, is.ttl, p.byKey[k])
	if isRefusal(err) {
		return is.beside(will), then + "; the preview on a temporary copy failed: " + err.Error(), nil
	}
	return is.beside(will), will.beside(is), err
}

// staysInKey reports whether a command with one key is known to change nothing else. Those of modules have a dot in their names.
func staysInKey(command string) bool {
	return !strings.Contains(command, ".") && !slices.Contains([]string{"MOVE", "EVAL", "EVALSHA", "FCALL", "XGROUP"}, command)
}

// try returns what writes make of a copy of a key in the selected database.
func (s *Server) try(ctx context.Context, key string, ttl int64, writes []lostwrites.Write) (value, error) {
	dump, err := s.do(ctx, []string{"DUMP", key})
	if err != nil {
		return value{}, err
	}
	scratch := "sentinelctl:preview:" + rand.Text()
	var before [][]string
	if payload, exists := dump[0].(string); exists {
		before = append(before, []string{"RESTORE", scratch, fmt.Sprint(max(ttl, 0)), payload})
	}
	for _, w := range writes {
		before = append(before, append([]string{w.Args[0], scratch}, w.Args[2:]...))
	}
	return read(scratch, func(commands ...[]string) ([]any, error) {
		all := slices.Concat(before, commands, [][]string{{"DEL", scratch}})
		replies, err := s.transact(ctx, all)
		if err != nil {
			return nil, err
		}
		return replies[len(before):], s.refusal(all, replies)
	})
}
