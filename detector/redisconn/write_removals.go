package redisconn

import "bytes"

// A master replicates an expiry or an eviction as an ordinary deletion. This file recognizes a stream that has
// nothing else, as far as the form and the number of the deletions can show that.

// hasOnlyRemovals reports whether expiries and evictions explain all writes of the segment. The server sends them
// with the command name in upper case and one key per command, and counts them in INFO.
func (p segment) hasOnlyRemovals() bool {
	var seen int64
	for s := p.stream(unknownDB); s.next() == nil; {
		switch {
		case !s.isWriteFrom(p.from):
		case !s.hasUpperCaseName():
			return false
		case (s.name == "DEL" || s.name == "UNLINK") && len(s.args) == 1:
			seen++
		case s.name == "HDEL" && len(s.args) > 1:
			seen += int64(len(s.args) - 1)
		default:
			return false
		}
	}
	return seen <= p.removed
}

// hasUpperCaseName reports whether the name of the current command was sent in upper case.
func (s *stream) hasUpperCaseName() bool {
	_, rest, _ := parseHeader(s.raw, '*') // next has validated the command.
	_, rest, _ = parseHeader(rest, '$')
	return bytes.HasPrefix(rest, []byte(s.name))
}
