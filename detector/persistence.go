package detector

import "time"

// persistence holds the fields of INFO that show which data survives a restart.
type persistence struct {
	// aof is true if the AOF is enabled, and aofFailed if its last rewrite or write failed.
	aof, aofFailed bool
	// writeFailed is true if the last RDB save or the last write to the AOF failed.
	writeFailed bool
	// aofSize is the current size of the AOF, and aofBaseSize is its size at startup or after the
	// last rewrite. changes counts the changes since the last RDB save. Each is -1 if it is
	// unknown.
	aofSize, aofBaseSize, changes int64
	// loadedKeys counts the keys that were loaded from the last RDB file; -1 if unknown. expiredKeys
	// counts the keys in that file that were skipped because they had expired.
	loadedKeys, expiredKeys int64
	// expiredFields counts the hash fields that Valkey has deleted because they had expired.
	expiredFields int64
	// backgroundSave is true if the process has run a background save, or served a diskless resync.
	backgroundSave bool
	// saves counts the RDB saves, including SAVE. Redis reports it since 7.0.
	saves int64
	// lastSave is the Unix time of the last save, or of the start of the process.
	lastSave int64
	// clock is the server's Unix time, or that time modulo [lruClockRange]; -1 if unknown.
	clock int64
}

// setField stores an INFO field in p, and reports whether p has such a field.
func (p *persistence) setField(name, value []byte) bool {
	switch string(name) {
	case "aof_enabled":
		p.aof = string(value) == "1"
	case "aof_last_bgrewrite_status":
		p.aofFailed = p.aofFailed || string(value) != "ok"
	case "aof_last_write_status":
		if string(value) != "ok" {
			p.aofFailed, p.writeFailed = true, true
		}
	case "rdb_last_bgsave_status":
		p.writeFailed = p.writeFailed || string(value) != "ok"
	case "aof_current_size":
		p.aofSize = parseNumber(value, -1)
	case "aof_base_size":
		p.aofBaseSize = parseNumber(value, -1)
	case "rdb_changes_since_last_save":
		p.changes = parseNumber(value, -1)
	case "rdb_last_load_keys_loaded":
		p.loadedKeys = parseNumber(value, -1)
	case "rdb_last_load_keys_expired":
		p.expiredKeys = parseNumber(value, 0)
	case "expired_fields":
		p.expiredFields = parseNumber(value, 0)
	case "rdb_saves":
		p.saves = parseNumber(value, 0)
	case "rdb_last_save_time":
		p.lastSave = parseNumber(value, 0)
	case "server_time_usec":
		p.clock = time.UnixMicro(parseNumber(value, -1)).Unix()
	case "lru_clock":
		if p.clock < 0 { // Redis 6.0 reports no other time.
			p.clock = parseNumber(value, -1)
		}
	case "rdb_last_bgsave_time_sec":
		p.backgroundSave = string(value) != "-1"
	default:
		return false
	}
	return true
}

// countedExpiries returns the most changes that expiry can account for in the reading i. The true number is lower if
// a client has accessed an expired key, whose deletion is no change. Only an exact match therefore shows that there
// was no write. After a save, the counters cover different periods and the result is 0.
func (p *persistence) countedExpiries(i *Info) int64 {
	if i.Saved || i.Valkey == "" || !i.Release().CountsExpiryAsChange() {
		return 0
	}
	return i.Expired + p.expiredFields
}

// hasNoWrites reports whether the Redis process is known to have received no write since it
// started. A save resets the count of changes. Without an AOF, the result is therefore false after
// a background save, and if savedKeys is set because a process with keys has saved in any way.
//
// Commands loaded from an AOF count as changes, so with an AOF the file's growth is used instead.
// Since Redis 7.0, growth is measured from the last rewrite, and only a file that has not grown is
// conclusive.
func (p *persistence) hasNoWrites(savedKeys bool) bool {
	if p.aof {
		return p.aofSize >= 0 && p.aofSize == p.aofBaseSize
	}
	return p.changes == 0 && !p.backgroundSave && !savedKeys
}

// lruClockRange is the number of seconds after which the LRU clock of Redis wraps around.
const lruClockRange = 1 << 24

// sinceLastSave returns [Info.SinceSave].
func (p *persistence) sinceLastSave() time.Duration {
	age := (p.clock - p.lastSave) & (lruClockRange - 1)
	if p.clock < 0 || p.lastSave == 0 || age > lruClockRange/2 { // The LRU clock can lag by a second.
		return 0
	}
	return time.Duration(age) * time.Second
}

// lastSaveIsAfterStart reports whether the time of the last save is more than a second from the start of a process
// with the given uptime. That is the only trace of a foreground SAVE before Redis 7.0, and of the save in FLUSHALL.
//
// The LRU clock stops while Redis loads a file. With Redis 6.0, a reading at the very end of a long load can
// therefore report a save that never ran. That error can cause a needless quarantine or hold.
func (p *persistence) lastSaveIsAfterStart(uptime time.Duration) bool {
	if p.clock < 0 || p.lastSave == 0 {
		return false
	}
	start := p.clock - int64(uptime/time.Second)
	difference := (p.lastSave - start) & (lruClockRange - 1)
	return min(difference, lruClockRange-difference) > 1
}

// ClientChanges returns [Info.Written] without the expiries that some servers count as changes. Only the difference
// between two readings is meaningful, and only if there was no save between them.
func (i *Info) ClientChanges() int64 {
	if i.Valkey != "" && i.Release().CountsExpiryAsChange() {
		return i.Written - i.Removed
	}
	return i.Written
}

// MayHaveAOF reports whether the instance has an AOF, or whether the reading cannot show it. Redis reports its AOF as
// disabled while it is loading, even if it loads that very file.
func (i *Info) MayHaveAOF() bool { return i.AOF || i.Loading }
