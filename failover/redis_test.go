package failover_test

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/internal/release"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// redis simulates the parts of a Redis server that failovers depend on: its role, its data, and
// what survives a restart. A write is one key and one byte of the replication stream.
type redis struct {
	zone string
	name string
	addr raftfsm.Addr
	data
	capacity
	latency latency

	up, hangs, cut bool // cut means that it is partitioned from everything
	absent         bool // it is started only later
	starts         int
	runID          string
	started        time.Time
	loaded         time.Time // when it has loaded its data
	written        int64     // since the start
	expired        int64     // keys, since the start
	empty          bool      // it has loaded nothing
	loadedKeys     int64     // the keys of the RDB file that it loaded last
	began          int64     // its key count when it was last started or promoted
	beganSize      int64     // its size at that time
	backlog        bool      // without one, an RDB file has no replication id
	commands       int       // numbers its writes
	// offsetNeedsBacklog is set if writes advance the offset only while there is a backlog.
	offsetNeedsBacklog bool
	// writeSizes has the size in bytes of each write that it has accepted.
	writeSizes map[string]int64
	// startedWithRole is set if it has restarted as anything but a replica of [unusedAddr].
	startedWithRole bool

	role        raftfsm.Role
	of          raftfsm.Addr // the master of a replica
	masterName  string       // the name under which it knows that master; "" for its address
	turns       int          // how often a restart or a change of role or master has disconnected its replicas
	link        bool         // to its master
	turn        int          // the master's turns when the link was made
	lost        time.Time    // when the link broke; zero if it was never up
	lastIO      time.Time    // when the last byte came from the master
	linkRefused bool         // the master does not accept it
	stalled     bool         // what the master sends is dropped
	// halfOpenUntil is when it notices that its link leads to a host that has been reset.
	halfOpenUntil time.Time
	// severed is set while the network link to its master is broken.
	severed bool
	// beyondBacklog is set if the backlog of its master no longer has the writes that it is missing.
	beyondBacklog bool

	resyncTime  time.Duration // how long a full resync takes; negative for forever
	resyncUntil time.Time     // zero if no full resync is in progress

	version   string
	modules   []string
	priority  int
	limits    raftfsm.WriteLimits
	histories int
	aof       bool
	saves     bool  // it writes its RDB file on a clean shutdown
	leftover  bool  // it keeps the RDB file of its last full resync
	rdb       *data // the RDB file
	config    conf  // the configuration file
	fixed     bool  // the configuration file cannot be rewritten
	lists     []raftfsm.Addr
	moves     string // master_failover_state

	// noPosition is set for a replica that has started without a replication ID, and has not synced since.
	noPosition bool
	// unread is set until the leader has read the present process.
	unread bool
	// servedAt is when a node last reached it as the committed master. upToDateAt is when it last was that master,
	// or replicated from it. Both survive a restart.
	servedAt, upToDateAt time.Time
	// settingsReadAt is when the nodes first read the settings of the process.
	settingsReadAt time.Time
	// overwritten is the data that a full resync has just replaced, until the cluster has checked it.
	overwritten *data

	// aofBase is the size of its AOF after the last rewrite, and compacted is by how much rewrites have shrunk the file.
	aofBase, compacted int64
	// messageSize is the size of the messages that clients publish with each write.
	messageSize int64
	// formerRunID, hadID and hadOffset describe its previous process.
	formerRunID, hadID string
	hadOffset          int64
	// startsUnassigned is set if it is restarted as a replica of [unusedAddr], as in the Helm chart.
	startsUnassigned bool

	// errorReplies counts the replicated writes that the process has rejected. rejectsNext makes it reject one.
	errorReplies int64
	rejectsNext  bool
	// backlogStart is the offset at which its backlog began.
	backlogStart int64
	// exiting is called before a new process replaces the current one. It may be nil.
	exiting func(*redis)

	// controls has the names of the leaders' connections by client ID, and clients counts all connections.
	controls map[int64]string
	clients  int64
	// roleTerm is the term of the last leader that has changed its role.
	roleTerm uint64
	// pausedUntil is the end of CLIENT PAUSE WRITE.
	pausedUntil time.Time

	saving, rewriting bool
	// cannotSave is set while the process rejects writes with MISCONF.
	cannotSave bool
	// askedToTakeOver is set while the request of a FAILOVER command waits in its socket.
	askedToTakeOver bool
	// How it rejects the nodes.
	rejects, oldLogin, unfit bool
	denied                   []string
	deniesScan, deniesPSYNC  bool
}

