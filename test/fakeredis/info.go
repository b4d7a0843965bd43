package fakeredis

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// info implements INFO for the sections that probes read. It returns the replication and liveness
// fields of Redis 7.0, in the same order. As in Redis, a request for several sections is an error
// before 7.0.
func (c *client) info(args []string) string {
	i := c.instance
	sections := args[1:]
	if len(sections) > 1 && i.version < "7" {
		return errorReply("ERR syntax error")
	}
	wants := func(name string) bool {
		return len(sections) == 0 || slices.ContainsFunc(sections, func(s string) bool {
			s = strings.ToLower(s)
			return s == name || s == "default" || s == "all" || s == "everything"
		})
	}
	if i.recordedInfo != "" {
		return bulk(selectSections(i.recordedInfo, wants))
	}
	i.catchUp(0)
	var b infoText
	b.Grow(infoSize)
	if wants("server") {
		i.infoServer(&b)
	}
	if wants("clients") {
		b.section("Clients")
		b.WriteString(idleClients)
	}
	if wants("persistence") {
		i.infoPersistence(&b)
	}
	if wants("stats") {
		b.section("Stats")
		b.WriteString(idleStats)
		b.field("pubsub_channels", i.subscribedChannels())
	}
	if wants("replication") {
		i.infoReplication(&b)
	}
	if wants("modules") && len(i.modules) > 0 {
		b.section("Modules")
		for _, name := range i.modules {
			b.field("module", "name="+name+",ver=1,api=1,filters=0,usedby=[],using=[],options=[]")
		}
	}
	if wants("keyspace") {
		b.section("Keyspace")
		if i.keys > 0 {
			b.field("db0", "keys="+strconv.FormatInt(i.keys, 10)+
				",expires="+strconv.FormatInt(i.expiringKeys(), 10)+",avg_ttl=0")
		}
	}
	return bulk(b.String())
}

// subscribedChannels returns the number of channels that have a subscriber.
func (i *Instance) subscribedChannels() int {
	channels := map[string]bool{}
	for _, c := range i.clients() {
		maps.Copy(channels, c.channels)
	}
	return len(channels)
}

// infoSize is the approximate size, in bytes, of all sections of a master with a few replicas.
const infoSize = 4096

type infoText struct{ strings.Builder }

func (b *infoText) section(name string) {
	if b.Len() > 0 {
		b.WriteString("\r\n")
	}
	b.WriteString("# " + name + "\r\n")
}

// field adds a line. It avoids fmt for the common types, because a farm of thousands of instances
// writes little else.
func (b *infoText) field(name string, value any) {
	b.WriteString(name)
	b.WriteByte(':')
	switch v := value.(type) {
	case string:
		b.WriteString(v)
	case int:
		b.WriteString(strconv.Itoa(v))
	case int64:
		b.WriteString(strconv.FormatInt(v, 10))
	default:
		fmt.Fprint(b, value)
	}
	b.WriteString("\r\n")
}

func flag(on bool) int {
	if on {
		return 1
	}
	return 0
}

func (i *Instance) infoServer(b *infoText) {
	p := i.process
	b.section("Server")
	b.field("redis_version", i.version)
	b.field("redis_mode", "standalone")
	b.field("process_id", 1)
	b.field("run_id", p.runID)
	b.field("tcp_port", i.addr.Port)
	b.field("server_time_usec", time.Now().UnixMicro())
	b.field("uptime_in_seconds", int64(time.Since(p.started)/time.Second))
	b.field("uptime_in_days", int64(time.Since(p.started)/(24*time.Hour)))
	b.field("hz", 10)
	b.field("config_file", "")
}

func (i *Instance) infoPersistence(b *infoText) {
	b.section("Persistence")
	b.field("loading", flag(i.loading))
	b.field("async_loading", 0)
	b.field("rdb_changes_since_last_save", i.process.changes)
	b.field("rdb_bgsave_in_progress", flag(i.saving))
	b.field("rdb_last_bgsave_time_sec", -1)
	b.field("aof_enabled", flag(i.aof && !i.loading))
	b.field("aof_rewrite_in_progress", 0)
	b.field("aof_rewrite_scheduled", 0)
	b.field("aof_last_bgrewrite_status", "ok")
	b.field("aof_last_write_status", "ok")
	if i.aof {
		// Since 7.0, the base is the file that the last rewrite produced. Older versions report the
		// size at startup.
		base := int64(0)
		if i.version < "7" {
			base = i.process.loaded
		}
		b.field("aof_current_size", 90+30*i.process.changes)
		b.field("aof_base_size", 90+30*base)
	}
}

