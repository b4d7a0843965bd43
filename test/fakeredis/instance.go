package fakeredis

import (
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// noReplID stands where there is no second history.
const noReplID = "0000000000000000000000000000000000000000"

// Instance is one simulated Redis. All methods may be called at any time from any goroutine.
type Instance struct {
	net     *Net
	addr    raftfsm.Addr
	process *process // nil while it is down

	// What a restart keeps.
	saved  raftfsm.Addr // the master that the configuration file names; zero = none
	keys   int64
	offset int64
	history
	backlog bool // it has had a replica or been one; without, the first replica begins a history

	follows raftfsm.Addr // zero = it is a master
	link    link

	version      string
	priority     int
	unannounced  bool
	announced    raftfsm.Addr // replica-announce-ip and -port; zero = its own address
	noStale      bool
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
	rate         int64     // bytes a second, while a master
	accrued      time.Time // up to when rate is in offset
	passwords    map[string][]string
	dualChannel  bool
	modules      []string
	denied       []string
	allowed      []string // none: all
	maxClients   int      // 0 = without bound
	renamed      map[string]string
	rewriteErr   string
	crashAfter   string // the command after whose answer it crashes; "" = none
	hangsAt      string // the command at which it freezes; "" = none
	config       map[string]string
	listen       string // address of the real port, "" = none
}

// history is what a replication offset belongs to.
type history struct {
	replID, replID2 string
	second          int64
}

// process is one life of an instance.
type process struct {
	runID       string
	started     time.Time
	clients     map[int64]*client
	lastClient  int64
	dead        chan struct{}
	thawed      chan struct{} // nil unless frozen; closed when it goes on
	frozenAt    time.Time
	pausedUntil time.Time
	pausedAll   bool
	loaded      int64 // changes that came out of its append-only file
	changes     int64 // those and the ones since, as a master
	listener    net.Listener
}

func newInstance(n *Net, a raftfsm.Addr) *Instance {
	i := &Instance{
		net: n, addr: a, version: "7.0.15", priority: 100,
		history:     history{replID: n.newID(), replID2: noReplID, second: -1},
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
	i.accrued = now
	i.link = link{connectingSince: now}
}

// kill ends the process: every connection is reset.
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

// change is how every knob is turned: all replication is brought up to date before, and again after.
func (i *Instance) change(f func()) {
	i.net.mu.Lock()
	defer i.net.mu.Unlock()
	i.net.catchUpAll()
	f()
	i.net.catchUpAll()
}

// Addr is where it is.
func (i *Instance) Addr() raftfsm.Addr { return i.addr }

// Refuse has a firewall reset all clients and refuse new ones, while replication goes on.
func (i *Instance) Refuse(on bool) {
	i.change(func() {
		if i.refuses = on; on {
			for _, c := range i.clients() {
				c.abort()
			}
		}
	})
}

// Crash resets every connection; the port refuses until [Instance.Restart].
func (i *Instance) Crash() { i.change(i.kill) }

// CrashAfter crashes it once the next such command is answered.
func (i *Instance) CrashAfter(command string) { i.change(func() { i.crashAfter = command }) }

// crashIfArmed crashes it after its last command.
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

// Restart starts the process again after a Crash (crashing it first where needed): with a new run id, in the role that
// was last saved by CONFIG REWRITE or [Instance.Replicate], with its data and offset as an RDB file holds them, with its data alone where
// it has an append-only file, or with empty data. On a closed [Net] it does nothing.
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

// ForgetConfig takes away what its configuration file says of replication, as a new container does.
func (i *Instance) ForgetConfig() { i.change(func() { i.saved = raftfsm.Addr{} }) }

// newHistory begins one of its own and keeps the former as the second (Redis replication.c, shiftReplicationId).
func (i *Instance) newHistory() {
	i.history = history{replID: i.net.newID(), replID2: i.replID, second: i.offset + 1}
}

// Hang freezes the process as SIGSTOP does: connections stand and are accepted, nothing is answered. Resume answers what
// has come in meanwhile.
func (i *Instance) Hang() {
	i.change(func() {
		if p := i.process; p != nil && p.thawed == nil {
			p.thawed, p.frozenAt = make(chan struct{}), time.Now()
		}
	})
}

// HangAt freezes it as Hang does when the next such command arrives, which gets no answer before Resume.
func (i *Instance) HangAt(command string) { i.change(func() { i.hangsAt = command }) }

// hangIfArmed freezes it at the command of HangAt.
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

// Resume ends a Hang.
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

// Heal ends Drop.
func (i *Instance) Heal() { i.net.Heal("*", i.addr) }

// SetLoading makes commands be answered -LOADING, as while a dataset is read from disk.
func (i *Instance) SetLoading(on bool) { i.change(func() { i.loading = on }) }

// SetSaving makes INFO shows a BGSAVE, which goes on until it is set to false or the process ends.
func (i *Instance) SetSaving(on bool) { i.change(func() { i.saving = on }) }

// SetAOF turns its append-only file on, complete at once, or off.
func (i *Instance) SetAOF(on bool) { i.change(func() { i.aof = on }) }

// SetBusy makes commands be answered -BUSY, as while a script runs for too long. SCRIPT KILL ends it.
func (i *Instance) SetBusy(on bool) { i.change(func() { i.busy = on }) }

// SetServeStaleData (false) makes a replica without its link answer PING with -MASTERDOWN, and CLIENT and MULTI too where its version does.
func (i *Instance) SetServeStaleData(on bool) { i.change(func() { i.noStale = !on }) }

// SetAuth asks for a password; user "" is the default user. Passwords of a user add up, until SetAuth with pass ""
// clears them. Connections that are open stay logged in.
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

// Deny answers the commands ("config|rewrite", "multi") with -NOPERM; no arguments allow all again.
func (i *Instance) Deny(commands ...string) { i.change(func() { i.denied = slices.Clone(commands) }) }

// Allow answers all commands but these and AUTH with -NOPERM; no arguments allow all again.
func (i *Instance) Allow(commands ...string) { i.change(func() { i.allowed = slices.Clone(commands) }) }

// SetMaxClients refuses new connections while there are so many; 0 = never.
func (i *Instance) SetMaxClients(n int) { i.change(func() { i.maxClients = n }) }

// Rename renames a command; to "" removes it.
func (i *Instance) Rename(command, to string) {
	i.change(func() {
		if i.renamed == nil {
			i.renamed = map[string]string{}
		}
		i.renamed[strings.ToLower(command)] = strings.ToLower(to)
	})
}

// FailRewrite makes CONFIG REWRITE answer with the error text; "" = succeed.
func (i *Instance) FailRewrite(text string) { i.change(func() { i.rewriteErr = text }) }

// SetPriority sets replica-priority.
func (i *Instance) SetPriority(p int) { i.change(func() { i.priority = p }) }

// SetAnnounced sets replica-announced.
func (i *Instance) SetAnnounced(on bool) { i.change(func() { i.unannounced = !on }) }

// Announce sets replica-announce-ip and replica-announce-port: under what address its master lists it.
func (i *Instance) Announce(a raftfsm.Addr) { i.change(func() { i.announced = a }) }

// UseDualChannel enables dual-channel replication as in Valkey 8.1: during a full resync, the master lists this replica by its source IP address.
func (i *Instance) UseDualChannel() { i.change(func() { i.dualChannel = true }) }

// SetModules sets the names of the modules that INFO lists.
func (i *Instance) SetModules(names ...string) { i.change(func() { i.modules = slices.Clone(names) }) }

// SetVersion sets redis_version, and with it what came with 6.2 and 7.0: CLIENT PAUSE for writes alone, fields and sections of INFO.
func (i *Instance) SetVersion(v string) { i.change(func() { i.version = v }) }

// SetLinkDelay sets how long connecting to a master takes, and how long a full copy takes on top.
func (i *Instance) SetLinkDelay(connect, full time.Duration) {
	i.change(func() { i.connectTime, i.fullSyncTime = connect, full })
}

// SetReplTimeout sets after which silence of its master a replica takes its link down; 60 s at first.
func (i *Instance) SetReplTimeout(d time.Duration) { i.change(func() { i.replTimeout = d }) }

// SetWriteRate makes a master's offset advance by so many bytes each second, while it is master and not paused.
func (i *Instance) SetWriteRate(bytesPerSecond int64) { i.change(func() { i.rate = bytesPerSecond }) }

// Write advances a master's offset, and adds a key and one more for each 100 bytes. On a replica, while writes are paused, or where too few replicas are in
// sync, it does nothing.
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
	return p != nil && i.follows.IsZero() && !i.frozen() && !i.loading && !now.Before(p.pausedUntil) && !i.hasTooFewReplicas(now)
}

// hasTooFewReplicas reports whether a master refuses writes for want of replicas: Redis's min-replicas-to-write.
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

// applyWrite is what a write changes.
func (i *Instance) applyWrite(bytes int64) {
	i.offset += bytes
	i.keys += 1 + bytes/100
	i.process.changes++
}

// SetLag keeps a replica's offset so many bytes behind its master's.
func (i *Instance) SetLag(bytes int64) { i.change(func() { i.lag = bytes }) }

// CutLink holds a replica's link to its master down (on), with nothing else lost.
func (i *Instance) CutLink(on bool) { i.change(func() { i.cutLink = on }) }

// Replicate attaches the instance to a master at once, synced, and saves it as its configuration.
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

// Adopt gives a master the history of a server outside of its [Net], at an offset.
func (i *Instance) Adopt(replID string, offset int64) {
	i.change(func() { i.replID, i.offset, i.backlog = replID, offset, true })
}

// Promote is REPLICAOF NO ONE by hand.
func (i *Instance) Promote() { i.change(i.promote) }

// State is what an instance is at one moment.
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
	// Empty: no write has ever reached its data. Keys counts what has.
	Empty bool
	Keys  int64
	// Paused: CLIENT PAUSE holds.
	Paused bool
	// Saved is the master that its configuration file names.
	Saved raftfsm.Addr
	// TakesWrites: a client's write would be acknowledged.
	TakesWrites bool
}