type conf struct {
	role raftfsm.Role
	of   raftfsm.Addr
}

// unusedAddr is an address at which no server listens.
var unusedAddr = raftfsm.Addr{Host: "127.0.0.1", Port: 1}

// replTimeout is how long a master and its replica keep a link that carries nothing (repl-timeout).
const replTimeout = time.Minute

func (r *redis) responds() bool { return r.up && !r.hangs && !r.cut }

func (r *redis) loads(now time.Time) bool { return now.Before(r.loaded) }

func (r *redis) isHalfOpen(now time.Time) bool { return r.link && now.Before(r.halfOpenUntil) }

func (r *redis) isPaused(now time.Time) bool { return now.Before(r.pausedUntil) }

func (r *redis) pingReply() detector.ReplyClass {
	if r.cannotSave && (r.role == raftfsm.RoleMaster || detector.IsRedis7OrLater(r.version)) {
		return detector.ReplyMisconf
	}
	return detector.ReplyPong
}

func (r *redis) newClientID() int64 {
	r.clients++
	return r.clients
}

// begin starts a new replication history at the current offset.
func (r *redis) begin(former string, end int64) {
	r.histories++
	r.id, r.former, r.formerEnd = fmt.Sprintf("%s%d", r.name, r.histories), former, end
}

// start starts the process with the contents of its files.
func (r *redis) start(now time.Time) {
	if r.exiting != nil {
		r.exiting(r)
	}
	r.starts++
	r.cannotSave, r.askedToTakeOver, r.moves = false, false, noFailover
	r.controls, r.pausedUntil = map[int64]string{}, time.Time{}
	r.formerRunID, r.hadID, r.hadOffset = r.runID, r.id, r.offset
	r.runID = fmt.Sprintf("%s-%d", r.name, r.starts)
	r.turns++
	r.up, r.hangs, r.started, r.written, r.empty = true, false, now, 0, !r.aof && r.rdb == nil
	r.role, r.of, r.link, r.lost, r.lastIO, r.resyncUntil = r.config.role, r.config.of, false, time.Time{},
		time.Time{}, time.Time{}
	r.startedWithRole = r.starts > 1 && r.of != unusedAddr
	had := r.data
	r.volatile, r.unread, r.expired, r.errorReplies = nil, true, 0, 0
	switch {
	case r.aof: // it has all data, and no history
		if !(release.Release{Redis: r.version}).IsAtLeast(8, 0) { // Redis 8 continues at the offset of its AOF.
			r.offset = 0
		}
		r.unplacedAt = now
		r.begin("", -1)
	case r.rdb == nil:
		r.forget()
		r.begin("", -1)
	default:
		if r.data, r.volatile = *r.rdb, nil; !r.saves {
			r.volatile = &had
		}
		var expired int64
		if r.role == raftfsm.RoleMaster {
			expired = r.expire(now)
		}
		switch {
		case r.role != raftfsm.RoleMaster && r.id != "":
			r.former, r.formerEnd = "", -1 // The file has only one replication ID.
		case detector.IsRedis7OrLater(r.version) && r.id != "":
			r.begin(r.id, r.offset+1)
			r.offset += expired // It adds a DEL for each expired key to its backlog.
		default: // it does not report which history its data belongs to
			r.begin("", -1)
			r.offset, r.unplacedAt = 0, now
		}
	}
	if len(r.writes) == 0 {
		r.emptyAt = now
	}
	r.noPosition = r.role == raftfsm.RoleReplica && (r.aof || r.rdb == nil || r.rdb.id == "")
	r.backlogStart, r.loadedKeys = r.offset, r.keys
	r.began, r.beganSize, r.backlog = r.keys, r.size(), r.role == raftfsm.RoleMaster && r.former != ""
}

// rewriteAOF replaces the AOF with one that has each key once.
func (r *redis) rewriteAOF() {
	r.aofBase = r.keys
	r.compacted = 1 + r.bytes - r.aofBase
}

// stop shuts the process down cleanly.
func (r *redis) stop() {
	if r.saves {
		r.save()
	}
	r.up = false
}

// renew changes the replication ID, as Redis does when it creates or frees its backlog.
func (r *redis) renew(backlog bool) {
	r.backlog = backlog
	r.begin("", -1)
}