func (i *Instance) infoReplication(b *infoText) {
	b.section("Replication")
	if i.follows.IsZero() {
		b.field("role", "master")
	} else {
		i.infoLink(b)
	}
	var lines []string
	now := time.Now()
	connected := 0
	for _, r := range i.replicas() {
		r.catchUp(0)
		state := "online"
		switch {
		case r.link.syncing:
			state = "wait_bgsave"
		case !r.link.up:
			continue
		}
		connected++
		if !r.unannounced {
			at, kind := cmp.Or(r.announced, r.addr), ""
			if r.link.syncing && r.dualChannel {
				at.Host, kind = r.addr.Host, ",type=rdb-channel"
			}
			lines = append(lines, fmt.Sprintf("slave%d:ip=%s,port=%d,state=%s,offset=%d,lag=%d%s\r\n",
				len(lines), at.Host, at.Port, state, r.reportedOffset(), r.timeSinceAck(now)/time.Second, kind))
		}
	}
	b.field("connected_slaves", connected)
	if i.config["min-replicas-to-write"] != "0" && i.config["min-replicas-max-lag"] != "0" {
		b.field("min_slaves_good_slaves", connected)
	}
	b.WriteString(strings.Join(lines, ""))
	if i.version >= "6.2" {
		b.field("master_failover_state", "no-failover")
	}
	b.field("master_replid", i.replID)
	b.field("master_replid2", i.replID2)
	b.field("master_repl_offset", i.offset)
	b.field("second_repl_offset", i.second)
	b.field("repl_backlog_active", 1)
	b.field("repl_backlog_size", 1<<20)
	b.field("repl_backlog_first_byte_offset", 1)
	b.field("repl_backlog_histlen", i.offset)
}

// infoLink writes the fields that describe a replica's link to its master.
func (i *Instance) infoLink(b *infoText) {
	l := &i.link
	status, lastIO := "down", int64(-1)
	if l.up {
		status, lastIO = "up", int64(time.Since(l.lastIO)/time.Second)
	}
	b.field("role", "slave")
	b.field("master_host", i.follows.Host)
	b.field("master_port", i.follows.Port)
	b.field("master_link_status", status)
	b.field("master_last_io_seconds_ago", lastIO)
	b.field("master_sync_in_progress", flag(l.syncing))
	b.field("slave_read_repl_offset", i.reportedOffset())
	b.field("slave_repl_offset", i.reportedOffset())
	if !l.up {
		down := int64(-1)
		if !l.downAt.IsZero() {
			down = int64(time.Since(l.downAt) / time.Second)
		}
		b.field("master_link_down_since_seconds", down)
	}
	b.field("slave_priority", i.priority)
	b.field("slave_read_only", 1)
	if i.version >= "6.2" {
		b.field("replica_announced", flag(!i.unannounced))
	}
}

// reportedOffset returns the offset that INFO shows for a replica. It is 0 from the start of a full
// resync until one completes.
func (i *Instance) reportedOffset() int64 {
	if i.link.offsetDiscarded {
		return 0
	}
	return i.offset
}

// timeSinceAck returns how long ago the replica last acknowledged the replication stream.
func (i *Instance) timeSinceAck(now time.Time) time.Duration {
	if i.frozen() {
		return now.Sub(i.process.frozenAt)
	}
	if m := i.net.instances[i.follows]; m != nil && i.link.up && !i.receivesFrom(m) {
		return now.Sub(i.link.lastIO)
	}
	return 0
}

func (c *client) role([]string) string {
	i := c.instance
	i.catchUp(0)
	if i.follows.IsZero() {
		var list []string
		for _, r := range i.replicas() {
			r.catchUp(0)
			if r.link.up {
				list = append(list,
					array(bulk(r.addr.Host), bulk(fmt.Sprint(r.addr.Port)), bulk(fmt.Sprint(r.reportedOffset()))))
			}
		}
		return array(bulk("master"), integer(i.offset), array(list...))
	}
	state, offset := "connect", int64(-1)
	switch {
	case i.link.up:
		state, offset = "connected", i.offset
	case i.link.syncing:
		state = "sync"
	case !i.link.connectingSince.IsZero():
		state = "handshake"
	}
	return array(bulk("slave"), bulk(i.follows.Host), integer(int64(i.follows.Port)), bulk(state), integer(offset))
}
