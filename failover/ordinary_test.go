package failover_test

import (
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// ordinaryEvents are the events of everyday operation, which must cause no quarantine. The semicolon
// separates the steps of one event. M stands for the master and R for a replica, as of the first step.
var ordinaryEvents = []string{
	"M receives N writes",
	"M receives N writes with a TTL of T",
	"M receives N writes with mixed TTLs",
	"M receives N updates to existing keys",
	"M receives a large value",
	"M receives a function library",
	"M deletes most keys",
	"M receives FLUSHALL",
	"M crashes; T later; M starts",
	"M hangs; T later; M stops hanging",
	"M receives N updates every second for 25s; M crashes; T later; M starts",
	"M denies the nodes the ACL permission for PSYNC; M receives 200 updates every second for 25s; M hangs; " +
		"40s later; M stops hanging; M receives 1000 updates to existing keys",
	"M hangs; 1m later; M crashes; M starts",
	"R crashes; M receives N writes; T later; R starts",
	"R hangs; M receives FLUSHALL; T later; R stops hanging",
	"R shuts down; M deletes most keys; T later; R starts",
	"R restarts without its data",
	"an operator requests a switchover to R; 2s later; M shuts down; T later; M starts",
	"an operator begins to restore N keys on R; the restore sends the file; M receives N writes; T later; " +
		"the restore promotes its replica; T later; the restore finishes",
	"an operator begins to restore N keys on R; the restore sends the file; T later; the restore is killed; " +
		"an operator cancels the restore",
	"an operator begins to restore N keys on R; the restore sends the file; the restore promotes its replica; " +
		"T later; an operator cancels the restore; the restore finishes",
}

// playOrdinary plays one of the [ordinaryEvents], if the group is healthy and the replica can take over. It
// then waits until the group has recovered.
func (c *cluster) playOrdinary(event string) {
	m := c.master()
	head := c.server(m.Address)
	i := slices.IndexFunc(c.servers, func(r *redis) bool {
		return c.replicates(r, head) && r.priority > 0 && !m.NeedsManualFailover(r.addr) &&
			(m.Sync == nil || m.Sync.HasMember(r.addr) && !c.maySkipWrites(r))
	})
	if i < 0 || !m.Options.RestartGuard || head.role != raftfsm.RoleMaster {
		return
	}
	names := map[string]string{"M": head.name, "R": c.servers[i].name}
	restores := len(c.ledger.restores)
	for step := range strings.SplitSeq(event, "; ") {
		words := strings.Fields(step)
		for n, word := range words {
			if name, isRole := names[word]; isRole {
				words[n] = name
			}
		}
		if line := strings.Join(words, " "); c.can(line) {
			c.perturb(line)
		}
	}
	c.pass(time.Minute)
	if len(c.ledger.restores) > restores {
		c.checkUndisturbedRestore()
	}
	for _, r := range c.servers {
		if r.saves {
			r.save() // A save point has been reached.
		}
	}
}