// command applies a write of so many bytes, after which the keys are the given ones.
func (r *redis) command(bytes int64, keys func(write string) []batch) {
	r.commands++
	write := fmt.Sprint(r.name, r.commands)
	r.record(write, keys(write))
	if r.writeSizes == nil {
		r.writeSizes = map[string]int64{}
	}
	r.writeSizes[write] = bytes
	r.written, r.bytes = r.written+bytes, r.bytes+bytes
	if r.backlog || !r.offsetNeedsBacklog {
		r.offset += bytes + r.messageSize
	}
	if r.unread && (r.aof || !detector.IsRedis7OrLater(r.version)) { // INFO no longer shows what it has loaded
		r.emptyAt, r.unplacedAt, r.began = time.Time{}, r.started, max(r.began, r.keys)
	}
}

// write creates keys, which expire at the given time unless that is zero.
func (r *redis) write(n int64, expires time.Time) {
	r.command(n, func(write string) []batch {
		return append(slices.Clip(r.batches), batch{write: write, keys: n, expires: expires})
	})
}

// grow adds 20 MB to an existing key, or creates one.
func (r *redis) grow() {
	r.command(20, func(write string) []batch {
		if r.keys == 0 {
			return []batch{{write: write, keys: 1, bulk: 20 << 20}}
		}
		grown := slices.Clone(r.batches)
		grown[0].bulk += 20 << 20
		return grown
	})
}

// loadLibrary is FUNCTION LOAD.
func (r *redis) loadLibrary() {
	r.update(20)
	r.libraries++
}

// truncateAOF removes the last writes from the AOF, which takes effect at the next start. As in [data.forget],
// no write is lost if the server is empty both before and afterwards.
func (r *redis) truncateAOF(writes int64) {
	left := &r.data
	for ; writes > 0 && left.previous != nil; writes-- {
		left = left.previous
	}
	if r.keys+r.libraries+left.keys+left.libraries > 0 {
		r.data = *left
	}
}

// restore replaces the server's files with a backup, which takes effect at the next start.
func (r *redis) restore(backup data) {
	if r.rdb = &backup; r.aof {
		r.data = backup
	}
}

// update changes existing keys.
func (r *redis) update(n int64) { r.command(n, func(string) []batch { return r.batches }) }

// trim deletes all keys but one in ten.
func (r *redis) trim() {
	r.command(r.keys, func(string) []batch {
		left := slices.Clone(r.batches)
		for i := range left {
			left[i].keys = (left[i].keys + 9) / 10
		}
		return left
	})
}

// flush deletes all keys.
func (r *redis) flush() {
	r.command(1, func(string) []batch { return nil })
	r.flushed = true
}

// expireKeys deletes the expired keys of a master. A replica waits for its master to do that.
func (r *redis) expireKeys(now time.Time) {
	if r.up && !r.hangs && !r.loads(now) && r.role == raftfsm.RoleMaster {
		n := r.expire(now)
		r.offset, r.expired = r.offset+n, r.expired+n // detector.ParseInfo does not report expiry as a write.
	}
}

// refuses reports whether a master rejects writes because too few replicas are in sync.
func (r *redis) refuses(all []*redis, now time.Time) bool {
	good := uint32(0)
	for _, o := range all {
		if o.role == raftfsm.RoleReplica && o.of == r.addr && o.link &&
			now.Sub(o.lastIO) <= time.Duration(r.limits.MaxLag)*time.Second {
			good++
		}
	}
	return r.limits.MaxLag > 0 && good < r.limits.ToWrite
}

// savableBytes is how much of the replication stream PSYNC can return to a leader.
const savableBytes = 1 << 20

// writesInBacklog returns the writes that PSYNC would send from a position on.
func (r *redis) writesInBacklog(p redisconn.StreamPosition) (writes []string, err error) {
	if p.ReplID == r.id && p.Offset > r.offset {
		return nil, nil
	}
	if r.deniesPSYNC && p.Offset <= r.offset {
		return nil, redisconn.ReplyError{Text: "NOPERM this user has no permissions to run the 'psync' command"}
	}
	dropped := max(r.backlogStart, r.offset-savableBytes)
	if p.ReplID != r.id || p.Offset <= r.offset && (!r.backlog || p.Offset <= dropped) {
		return nil, errors.New("the backlog does not have the position")
	}
	for d := &r.data; d.previous != nil && d.previous.offset >= p.Offset-1; d = d.previous {
		if d.previous.id != r.id && d.previous.id != r.former {
			break
		}
		writes = append(writes, d.writes[len(d.writes)-1])
	}
	return writes, nil
}

