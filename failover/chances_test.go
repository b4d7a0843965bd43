package failover_test

import (
	"regexp"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// chance is an event that may occur in a schedule, with its relative weight and its precondition.
type chance struct {
	weight int
	event  string
	can    func(c *cluster, w eventArgs) bool
	form   *regexp.Regexp
}

func always(*cluster, eventArgs) bool { return true }

func isUp(_ *cluster, w eventArgs) bool { return w.redis(0).up }

func isDown(_ *cluster, w eventArgs) bool { r := w.redis(0); return !r.up && !r.absent }

func isMaster(c *cluster, w eventArgs) bool {
	r := w.redis(0)
	return r.responds() && !r.loads(c.now) && !r.isPaused(c.now) && !r.cannotSave && r.role == raftfsm.RoleMaster
}

func hasNoReplica(c *cluster, w eventArgs) bool {
	r := w.redis(0)
	isReplica := func(o *redis) bool {
		return o.of == r.addr && (o.link || !o.resyncUntil.IsZero()) && !r.cut
	}
	return r.up && !r.hangs && !r.loads(c.now) && r.role == raftfsm.RoleMaster && r.backlog &&
		!slices.ContainsFunc(c.servers, isReplica)
}

func isQuarantined(c *cluster, w eventArgs) bool { return c.master().Quarantined(w.redis(0).addr) }

func nodeIsUp(_ *cluster, w eventArgs) bool { return w.node(0).up }

func isAnother(_ *cluster, w eventArgs) bool { return w.text[0] != w.text[1] && w.redis(0).up }

func isFree(c *cluster, w eventArgs) bool {
	a, err := raftfsm.ParseAddr(w.text[1])
	return err == nil && c.server(a) == nil
}

func isSynchronous(c *cluster, _ eventArgs) bool { return c.master().Sync != nil }

func replicatesSynchronously(c *cluster, w eventArgs) bool {
	head := c.server(c.master().Address)
	return isSynchronous(c, w) && head.responds() && c.replicates(w.redis(0), head)
}

func hasZones(c *cluster, _ eventArgs) bool { return c.st.ZonesConfigured() }

func areDifferent(_ *cluster, w eventArgs) bool { return w.text[0] != w.text[1] }

func canBeMonitored(c *cluster, w eventArgs) bool { return c.canMonitor(w.redis(0)) }

// canMonitor reports whether the group's options are valid for a new group with that instance.
func (c *cluster) canMonitor(r *redis) bool {
	m := c.master()
	return m.Options.CrossZoneFailover != raftfsm.CrossZoneManual || m.ZoneOf(r.addr) != ""
}

func hasBackup(c *cluster, _ eventArgs) bool { return c.backup != nil }

func hasDataBackup(c *cluster, _ eventArgs) bool { return c.dataBackup != nil }

func hasAOF(_ *cluster, w eventArgs) bool { return w.redis(0).aof }

func masterExists(c *cluster, _ eventArgs) bool { return !c.server(c.master().Address).absent }

// supportsFunctions reports whether an instance is a master, and all servers can load function libraries.
func supportsFunctions(c *cluster, w eventArgs) bool {
	return isMaster(c, w) &&
		!slices.ContainsFunc(c.servers, func(r *redis) bool { return !detector.IsRedis7OrLater(r.version) })
}

// chances lists the events of the random schedules. In addition to the placeholders of [events], Z stands
// for a zone, and O for an option with a value.
var chances = withPatterns([]chance{
	{30, "T later", always, nil},
	{8, "I receives N writes", isMaster, nil},
	{4, "I receives N writes with a TTL of T", isMaster, nil},
	{2, "I receives N writes with a TTL of 1h", isMaster, nil},
	{3, "I receives N writes with mixed TTLs", isMaster, nil},
	{2, "I receives a large value", isMaster, nil},
	{2, "I receives a function library", supportsFunctions, nil},
	{3, "I receives N updates to existing keys", isMaster, nil},
	{2, "I receives N updates every second for 12s", isUp, nil},
	{1, "I denies the nodes the ACL permission for PSYNC", always, nil},
	{2, "I deletes most keys", isMaster, nil},
	{2, "I frees its replication backlog", hasNoReplica, nil},
	{6, "I crashes", isUp, nil},
	{3, "I shuts down", isUp, nil},
	{2, "all instances crash", always, nil},
	{2, "all instances and nodes lose power", always, nil},
	{10, "I starts", isDown, nil},
	{4, "I restarts", always, nil},
	{2, "I restarts and loads its data for T", always, nil},
	{3, "I restarts without its data", always, nil},
	{2, "I restarts from an AOF without its last 1 writes", hasAOF, nil},
	{2, "I restarts from an AOF without its last 3 writes", hasAOF, nil},
	{4, "an operator backs up the data of I", isUp, nil},
	{3, "I restarts from the backup of the data", hasDataBackup, nil},
	{2, "the master restarts, and I responds only 1m later", masterExists, nil},
	{2, "I restarts as a master", always, nil},
	{2, "I restarts as a replica of I", isAnother, nil},
	{2, "I restarts as a replica of an unused address", always, nil},
	{2, "I restarts at address W", isFree, nil},
	{5, "I hangs", isUp, nil},
	{5, "I stops hanging", isUp, nil},
	{4, "I is partitioned", isUp, nil},
	{4, "I is no longer partitioned", isUp, nil},
	{2, "I saves an RDB file", isUp, nil},
	{2, "I cannot connect to its master", always, nil},
	{2, "I can connect to its master again", always, nil},
	{2, "replication to I stalls", always, nil},
	{2, "replication to I resumes", always, nil},
	{3, "a large write to I overflows the replication buffers", isMaster, nil},
	{2, "full resyncs take T", always, nil},
	{1, "I receives FLUSHALL", isMaster, nil},
	{1, "I publishes a message", isMaster, nil},
	{1, "I is set to priority 0", isUp, nil},
	{3, "I gets a maxmemory of N keys", hasZones, nil},
	{3, "I restarts with a maxmemory of N keys", hasZones, nil},
	{1, "I rejects REPLICAOF NO ONE", always, nil},
	{2, "I is manually promoted", isUp, nil},
	{2, "I is manually repointed to I", isAnother, nil},
	{1, "I is manually repointed to I using hostname proxy.example.com", isAnother, nil},
	{3, "the leader will crash after promoting a replica", always, nil},
	{3, "the leader will crash after demoting the old master", always, nil},
	{3, "the leader changes after every step", always, nil},
	{2, "there is no leader for T", always, nil},
	{3, "node n crashes", nodeIsUp, nil},
	{5, "node n starts", func(_ *cluster, w eventArgs) bool { return !w.node(0).up }, nil},
	{3, "node n becomes the leader", nodeIsUp, nil},
	{2, "node n cannot reach I", nodeIsUp, nil},
	{2, "node n can reach I again", nodeIsUp, nil},
	{1, "no node can reach I", always, nil},
	{4, "the link between I and I breaks", areDifferent, nil},
	{6, "the link between the hosts of I and I breaks", areDifferent, nil},
	{1, "the link between n and n breaks", areDifferent, nil},
	{3, "the link between east and west breaks", hasZones, nil},
	{3, "all links are repaired", always, nil},
	{1, "zone Z fails", hasZones, nil},
	{10, "a client writes through proxy P", isSynchronous, nil},
	{20, "a client writes through proxy Q", isSynchronous, nil},
	{4, "I is upgraded", isSynchronous, nil},
	{3, "I restarts with a module", isSynchronous, nil},
	{5, "I will reject the next write through a proxy", isSynchronous, nil},
	{1, "I receives CONFIG RESETSTAT", isSynchronous, nil},
	{3, "an operator forces a full resync of I", replicatesSynchronously, nil},
	{8, "proxy Q is disconnected from the nodes", isSynchronous, nil},
	{8, "proxy Q reconnects to the nodes", isSynchronous, nil},
	{3, "an operator forces a failover", always, nil},
	{3, "an operator forces a failover to I", always, nil},
	{3, "an operator requests a switchover", always, nil},
	{3, "an operator requests a switchover to I", always, nil},
	{2, "an operator forces a switchover to I", always, nil},
	{2, "an operator pauses the group", always, nil},
	{2, "an operator pauses the group for T", always, nil},
	{4, "an operator resumes the group", always, nil},
	{1, "an operator resumes the group with --enforce", always, nil},
	{1, "an operator resumes the group with --adopt I", isMaster, nil},
	{2, "an operator puts I into maintenance", always, nil},
	{2, "an operator puts I into maintenance for T", always, nil},
	{4, "an operator takes I out of maintenance", always, nil},
	{2, "an operator discards the data of I", isQuarantined, nil},
	{1, "an operator forgets I", always, nil},
	{4, "an operator sets O", always, nil},
	{1, "an operator drains node n", always, nil},
	{1, "an operator undrains node n", always, nil},
	{1, "an operator drains zone Z", hasZones, nil},
	{1, "an operator undrains zone Z", hasZones, nil},
	{1, "an operator removes zone Z", hasZones, nil},
	{1, "an operator assigns the addresses of zone Z", hasZones, nil},
	{1, "a rolling restart suspends the failback for T", hasZones, nil},
	{1, "an operator resumes the failback", hasZones, nil},
	{2, "an operator takes a backup", always, nil},
	{2, "an operator recovers the cluster from the backup", hasBackup, nil},
	{2, "an operator resets the group", always, nil},
	{1, "an operator removes the group and monitors I", canBeMonitored, nil},
})

func withPatterns(all []chance) []chance {
	asWords := strings.NewReplacer("zone Z", "zone W", "sets O", "sets W to W")
	for i := range all {
		all[i].form = form(asWords.Replace(all[i].event))
	}
	return all
}

// can reports whether an event of a schedule makes sense at this moment.
func (c *cluster) can(line string) bool {
	for _, x := range slices.Concat(chances, restoreChances, blockingChances) {
		if m := x.form.FindStringSubmatch(line); m != nil {
			return x.can(c, eventArgs{c, m[1:]})
		}
	}
	return true
}
