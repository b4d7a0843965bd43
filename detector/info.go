package detector

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/release"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

var errInfo = errors.New("invalid INFO reply")

// These limits cap the memory that an INFO reply can make a node retain.
const (
	maxInfoReplicas = 1024
	maxInfoValue    = 256
)

// MaxInfoText is the maximum size of [Info.Text], in bytes.
const MaxInfoText = 4096

// skippedSections are the sections of INFO whose text is not kept.
var skippedSections = []string{
	"# Persistence", "# Memory", "# Keyspace", "# Clients", "# Stats", "# Errorstats", "# Commandstats",
}

// KeepText returns the part of an INFO reply that is stored in [Info.Text]: whole lines outside the
// skipped sections, up to [MaxInfoText] bytes.
func KeepText(text []byte) string {
	size := 0
	for line := range keptLines(text) {
		size += len(line)
	}
	var b strings.Builder
	b.Grow(size)
	for line := range keptLines(text) {
		b.Write(line)
	}
	keep := b.String()
	for strings.HasSuffix(keep, "\r\n\r\n") {
		keep = strings.TrimSuffix(keep, "\r\n")
	}
	return keep
}

// keptLines yields the lines outside the skipped sections until [MaxInfoText] is reached.
func keptLines(text []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		room := MaxInfoText
		for heading, section := range sections(text) {
			if slices.Contains(skippedSections, string(heading)) {
				continue
			}
			for line := range bytes.Lines(section) {
				if room -= len(line); room < 0 || !yield(line) {
					return
				}
			}
		}
	}
}

// emptyAOFSize is the size in bytes below which an AOF is assumed to contain no keys. Since Redis
// 7.0, even an empty AOF starts with an RDB preamble.
const emptyAOFSize = 512

// histogramSize is the memory of the latency histogram that Redis 7 and Valkey keep for each command that they have
// run. They count it as data, so 50 different commands would look like a megabyte that a restart has lost.
const histogramSize = 25 << 10

// ParseInfo parses an INFO reply. It accepts the sections that [Info] lists in any order, and skips
// all others. A missing or malformed field gets its zero value, or -1 for offsets and times. The
// only error is a missing role, without which the other fields cannot be interpreted. The result
// does not refer to the memory of text, and [Info.Text] is left empty; see [KeepText].
func ParseInfo(text []byte) (*Info, error) {
	i := &Info{SecondOffset: -1, Offset: -1, MasterLinkDown: -1, MasterLastIO: -1, Keys: -1}
	var masterOffset, replicaOffset int64 = -1, -1
	kept := persistence{aofSize: -1, aofBaseSize: -1, changes: -1, loadedKeys: -1, clock: -1}
	for line := range parsedLines(text) {
		name, value, ok := bytes.Cut(bytes.TrimRight(line, "\r\n"), []byte(":"))
		if string(name) == "# Keyspace" {
			i.Keys = max(i.Keys, 0) // Empty databases have no line.
		}
		if !ok || len(name) > maxInfoValue {
			continue
		}
		switch string(name) {
		case "master_repl_offset":
			masterOffset = parseNumber(value, -1)
		case "slave_repl_offset":
			replicaOffset = parseNumber(value, -1)
		default:
			if !kept.setField(name, value) && !i.Clients.setField(name, value) {
				i.setField(name, value)
			}
		}
	}
	if i.Size > 0 && IsRedis7OrLater(i.Version) {
		i.StatisticsSize = min(int64(bytes.Count(text, []byte("\ncmdstat_")))*histogramSize, i.Size-1)
		i.Size -= i.StatisticsSize
	}
	i.AOF, i.AOFComplete = kept.aof, kept.aof && !i.Rewriting && !kept.aofFailed
	if i.AOFComplete {
		i.AOFSize = max(0, kept.aofSize)
		if IsRedis7OrLater(i.Version) {
			i.AOFBaseSize = max(0, kept.aofBaseSize)
		}
	}
	i.SaveFailed = kept.writeFailed
	i.Saved = kept.backgroundSave || kept.saves > 0 || kept.lastSaveIsAfterStart(i.Uptime)
	i.Removed += i.Expired + kept.expiredKeys + kept.expiredFields
	expiries := kept.countedExpiries(i)
	if kept.changes == expiries {
		kept.changes = 0
	}
	i.Untouched = kept.hasNoWrites(i.Saved && i.Keys > 0)
	i.LastSave, i.LoadedKeys = kept.lastSave, max(0, kept.loadedKeys)
	i.SinceSave = kept.sinceLastSave()
	fileHadKeys := kept.loadedKeys > 0 || kept.expiredKeys > 0
	i.LoadedNothing = !kept.aof && kept.loadedKeys == 0 && !fileHadKeys
	// Before 7.0, Redis counts neither saves nor loaded keys. Keys that exist without any write
	// must then have come from a file. Note that a diskless resync also sets kept.backgroundSave.
	keysFromRDB := kept.changes == 0 && i.Keys > 0 && !kept.aof
	i.HasRDB = kept.saves > 0 || fileHadKeys || !IsRedis7OrLater(i.Version) && (kept.backgroundSave || keysFromRDB)
	i.Written, i.AOFEmpty = max(0, kept.changes), kept.aof && kept.aofSize >= 0 && kept.aofSize < emptyAOFSize
	i.AOFNew = kept.aof && kept.aofBaseSize == 0 && !i.Rewriting
	if i.AOF && (IsRedis7OrLater(i.Version) || i.Expiring > 0) { // Expiring keys also make the file grow.
		i.Changes = max(0, kept.changes-expiries)
	}
	switch i.Role {
	case raftfsm.RoleMaster:
		i.Offset = masterOffset
	case raftfsm.RoleReplica:
		i.Offset = replicaOffset
		if i.MasterLinkUp {
			i.MasterLinkDown = 0
		}
	case raftfsm.RoleUnknown:
		return nil, fmt.Errorf("%w: it has no role (master or slave); is this a Redis data instance?", errInfo)
	}
	return i, nil
}