// save writes the RDB file.
func (r *redis) save() {
	c := r.data
	if r.role == raftfsm.RoleMaster && !r.backlog {
		c.id = ""
	}
	r.rdb = &c
}

// promote is REPLICAOF NO ONE.
func (r *redis) promote() {
	if r.role != raftfsm.RoleMaster {
		r.turns++
		r.moves, r.noPosition = noFailover, false
		r.role, r.of, r.link, r.resyncUntil = raftfsm.RoleMaster, raftfsm.Addr{}, false, time.Time{}
		r.begin(r.id, r.offset+1)
		r.began, r.beganSize = r.keys, r.size()
	}
}

// follow is REPLICAOF.
func (r *redis) follow(a raftfsm.Addr) {
	if r.role == raftfsm.RoleReplica && r.of == a && r.masterName == "" {
		return
	}
	r.turns++
	r.moves = noFailover
	r.role, r.of, r.masterName, r.link, r.lost, r.resyncUntil = raftfsm.RoleReplica, a, "", false,
		time.Time{}, time.Time{}
}

// rewrite is CONFIG REWRITE.
func (r *redis) rewrite() {
	if !r.fixed {
		r.config = conf{r.role, r.of}
	}
}

// noticeDisconnect lets a replica notice that its master has closed the connection.
func (r *redis) noticeDisconnect(m *redis, now time.Time) {
	if m != nil && m.turns != r.turn && !r.isHalfOpen(now) {
		r.unlink(now)
		r.turn, r.resyncUntil = m.turns, time.Time{}
	}
}

// replicate brings a replica up to date with its master m, which is nil if no server has that
// address.
func (r *redis) replicate(m *redis, now time.Time) {
	if !r.up || r.hangs || r.loads(now) || r.role != raftfsm.RoleReplica || r.isHalfOpen(now) {
		return
	}
	serves := m != nil && m.responds() && !m.loads(now) && !r.cut && !r.severed && !r.linkRefused && !r.stalled &&
		(m.role == raftfsm.RoleMaster || m.link)
	switch {
	case serves && r.link && r.id == m.id:
		r.execute(m)
		r.take(m, now)
	case serves && !r.resyncUntil.IsZero():
		if r.resyncTime >= 0 && !now.Before(r.resyncUntil) {
			had := r.data
			r.overwritten = &had
			r.resyncUntil, r.link, r.empty, r.loadedKeys = time.Time{}, true, m.keys == 0, m.keys
			r.id, r.former, r.formerEnd = m.id, "", -1
			r.skipped, r.backlogStart = m.skipped, m.offset
			r.take(m, now)
			if r.leftover {
				r.save()
			}
			if r.leftover && m.addr == listenerAddr { // A restored file has the position of the server that wrote it.
				r.rdb.id, r.rdb.offset = "source-of-"+m.id, m.keys
			}
		}
	case serves && m.backlog && r.offset > 0 && !(r.beyondBacklog && r.offset < m.offset) &&
		(r.id == m.id && r.offset <= m.offset || r.id == m.former && r.offset < m.formerEnd):
		// a partial resync
		if r.id != m.id {
			r.id, r.former, r.formerEnd = m.id, r.id, r.offset+1
		}
		r.link = true
		r.execute(m)
		r.take(m, now)
	case serves:
		r.unlink(now)
		if !m.backlog {
			m.renew(true)
		}
		r.resyncUntil = now.Add(r.resyncTime)
		if r.resyncTime == 0 {
			r.replicate(m, now)
		}
	case r.link && m != nil && m.up && !r.linkRefused && now.Sub(r.lastIO) < replTimeout:
		// the connection is still open
	default:
		r.unlink(now)
		r.resyncUntil = time.Time{}
	}
}

func (r *redis) unlink(now time.Time) {
	if r.link {
		r.link, r.lost = false, now
	}
}

func (r *redis) take(m *redis, now time.Time) {
	r.written += m.offset - r.offset
	r.needs, r.noPosition, r.bytes, r.compacted, r.aofBase = m.needs, false, m.bytes, 0, 0
	r.keys, r.flushed, r.offset, r.lastIO = m.keys, m.flushed, m.offset, now
	r.writes, r.batches, r.backlog, r.beyondBacklog = m.writes, m.batches, true, false
	r.libraries, r.previous, r.unplacedAt, r.emptyAt, r.volatile = m.libraries, m.previous, m.unplacedAt, m.emptyAt, nil
}