// State is the present truth of the instance.
func (i *Instance) State() State {
	i.net.mu.Lock()
	defer i.net.mu.Unlock()
	i.catchUp(0)
	s := State{
		Running: i.process != nil, Master: i.follows.IsZero(), Follows: i.follows, LinkUp: i.link.up,
		Syncing: i.link.syncing, Offset: i.offset, ReplID: i.replID, ReplID2: i.replID2, Second: i.second, Empty: i.keys == 0, Keys: i.keys,
		Saved: i.saved,
	}
	if p := i.process; p != nil {
		s.RunID, s.Paused, s.TakesWrites = p.runID, time.Now().Before(p.pausedUntil), i.acceptsWrites(time.Now())
	}
	return s
}

// Clients lists the names of the open connections, in the order they came; unnamed ones are "".
func (i *Instance) Clients() []string {
	i.net.mu.Lock()
	defer i.net.mu.Unlock()
	var names []string
	for _, c := range i.clients() {
		names = append(names, c.name)
	}
	return names
}

// Config is the value of a setting.
func (i *Instance) Config(name string) string {
	i.net.mu.Lock()
	defer i.net.mu.Unlock()
	return i.config[name]
}

// Configure gives a setting a value.
func (i *Instance) Configure(name, value string) { i.change(func() { i.config[name] = value }) }