// Differs reports whether two readings differ in role, replication or persistence state. It ignores
// values that change all the time, such as offsets, ages and lag. If j is nil, it returns true.
func (i *Info) Differs(j *Info) bool {
	if j == nil {
		return true
	}
	process := i.RunID != j.RunID || i.Role != j.Role || i.FailoverState != j.FailoverState
	persisting := i.Loading != j.Loading || i.Saving != j.Saving || i.Rewriting != j.Rewriting
	data := i.ReplID != j.ReplID || i.ReplID2 != j.ReplID2 || i.ErrorReplies != j.ErrorReplies
	emptiness := (i.Size == 0) != (j.Size == 0) || (i.Keys > 0) != (j.Keys > 0)
	master := i.MasterHost != j.MasterHost || i.MasterPort != j.MasterPort
	link := i.MasterLinkUp != j.MasterLinkUp || i.SyncInProgress != j.SyncInProgress
	settings := i.Priority != j.Priority || i.Unannounced != j.Unannounced || i.Zone != j.Zone
	sameReplica := func(a, b ReplicaLine) bool { return a.Addr == b.Addr && a.State == b.State }
	return process || persisting || data || emptiness || master || link || settings ||
		!slices.EqualFunc(i.Replicas, j.Replicas, sameReplica)
}

// HasLaggingReplica reports whether [ReplicaLine.IsLagging] is true of any replica that a master lists.
func (i *Info) HasLaggingReplica() bool {
	return slices.ContainsFunc(i.Replicas, ReplicaLine.IsLagging)
}

// IsLagging reports whether the replica is online, but has not acknowledged anything for more than 2 s. A healthy
// replica acknowledges every second.
func (r ReplicaLine) IsLagging() bool { return r.State == "online" && r.Lag > 2*time.Second }

// KeepsUp reports whether the replica is online and not lagging.
func (r ReplicaLine) KeepsUp() bool { return r.State == "online" && !r.IsLagging() }