// info returns the server's INFO.
func (r *redis) info(all []*redis, now time.Time) *detector.Info {
	i := &detector.Info{
		Version: r.version, RunID: r.runID, Role: r.role, Uptime: now.Sub(r.started).Truncate(time.Second),
		AOF: r.aof, AOFComplete: r.aof && !r.rewriting, AOFEmpty: r.aof && r.keys+r.libraries == 0,
		Untouched: r.written == 0, Size: r.size(), Libraries: r.libraries,
		LoadedNothing: r.empty && detector.IsRedis7OrLater(r.version), Written: r.written, Keys: r.keys,
		ReplID: r.id, ReplID2: r.former, SecondOffset: r.formerEnd, Offset: r.offset, Priority: r.priority,
		MasterLinkDown: -1, MasterLastIO: -1,
		FailoverState: r.moves, Loading: r.loads(now), Saving: r.saving, Rewriting: r.rewriting,
		LimitsWrites: r.limits.ToWrite > 0 && r.limits.MaxLag > 0, SaveFailed: r.cannotSave,
	}
	i.HasRDB = r.rdb != nil && !r.empty && detector.IsRedis7OrLater(r.version)
	if i.HasRDB {
		i.LoadedKeys = r.loadedKeys
	}
	i.Expiring, i.Expired, i.Removed, i.ErrorReplies = r.expiring(), r.expired, r.expired, r.errorReplies
	if r.backlog {
		i.BacklogFrom, i.BacklogSize, i.BacklogLimit = r.backlogStart+1, max(0, r.offset-r.backlogStart), backlogLimit
	}
	if i.AOFComplete {
		i.AOFSize = 1 + r.bytes - r.compacted
		if detector.IsRedis7OrLater(r.version) {
			i.AOFBaseSize = r.aofBase
		}
	}
	if r.noPosition {
		i.Offset = 1
	}
	if i.Loading { // it reports its history once the file is loaded
		i.Keys, i.Expiring, i.ReplID, i.ReplID2, i.SecondOffset, i.Offset = r.keys/2, 0, "loading-"+r.runID, "", -1, 0
		// Redis turns the AOF off until the data is loaded.
		i.AOF, i.AOFComplete, i.AOFEmpty, i.AOFSize, i.AOFBaseSize = false, false, false, 0, 0
		if i.Uptime == 0 { // It can respond before it has loaded the first key.
			i.Keys, i.Written, i.Untouched = 0, 0, true
		}
	}
	for _, other := range all {
		if i.LimitsWrites && other.role == raftfsm.RoleReplica && other.of == r.addr && other.link {
			i.GoodReplicas++
		}
	}
	if r.role == raftfsm.RoleReplica {
		if i.MasterHost = r.masterName; r.masterName == "" {
			i.MasterHost = r.of.Host
		}
		i.MasterPort, i.MasterLinkUp, i.SyncInProgress = int(r.of.Port), r.link, !r.resyncUntil.IsZero()
		switch {
		case r.link:
			i.MasterLinkDown, i.MasterLastIO = 0, now.Sub(r.lastIO).Truncate(time.Second)
		case !r.lost.IsZero():
			i.MasterLinkDown = now.Sub(r.lost).Truncate(time.Second)
		}
	}
	for _, o := range all {
		if o.up && o.role == raftfsm.RoleReplica && o.of == r.addr && (o.link || !o.resyncUntil.IsZero()) &&
			!o.isHalfOpen(now) {
			line := detector.ReplicaLine{
				Addr: o.addr, State: "online", Offset: o.offset, Lag: now.Sub(o.lastIO).Truncate(time.Second),
			}
			if !o.link {
				line = detector.ReplicaLine{Addr: o.addr, State: "send_bulk"}
			}
			i.Replicas = append(i.Replicas, line)
		}
	}
	for _, a := range r.lists {
		i.Replicas = append(i.Replicas, detector.ReplicaLine{Addr: a, State: "online", Offset: r.offset})
	}
	return i
}

// lose deletes the server's files.
func (r *redis) lose() *redis {
	r.forget()
	r.rdb = nil
	return r
}

// configure writes the configuration file.
func (r *redis) configure(role raftfsm.Role, of raftfsm.Addr) *redis {
	r.config = conf{role, of}
	return r
}
