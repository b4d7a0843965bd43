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

// maxValueBytes bounds, in bytes, a value that is read only to be shown or compared: the master serves nobody meanwhile.
const maxValueBytes = 1 << 20

// value is what a key holds, in a form that does not depend on how the server stores it.
type value struct {
	kind string
	// members are the string, the elements, or the pairs of field and value, of member and score.
	members [][]string
	// ttl is in milliseconds; negative for none.
	ttl int64
}

// readCommand is the command that reads a whole value of a kind.
func readCommand(kind, key string) []string {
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

// readValue returns the value of a key. ask carries out commands in its database and returns their replies.
func readValue(key string, ask func(...[]string) ([]any, error)) (value, error) {
	replies, err := ask([]string{"TYPE", key})
	if err != nil {
		return value{}, err
	}
	v := value{kind: fmt.Sprint(replies[0])}
	if replies, err = ask(readCommand(v.kind, key), []string{"PTTL", key}); err != nil {
		return value{}, err
	}
	v.ttl, _ = replies[1].(int64)
	switch v.kind {
	case "hash", "zset":
		v.members = slices.Collect(slices.Chunk(flatten(replies[0]), 2))
	case "stream":
		entries, _ := replies[0].([]any)
		for _, entry := range entries {
			v.members = append(v.members, flatten(entry))
		}
	default:
		v.members = slices.Collect(slices.Chunk(flatten(replies[0]), 1))
	}
	if v.kind == "hash" || v.kind == "set" {
		slices.SortFunc(v.members, slices.Compare)
	}
	return v, nil
}

// readKey reads a key of the selected database.
func (s *Server) readKey(ctx context.Context, key string) (value, error) {
	return readValue(key, func(commands ...[]string) ([]any, error) { return s.sendChecked(ctx, commands...) })
}

func (v value) equal(other value) bool {
	return v.kind == other.kind && slices.EqualFunc(v.members, other.members, slices.Equal)
}

// describeAgainst describes a value on one line. Of more than three members it names those that the other value lacks.
func (v value) describeAgainst(other value) string {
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
	size, isolated := 0, true
	for _, w := range p.byKey[k] {
		named = append(named, w.String())
		size += len(strings.Join(w.Args, " "))
		isolated = isolated && len(p.keys[w.Number]) == 1 && w.Args[1] == k.Name && affectsOnlyItsKey(w.Args[0])
	}
	then = "changed by " + text.Few(named, "; ")
	var current, future value
	usage, err := s.sendPerKey(ctx, []Key{k}, "MEMORY", "USAGE")
	if err == nil {
		if bytes, _ := usage[0].(int64); bytes > maxValueBytes {
			return fmt.Sprintf("%d bytes, too large to show", bytes), then, nil
		}
		current, err = s.readKey(ctx, k.Name)
	}
	if isRefusal(err) {
		return "unknown: " + err.Error(), then, nil
	}
	if err != nil || !isolated || size > maxValueBytes {
		return current.describeAgainst(future), then, err
	}
	future, err = s.simulate(ctx, k.Name, current.ttl, p.byKey[k])
	if isRefusal(err) {
		return current.describeAgainst(future), then + "; the preview on a temporary copy failed: " + err.Error(), nil
	}
	return current.describeAgainst(future), future.describeAgainst(current), err
}

// affectsOnlyItsKey reports whether a command with one key is known to change nothing else. Those of modules have a dot in their names.
func affectsOnlyItsKey(command string) bool {
	return !strings.Contains(command, ".") && !slices.Contains([]string{"MOVE", "EVAL", "EVALSHA", "FCALL", "XGROUP"}, command)
}

// simulate returns what writes make of a copy of a key in the selected database.
func (s *Server) simulate(ctx context.Context, key string, ttl int64, writes []lostwrites.Write) (value, error) {
	dump, err := s.sendChecked(ctx, []string{"DUMP", key})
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
	return readValue(scratch, func(commands ...[]string) ([]any, error) {
		all := slices.Concat(before, commands, [][]string{{"DEL", scratch}})
		replies, err := s.transact(ctx, all)
		if err != nil {
			return nil, err
		}
		return replies[len(before):], s.firstRefusal(all, replies)
	})
}