// setField stores one INFO field in i. Unknown fields are ignored.
func (i *Info) setField(name, value []byte) {
	switch string(name) {
	case "redis_version":
		i.Version = printableValue(value)
	case "valkey_version":
		i.Valkey = printableValue(value)
	case "availability_zone":
		if len(value) > 0 && raftfsm.CheckZoneName(string(value)) == nil {
			i.Zone = string(value)
		}
	case "run_id":
		i.RunID = printableValue(value)
	case "role":
		i.Role = parseRole(string(value))
	case "config_file":
		i.NoConfigFile = len(value) == 0
		i.ChartConfigFile = string(value) == "/run/redis/redis.conf"
	case "uptime_in_seconds":
		i.Uptime = max(0, parseSeconds(value, 0))
	case "used_memory_dataset":
		i.Size = parseNumber(value, 0)
	case "used_memory":
		i.UsedMemory = parseNumber(value, 0)
	case "maxmemory":
		i.MaxMemory = parseNumber(value, 0)
	case "expired_keys":
		i.Expired = parseNumber(value, 0)
	case "evicted_keys", "expired_subkeys":
		i.Removed += parseNumber(value, 0)
	case "total_commands_processed":
		i.Commands = parseNumber(value, 0)
	case "number_of_libraries":
		i.Libraries = parseNumber(value, 0)
	case "loading":
		i.Loading = string(value) == "1"
	case "loading_loaded_perc":
		percent, _, _ := bytes.Cut(value, []byte("."))
		i.LoadedPercent = uint8(min(max(parseNumber(percent, 0), 0), 100))
	case "loading_eta_seconds":
		i.LoadingLeft = max(0, parseSeconds(value, 0))
	case "async_loading":
		i.AsyncLoading = string(value) == "1"
	case "rdb_bgsave_in_progress":
		i.Saving = string(value) == "1"
	case "aof_rewrite_in_progress", "aof_rewrite_scheduled":
		i.Rewriting = i.Rewriting || string(value) == "1"
	case "master_replid":
		i.ReplID = printableValue(value)
	case "master_replid2":
		i.ReplID2 = printableValue(value)
	case "second_repl_offset":
		i.SecondOffset = parseNumber(value, -1)
	case "master_failover_state":
		i.FailoverState = printableValue(value)
	case "repl_backlog_first_byte_offset":
		i.BacklogFrom = parseNumber(value, 0)
	case "repl_backlog_size":
		i.BacklogLimit = parseNumber(value, 0)
	case "unexpected_error_replies":
		i.ErrorReplies = parseNumber(value, 0)
	case "repl_backlog_histlen":
		i.BacklogSize = parseNumber(value, 0)
	case "min_slaves_good_slaves":
		// Redis reports this field only if both min-replicas settings are nonzero.
		i.LimitsWrites, i.GoodReplicas = true, int(parseNumber(value, 0))
	default:
		i.setReplicationOrKeyspaceField(name, value)
	}
}

// neverUpThreshold is longer than any real link downtime. If the link was never up, Redis 6 reports
// the time since 1970.
const neverUpThreshold = 1e9 * time.Second

// setReplicationOrKeyspaceField stores the fields that only a replica reports, the dbN lines of the
// keyspace section, and the slaveN lines of a master.
func (i *Info) setReplicationOrKeyspaceField(name, value []byte) {
	switch string(name) {
	case "master_host":
		i.MasterHost = printableValue(value)
	case "master_port":
		i.MasterPort = int(parseNumber(value, 0))
	case "master_link_status":
		i.MasterLinkUp = string(value) == "up"
	case "master_link_down_since_seconds":
		if i.MasterLinkDown = parseSeconds(value, -1); i.MasterLinkDown >= neverUpThreshold {
			i.MasterLinkDown = -1
		}
	case "master_last_io_seconds_ago":
		i.MasterLastIO = parseSeconds(value, -1)
	case "master_sync_in_progress":
		i.SyncInProgress = string(value) == "1"
	case "slave_priority":
		i.Priority = int(parseNumber(value, 0))
	case "slave_read_only":
		i.Writable = string(value) == "0"
	case "replica_announced":
		i.Unannounced = string(value) == "0"
	default:
		if n, found := bytes.CutPrefix(name, []byte("db")); found && len(n) > 0 &&
			len(bytes.Trim(n, "0123456789")) == 0 {
			if i.Database = 0; i.Keys <= 0 {
				i.Database = int(parseNumber(n, 0))
			}
			i.Databases++
			i.addKeys(value)
			return
		}
		n, found := bytes.CutPrefix(name, []byte("slave"))
		if !found || len(n) == 0 || len(bytes.Trim(n, "0123456789")) > 0 || len(i.Replicas) >= maxInfoReplicas {
			return
		}
		line, ok := parseReplicaLine(value)
		if !ok {
			i.addPortlessClient(value)
			return
		}
		// During a dual-channel full resync, Valkey lists the replica once per connection.
		if bytes.HasSuffix(value, []byte("-channel")) {
			i.Replicas = slices.DeleteFunc(i.Replicas, func(l ReplicaLine) bool { return l.Addr == line.Addr })
		}
		i.Replicas = append(i.Replicas, line)
	}
}

