package fakeredis

import (
	"slices"
	"strconv"
)

// SetLiveKeys gives every key a TTL, and lets all but n keys expire. As on a replica, INFO still counts the
// expired keys.
func (i *Instance) SetLiveKeys(n int64) { i.change(func() { i.liveKeys = &n }) }

// expiringKeys returns the number of keys with a TTL.
func (i *Instance) expiringKeys() int64 {
	if i.liveKeys == nil {
		return 0
	}
	return i.keys
}

// scan runs SCAN CURSOR COUNT N. The cursor is the index of a key, and the live keys come first.
func (c *client) scan(args []string) string {
	i := c.instance
	from, cursorErr := strconv.ParseInt(args[1], 10, 64)
	count, countErr := strconv.ParseInt(args[3], 10, 64)
	if cursorErr != nil || countErr != nil {
		return errorReply("ERR syntax error")
	}
	live, next := i.keys, from+count
	if i.liveKeys != nil {
		live = min(live, *i.liveKeys)
	}
	keys := slices.Repeat([]string{bulk("key")}, int(max(0, min(live, next)-from)))
	if next >= i.keys {
		next = 0
	}
	return array(bulk(strconv.FormatInt(next, 10)), array(keys...))
}
