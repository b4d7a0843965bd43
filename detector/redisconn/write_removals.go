package redisconn

import (
	"bytes"
	"context"
)

// A master replicates an expiry or an eviction as an ordinary deletion. This file recognizes a stream that has
// nothing else, as far as the form and the number of the deletions can show that.

// removals counts the keys and the hash fields that were deleted.
type removals struct{ keys, fields int64 }

// countRemovals returns how much data the instance has expired or evicted since it started. After an error, the
// counts are 0, so that all deletions count as those of clients.
func (c *Conn) countRemovals(ctx context.Context) removals {
	n, _ := c.InfoCounters(ctx, "expired_keys", "evicted_keys", "expired_subkeys", "expired_fields")
	return removals{keys: n["expired_keys"] + n["evicted_keys"], fields: n["expired_subkeys"] + n["expired_fields"]}
}

// hasOnlyRemovals reports whether expiries and evictions explain all writes of the segment. The server sends them
// with the command name in upper case and one key per command, and counts them in INFO.
func (p segment) hasOnlyRemovals() bool {
	var seen removals
	for s := p.stream(unknownDB); s.next() == nil; {
		switch {
		case !s.isWriteFrom(p.from):
		case !s.hasUpperCaseName():
			return false
		case (s.name == "DEL" || s.name == "UNLINK") && len(s.args) == 1:
			seen.keys++
		case s.name == "HDEL" && len(s.args) > 1:
			seen.fields += int64(len(s.args) - 1)
		default:
			return false
		}
	}
	return seen.keys <= p.removed.keys && seen.fields <= p.removed.fields
}

// hasUpperCaseName reports whether the name of the current command was sent in upper case.
func (s *stream) hasUpperCaseName() bool {
	_, rest, _ := parseHeader(s.raw, '*') // next has validated the command.
	_, rest, _ = parseHeader(rest, '$')
	return bytes.HasPrefix(rest, []byte(s.name))
}
