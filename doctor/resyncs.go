package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/text"
)

// ResyncCounter counts the full resyncs that a master has started since a replica was first found
// disconnected. It is zero while all replicas are connected.
type ResyncCounter struct {
	// Since is when the count began. Active is when an inspection last found a new or running
	// resync.
	Since, Active time.Time
	// First and Last are the master's sync_full counter when the count began and at the last
	// inspection. Offset and Disconnects are its replication offset and its
	// client_output_buffer_limit_disconnections when the count began.
	First, Last, Offset, Disconnects int64
}

const bufferDisconnectsField = "client_output_buffer_limit_disconnections" // since Redis 7.4

// maxResyncGap is how long a replica may be disconnected without a resync before the count starts
// over. It is needed because an inspection may happen between two resyncs.
const maxResyncGap = 30 * time.Second

// Next returns the count of the master's consecutive full resyncs after an inspection, or c
// unchanged if the master's sync_full is unknown. The count starts when a replica is disconnected.
// A link that is briefly up between two resyncs does not end the count, but a link that is up
// without a new resync does.
func (c ResyncCounter) Next(g Group, now time.Time) ResyncCounter {
	master := g.master()
	full, known := master.InfoValues["sync_full"]
	unlinked := len(g.disconnectedReplicas()) > 0
	switch {
	case !known:
		return c
	case !c.Since.IsZero() &&
		(full > c.Last || full == c.Last &&
			slices.ContainsFunc(g.Instances, func(in Instance) bool { return in.Resyncing })):
		c.Last, c.Active = full, now
		return c
	case unlinked && full == c.Last && now.Sub(c.Active) < maxResyncGap:
		return c
	case unlinked:
		return ResyncCounter{
			Since: now, First: full, Last: full, Offset: master.Offset,
			Disconnects: master.InfoValues[bufferDisconnectsField],
		}
	}
	return ResyncCounter{}
}

// disconnectedReplicas returns the addresses of the replicas whose replication link is down, except
// quarantined ones.
func (g Group) disconnectedReplicas() (at []string) {
	for _, in := range g.Instances {
		if g.linkBroken(in) {
			at = append(at, in.Addr.String())
		}
	}
	return at
}

// checkResyncLoop reports full resyncs that keep restarting and, if it can be determined, the limit
// that aborts them. One resync per replica is normal, and is not reported.
func checkResyncLoop(rep *reporter, g Group, now time.Time) {
	c, master := g.Resyncs, g.master()
	n := c.Last - c.First
	if n < int64(len(g.Instances)) || len(g.disconnectedReplicas()) == 0 {
		return
	}
	what := fmt.Sprintf("has started %d full resyncs since %s, but replication is still down on %s", n,
		c.Since.UTC().Format("2006-01-02 15:04:05 UTC"), text.JoinFirstFew(g.disconnectedReplicas(), ", "))
	_, readable := master.Settings["client-output-buffer-limit"]
	limit, peers := replicaBufferLimit(master), g.resyncPeersByTimeout()
	disconnects, counted := master.InfoValues[bufferDisconnectsField]
	// Both are averages per resync.
	written, took := (master.Offset-c.Offset)/n, now.Sub(c.Since)/time.Duration(n)
	switch {
	case !readable:
		rep.addForInstance(master.Addr, "copies_repeat", "%s; sentineld is not allowed to read the master's limits",
			what).setAdvice(
			"check the master's log to see why each full resync fails. If you grant CONFIG GET to sentineld's user, "+
				"sentinelctl status shows which limit to raise, and how. "+
				"Persist the permission "+text.HowToPersistACL(rep.allowsConfigRewrite()),
			rep.withACLRules("config get").expand(master.Addr, "{redis-cli} ACL SETUSER {value}"),
			rep.expand(master.Addr, "sentinelctl doctor {master}"))
	case limit > 0 && (disconnects > c.Disconnects || !counted && written >= limit/2):
		f := rep.addForInstance(master.Addr, "copies_repeat",
			"%s; the master disconnects replicas at its client-output-buffer-limit of %s", what, text.Bytes(limit))
		free := master.InfoValues["total_system_memory"] - master.InfoValues["used_memory_rss"]
		want := min(max(4*limit, 4*written, 256<<20), free/2) // the fork needs memory, too
		if want <= limit {
			f.Advice = "the master's host has too little memory for a higher limit. Add memory, or reduce the write load until the full resync has finished"
			return
		}
		var commands []string
		for _, in := range g.instancesToConfigure() {
			if own := replicaBufferLimit(in); own > 0 && own < want {
				value := fmt.Sprintf("replica %d 0 0", want)
				commands = append(commands, rep.configSetCommands(in.Addr, "client-output-buffer-limit", value)...)
			}
		}
		f.setAdvice(fmt.Sprintf("raise client-output-buffer-limit for replicas to %s. "+
			"The master's host has %s of memory that Redis does not use. "+
			"Less may be available because of other programs or a container limit", text.Bytes(want),
			text.Bytes(free))+rep.howToPersist(), commands...)
	case len(peers) > 0 && took >= replTimeout(peers[0])/2:
		timeout := replTimeout(peers[0])
		want := max(10*timeout, time.Minute)
		var commands []string
		for _, in := range g.instancesToConfigure() {
			if own := replTimeout(in); own > 0 && own < want {
				commands = append(commands,
					rep.configSetCommands(in.Addr, "repl-timeout", strconv.Itoa(int(want.Seconds())))...)
			}
		}
		rep.addForInstance(master.Addr, "copies_repeat", "%s; each attempt takes %v, and the repl-timeout of %s is %v",
			what, took.Round(time.Second), peers[0].Addr, timeout).
			setAdvice("raise repl-timeout. Redis then takes longer to detect a dead replication link"+
				rep.howToPersist(),
				commands...)
	default:
		rep.addForInstance(master.Addr, "copies_repeat", "%s", what)
	}
}

// resyncPeersByTimeout returns the master and the disconnected replicas whose repl-timeout is
// known, the shortest timeout first. Either side can abort a resync.
func (g Group) resyncPeersByTimeout() []Instance {
	ends := slices.DeleteFunc(slices.Clone(g.Instances), func(in Instance) bool {
		return replTimeout(in) == 0 || !g.linkBroken(in) && in.Addr != g.Master.Address
	})
	slices.SortStableFunc(ends, func(a, b Instance) int { return cmp.Compare(replTimeout(a), replTimeout(b)) })
	return ends
}

// replTimeout returns the instance's repl-timeout, or 0 if it is unknown.
func replTimeout(in Instance) time.Duration {
	return time.Duration(intOrZero(in.Settings["repl-timeout"])) * time.Second
}

// replicaBufferLimit returns the lower of the instance's hard and soft output buffer limits for
// replicas, or 0 if there is no limit. The setting has the form "... slave HARD SOFT SECONDS ...".
func replicaBufferLimit(master Instance) int64 {
	words := strings.Fields(master.Settings["client-output-buffer-limit"])
	i := slices.IndexFunc(words, func(w string) bool { return w == "slave" || w == "replica" })
	if i < 0 || i+2 >= len(words) {
		return 0
	}
	hard, soft := intOrZero(words[i+1]), intOrZero(words[i+2])
	if hard == 0 || soft == 0 {
		return hard + soft
	}
	return min(hard, soft)
}