// addKeys adds the counts of one database, given as keys=1,expires=0,avg_ttl=0, to the totals.
func (i *Info) addKeys(value []byte) {
	i.Keys = max(i.Keys, 0)
	for pair := range bytes.SplitSeq(value, []byte(",")) {
		switch name, v, _ := bytes.Cut(pair, []byte("=")); string(name) {
		case "keys":
			i.Keys += parseNumber(v, 0)
		case "expires":
			i.Expiring += parseNumber(v, 0)
		case "subexpiry", "keys_with_volatile_items": // The first is Redis's name, and the second is Valkey's.
			i.ExpiringHashes += parseNumber(v, 0)
		}
	}
}

// parseReplicaLine parses a value such as ip=10.0.0.2,port=6379,state=online,offset=123,lag=0. It
// returns false if the address is invalid, because such a replica could not be probed.
func parseReplicaLine(value []byte) (ReplicaLine, bool) {
	line := ReplicaLine{Offset: -1, Lag: -1}
	var host string
	var port int64
	for pair := range bytes.SplitSeq(value, []byte(",")) {
		name, v, _ := bytes.Cut(pair, []byte("="))
		switch string(name) {
		case "ip":
			host = string(v)
		case "port":
			port = parseNumber(v, 0)
		case "state":
			line.State = printableValue(v)
		case "offset":
			line.Offset = parseNumber(v, -1)
		case "lag":
			line.Lag = parseSeconds(v, -1)
		case "type":
			line.RDBChannel = string(v) == "rdb-channel"
		}
	}
	if port > math.MaxUint16 {
		return ReplicaLine{}, false
	}
	addr, err := raftfsm.NewAddr(host, int(port))
	if err != nil {
		return ReplicaLine{}, false
	}
	line.Addr = addr
	return line, true
}

// IsRedis7OrLater reports whether a redis_version is 7.0 or later. Valkey also reports a
// redis_version.
func IsRedis7OrLater(version string) bool { return release.Release{Redis: version}.IsAtLeast(7, 0) }

// parseRole converts the role field of INFO. Any other role, such as sentinel, gives
// [raftfsm.RoleUnknown].
func parseRole(value string) raftfsm.Role {
	switch value {
	case "master":
		return raftfsm.RoleMaster
	case "slave", "replica":
		return raftfsm.RoleReplica
	}
	return raftfsm.RoleUnknown
}

// printableValue returns value if it is short printable ASCII, which is safe to display, and ""
// otherwise.
func printableValue(value []byte) string {
	if len(value) > maxInfoValue {
		return ""
	}
	for _, c := range value {
		if c < ' ' || c > '~' {
			return ""
		}
	}
	return string(value)
}

// parseNumber parses an integer. It returns missing if the value is malformed or less than missing.
func parseNumber(value []byte, missing int64) int64 {
	n, err := strconv.ParseInt(string(value), 10, 64)
	if err != nil || n < missing {
		return missing
	}
	return n
}

// parseSeconds parses a number of seconds, and returns missing if the value is malformed or too
// large. Redis reports -1 for "unknown" or "never", which is returned as the marker -1 (one
// nanosecond below zero).
func parseSeconds(value []byte, missing time.Duration) time.Duration {
	n, err := strconv.ParseInt(string(value), 10, 64)
	switch {
	case err != nil || n > math.MaxInt64/int64(time.Second):
		return missing
	case n < 0:
		return -1
	}
	return time.Duration(n) * time.Second
}
