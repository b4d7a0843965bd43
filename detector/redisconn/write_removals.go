package redisconn

import "bytes"

// A master replicates an expiry or an eviction as an ordinary deletion. This file recognizes a stream that has
// nothing else, as far as the form and the number of the deletions can show that.

// hasOnlyRemovals reports whether expiries and evictions explain all writes of the segment. The server sends them
// with the command name in upper case and one key per command, and counts them in INFO.
func (p segment) hasOnlyRemovals() bool {
	var seen int64
	for s := p.stream(unknownDB); s.next() == nil; {
		n := s.removals()
		if n == 0 && s.isWriteFrom(p.from) {
			return false
		}
		seen += n // The count of the server also includes the removals before from.
	}
	return seen <= p.removed
}

// removals returns how many keys or hash fields the current command deletes, if it has the form of an expiry.
func (s *stream) removals() int64 {
	switch {
	case !s.hasUpperCaseName():
	case (s.name == "DEL" || s.name == "UNLINK") && len(s.args) == 1:
		return 1
	case s.name == "HDEL" && len(s.args) > 1:
		return int64(len(s.args) - 1)
	}
	return 0
}

// hasUpperCaseName reports whether the name of the current command was sent in upper case.
func (s *stream) hasUpperCaseName() bool {
	_, rest, _ := parseHeader(s.raw, '*') // next has validated the command.
	_, rest, _ = parseHeader(rest, '$')
	return bytes.HasPrefix(rest, []byte(s.name))
}
