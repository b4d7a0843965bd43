package fakeredis

import (
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// noReplID is the value of master_replid2 if there is no previous replication history.
const noReplID = "0000000000000000000000000000000000000000"

// Instance is one simulated Redis. All methods may be called at any time from any goroutine.
type Instance struct {
	net     *Net
	addr    raftfsm.Addr
	process *process // nil while the instance is down

	// These fields survive a restart.
	saved  raftfsm.Addr // the master in the configuration file, or zero
	keys   int64
	offset int64
	history
	// backlog is set once the instance has had a replica or has been one. If it is not set, the
	// first replica starts a new history.
	backlog bool

	// acl has the users in memory, and savedACL those that a new process loads.
	acl, savedACL ACL

	follows raftfsm.Addr // zero for a master
	link    link

	version      string
	priority     int
	unannounced  bool
	announced    raftfsm.Addr // replica-announce-ip and -port; zero means addr
	noStale      bool
	liveKeys     *int64 // set by SetLiveKeys; nil if no key has a TTL
	loading      bool
	saving       bool
	aof          bool
	busy         bool
	refuses      bool // a firewall refuses clients
	lag          int64
	cutLink      bool
	connectTime  time.Duration
	fullSyncTime time.Duration
	replTimeout  time.Duration
	rate         int64     // bytes written per second while it is a master
	accrued      time.Time // offset includes the writes up to this time
	passwords    map[string][]string
	dualChannel  bool
	modules      []string
	denied       []string
	allowed      []string // empty means all commands
	maxClients   int      // 0 means unlimited
	renamed      map[string]string
	rewriteErr   string
	crashAfter   string // set by CrashAfter, or ""
	hangsAt      string // set by HangAt, or ""
	config       map[string]string
	recordedInfo string // set by ReplayInfo, or ""
	listen       string // address of the real TCP port, or ""
}

// history identifies the replication history that an offset belongs to.
type history struct {
	replID, replID2 string
	second          int64
}

// process is the state of an instance from one start until the next crash.
type process struct {
	runID       string
	started     time.Time
	clients     map[int64]*client
	lastClient  int64
	dead        chan struct{}
	thawed      chan struct{} // nil unless frozen; closed by Resume
	frozenAt    time.Time
	pausedUntil time.Time
	pausedAll   bool
	loaded      int64 // changes loaded from the append-only file
	changes     int64 // loaded, plus the writes accepted since
	listener    net.Listener
}

func newInstance(n *Net, a raftfsm.Addr) *Instance {
	i := &Instance{
		net: n, addr: a, version: "7.0.15", priority: 100, savedACL: NewACL(),
		replID: n.newID(), replID2: noReplID, second: -1,
		connectTime: 100 * time.Millisecond, fullSyncTime: 100 * time.Millisecond, replTimeout: time.Minute,
		config: map[string]string{"maxmemory": "0", "min-replicas-to-write": "0", "min-replicas-max-lag": "10"},
	}
	i.start()
	return i
}

func (i *Instance) start() {
	now := time.Now()
	i.process = &process{
		runID: i.net.newID(), started: now, clients: map[int64]*client{}, lastClient: 2, dead: make(chan struct{}),
	}
	i.acl.Load(i.savedACL)
	i.accrued = now
	i.link = link{connectingSince: now}
}

// kill terminates the process and resets all its connections.
func (i *Instance) kill() {
	p := i.process
	if p == nil {
		return
	}
	i.process = nil
	close(p.dead)
	if p.listener != nil {
		_ = p.listener.Close()
	}
	for _, c := range p.clients {
		c.abort()
	}
}

// change runs f with the lock held, and brings all replication up to date before and after. Changes
// to the simulation go through it so that they take effect at the right time.
func (i *Instance) change(f func()) {
	i.net.mu.Lock()
	defer i.net.mu.Unlock()
	i.net.catchUpAll()
	f()
	i.net.catchUpAll()
}

// Addr returns the address of the instance.
func (i *Instance) Addr() raftfsm.Addr { return i.addr }

// Refuse simulates a firewall that resets all client connections and refuses new ones. Replication
// continues.
func (i *Instance) Refuse(on bool) {
	i.change(func() {
		if i.refuses = on; on {
			for _, c := range i.clients() {
				c.abort()
			}
		}
	})
}

// Crash resets every connection. The port refuses connections until [Instance.Restart].
func (i *Instance) Crash() { i.change(i.kill) }

// CrashAfter makes the instance crash after its next reply to the given command.
func (i *Instance) CrashAfter(command string) { i.change(func() { i.crashAfter = command }) }

// crashIfArmed crashes the instance if command is the one that was passed to CrashAfter.
func (i *Instance) crashIfArmed(command string) {
	i.net.mu.Lock()
	last := i.crashAfter != "" && strings.EqualFold(command, i.crashAfter)
	if last {
		i.crashAfter = ""
	}
	i.net.mu.Unlock()
	if last {
		i.Crash()
	}
}

// Restart starts a new process with a new run ID, and first crashes the old one if it still runs.
// The instance has the role that CONFIG REWRITE or [Instance.Replicate] last saved. It keeps its
// data and offset, as with an RDB file. With an append-only file it keeps only its data, and if
// empty is set it keeps neither. Restart does nothing on a closed [Net].
func (i *Instance) Restart(empty bool) {
	i.change(func() {
		if i.net.closed {
			return
		}
		i.kill()
		i.setFollows(i.saved)
		i.loading, i.saving, i.busy = false, false, false
		switch {
		case empty, i.aof:
			i.offset, i.backlog = 0, false
			if empty {
				i.keys = 0
			}
			i.history = history{replID: i.net.newID(), replID2: noReplID, second: -1}
		case i.saved.IsZero():
			i.newHistory()
		}
		i.start()
		if i.aof {
			i.process.loaded, i.process.changes = i.keys, i.keys
		}
		if i.listen != "" {
			i.reopen()
		}
	})
}

// ForgetConfig removes the replication settings from the configuration file, as happens when a
// container is replaced.
func (i *Instance) ForgetConfig() { i.change(func() { i.saved = raftfsm.Addr{} }) }

// newHistory starts a new replication history and keeps the previous ID as replID2 (Redis
// replication.c, shiftReplicationId).
func (i *Instance) newHistory() {
	i.history = history{replID: i.net.newID(), replID2: i.replID, second: i.offset + 1}
}

// Hang freezes the process, as SIGSTOP does. Connections stay open and new ones are accepted, but
// commands get no reply until Resume.
func (i *Instance) Hang() {
	i.change(func() {
		if p := i.process; p != nil && p.thawed == nil {
			p.thawed, p.frozenAt = make(chan struct{}), time.Now()
		}
	})
}

// HangAt makes the instance hang when it next receives the given command. That command gets no
// reply until Resume.
func (i *Instance) HangAt(command string) { i.change(func() { i.hangsAt = command }) }

// hangIfArmed freezes the instance if command is the one that was passed to HangAt.
func (i *Instance) hangIfArmed(command string) {
	i.net.mu.Lock()
	hangs := i.hangsAt != "" && strings.EqualFold(command, i.hangsAt)
	if hangs {
		i.hangsAt = ""
	}
	i.net.mu.Unlock()
	if hangs {
		i.Hang()
	}
}

// Resume unfreezes the process after Hang.
func (i *Instance) Resume() {
	i.change(func() {
		if p := i.process; p != nil && p.thawed != nil {
			close(p.thawed)
			p.thawed, i.accrued = nil, time.Now()
		}
	})
}

// Drop is [Net.Drop] for every host.
func (i *Instance) Drop() { i.net.Drop("*", i.addr) }

// Heal undoes Drop.
func (i *Instance) Heal() { i.net.Heal("*", i.addr) }

// SetLoading makes commands fail with -LOADING, as if a dataset were being read from disk.
func (i *Instance) SetLoading(on bool) { i.change(func() { i.loading = on }) }

// SetSaving makes INFO report a BGSAVE in progress, until it is set to false or the process
// restarts.
func (i *Instance) SetSaving(on bool) { i.change(func() { i.saving = on }) }

// SetAOF enables or disables the append-only file. The file is complete immediately.
func (i *Instance) SetAOF(on bool) { i.change(func() { i.aof = on }) }

// SetBusy makes commands fail with -BUSY, as if a script were running for too long. SCRIPT KILL
// clears the condition.
func (i *Instance) SetBusy(on bool) { i.change(func() { i.busy = on }) }

// SetServeStaleData sets replica-serve-stale-data. If it is false, a replica whose link is down
// rejects PING with -MASTERDOWN. Older versions also reject CLIENT and MULTI.
func (i *Instance) SetServeStaleData(on bool) { i.change(func() { i.noStale = !on }) }

// SetAuth adds a password for a user, or removes all passwords of the user if pass is empty. An
// empty user means the default user. Open connections stay authenticated.
func (i *Instance) SetAuth(user, pass string) {
	i.change(func() {
		if user == "" {
			user = "default"
		}
		if pass == "" {
			delete(i.passwords, user)
			return
		}
		if i.passwords == nil {
			i.passwords = map[string][]string{}
		}
		i.passwords[user] = append(i.passwords[user], pass)
	})
}

// Deny makes the given commands, such as "config|rewrite" or "multi", fail with -NOPERM. A call
// without arguments clears the list.
func (i *Instance) Deny(commands ...string) { i.change(func() { i.denied = slices.Clone(commands) }) }

// Allow makes all commands except the given ones and AUTH fail with -NOPERM. A call without
// arguments removes the restriction.
func (i *Instance) Allow(commands ...string) { i.change(func() { i.allowed = slices.Clone(commands) }) }

// SetMaxClients limits the number of client connections. Zero means unlimited.
func (i *Instance) SetMaxClients(n int) { i.change(func() { i.maxClients = n }) }

// Rename renames a command, or disables it if to is empty.
func (i *Instance) Rename(command, to string) {
	i.change(func() {
		if i.renamed == nil {
			i.renamed = map[string]string{}
		}
		i.renamed[strings.ToLower(command)] = strings.ToLower(to)
	})
}

// FailRewrite makes CONFIG REWRITE fail with the given error text, or succeed if text is empty.
func (i *Instance) FailRewrite(text string) { i.change(func() { i.rewriteErr = text }) }

// SetPriority sets replica-priority.
func (i *Instance) SetPriority(p int) { i.change(func() { i.priority = p }) }

// SetAnnounced sets replica-announced.
func (i *Instance) SetAnnounced(on bool) { i.change(func() { i.unannounced = !on }) }

// Announce sets replica-announce-ip and replica-announce-port, the address under which the master
// lists this replica.
func (i *Instance) Announce(a raftfsm.Addr) { i.change(func() { i.announced = a }) }

// UseDualChannel enables dual-channel replication as in Valkey 8.1: during a full resync, the
// master lists this replica by its source IP address.
func (i *Instance) UseDualChannel() { i.change(func() { i.dualChannel = true }) }

// SetModules sets the names of the modules that INFO lists.
func (i *Instance) SetModules(names ...string) { i.change(func() { i.modules = slices.Clone(names) }) }

// SetVersion sets redis_version. The version also selects the features that 6.2 and 7.0 added, such
// as CLIENT PAUSE WRITE and some fields and sections of INFO.
func (i *Instance) SetVersion(v string) { i.change(func() { i.version = v }) }

// SetLinkDelay sets the time to connect to a master, and the additional time for a full resync.
func (i *Instance) SetLinkDelay(connect, full time.Duration) {
	i.change(func() { i.connectTime, i.fullSyncTime = connect, full })
}

// SetReplTimeout sets how long a replica waits for an unresponsive master before it closes the
// link. The default is 60 s.
func (i *Instance) SetReplTimeout(d time.Duration) { i.change(func() { i.replTimeout = d }) }

// SetWriteRate makes the offset advance at the given rate while the instance is a master and is not
// paused.
func (i *Instance) SetWriteRate(bytesPerSecond int64) { i.change(func() { i.rate = bytesPerSecond }) }

// Write advances a master's offset, and adds one key plus another for every 100 bytes. It does
// nothing if the instance does not accept writes: for example on a replica, while writes are
// paused, or if too few replicas are in sync.
func (i *Instance) Write(bytes int64) {
	i.net.mu.Lock()
	defer i.net.mu.Unlock()
	i.catchUp(0)
	if i.acceptsWrites(time.Now()) {
		i.applyWrite(bytes)
	}
}

func (i *Instance) acceptsWrites(now time.Time) bool {
	p := i.process
	return p != nil && i.follows.IsZero() && !i.frozen() && !i.loading && !now.Before(p.pausedUntil) &&
		!i.hasTooFewReplicas(now)
}

// hasTooFewReplicas reports whether min-replicas-to-write makes a master reject writes.
func (i *Instance) hasTooFewReplicas(now time.Time) bool {
	least, _ := strconv.Atoi(i.config["min-replicas-to-write"])
	lag, _ := strconv.Atoi(i.config["min-replicas-max-lag"])
	if least == 0 || lag == 0 {
		return false
	}
	good := 0
	for _, r := range i.replicas() {
		if r.link.up && r.timeSinceAck(now)/time.Second <= time.Duration(lag) {
			good++
		}
	}
	return good < least
}

// applyWrite updates the offset and the counters for a write of the given size.
func (i *Instance) applyWrite(bytes int64) {
	i.offset += bytes
	i.keys += 1 + bytes/100
	i.process.changes++
}

// SetLag keeps a replica's offset the given number of bytes behind its master's.
func (i *Instance) SetLag(bytes int64) { i.change(func() { i.lag = bytes }) }

// CutLink keeps a replica's link to its master down while on is true. Other connections are not
// affected.
func (i *Instance) CutLink(on bool) { i.change(func() { i.cutLink = on }) }

// Replicate immediately makes the instance an in-sync replica of master, and saves that role in its
// configuration file.
func (i *Instance) Replicate(master raftfsm.Addr) {
	i.change(func() {
		m := i.net.instances[master]
		if m == nil {
			panic("fakeredis: no instance at " + master.String())
		}
		i.follow(master)
		i.saved = master
		i.attach(m)
	})
}

// Adopt gives a master the replication ID and offset of a server outside its [Net].
func (i *Instance) Adopt(replID string, offset int64) {
	i.change(func() { i.replID, i.offset, i.backlog = replID, offset, true })
}

// Promote has the same effect as a manual REPLICAOF NO ONE.
func (i *Instance) Promote() { i.change(i.promote) }

// State is a snapshot of an instance.
type State struct {
	// Running is false between Crash and Restart.
	Running bool
	Master  bool
	Follows raftfsm.Addr
	LinkUp  bool
	Syncing bool
	Offset  int64
	ReplID  string
	ReplID2 string
	// Second is second_repl_offset.
	Second int64
	RunID  string
	// Empty is true if the dataset contains no writes. Keys is the number of keys.
	Empty bool
	Keys  int64
	// Paused is true while CLIENT PAUSE is in effect.
	Paused bool
	// Saved is the master in the configuration file.
	Saved raftfsm.Addr
	// TakesWrites is true if a client's write would be acknowledged.
	TakesWrites bool
}

// State returns the actual current state of the instance.
func (i *Instance) State() State {
	i.net.mu.Lock()
	defer i.net.mu.Unlock()
	i.catchUp(0)
	s := State{
		Running: i.process != nil, Master: i.follows.IsZero(), Follows: i.follows, LinkUp: i.link.up,
		Syncing: i.link.syncing, Offset: i.offset, ReplID: i.replID, ReplID2: i.replID2, Second: i.second,
		Empty: i.keys == 0, Keys: i.keys,
		Saved: i.saved,
	}
	if p := i.process; p != nil {
		s.RunID, s.Paused, s.TakesWrites = p.runID, time.Now().Before(p.pausedUntil), i.acceptsWrites(time.Now())
	}
	return s
}

// Clients returns the names of the open connections, oldest first. An unnamed connection is "".
func (i *Instance) Clients() []string {
	i.net.mu.Lock()
	defer i.net.mu.Unlock()
	var names []string
	for _, c := range i.clients() {
		names = append(names, c.name)
	}
	return names
}

// DelayOutput makes CLIENT LIST show an unsent reply for the named connection, for the duration d.
func (i *Instance) DelayOutput(name string, d time.Duration) {
	i.net.mu.Lock()
	defer i.net.mu.Unlock()
	for _, c := range i.clients() {
		if c.name == name {
			c.outputUntil = time.Now().Add(d)
		}
	}
}

// Config returns the value of a setting.
func (i *Instance) Config(name string) string {
	i.net.mu.Lock()
	defer i.net.mu.Unlock()
	return i.config[name]
}

// Configure changes a setting.
func (i *Instance) Configure(name, value string) { i.change(func() { i.config[name] = value }) }
