package failover_test

import (
	"errors"
	"time"

	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/procedure"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// measure reads every instance now, as the executor does before a manual failover or an
// explanation.
func (c *cluster) measure() {
	for _, r := range c.servers {
		c.leader.asked[r.addr] = true
	}
	c.observeAll()
	c.readProfiles(c.view().AllAddrs()...)
}

// order begins a manual failover.
func (c *cluster) order(kind raftfsm.FailoverKind, to raftfsm.Addr) {
	c.beginOrder(failover.Order{Kind: kind, To: to})
}

// forceSwitchover begins a switchover with --force.
func (c *cluster) forceSwitchover(to raftfsm.Addr) {
	c.beginOrder(failover.Order{Kind: raftfsm.KindPlanned, To: to, Force: true})
}

// beginOrder reads the instances, and commits the failover for an operator's request.
func (c *cluster) beginOrder(o failover.Order) {
	o.Master = c.master().Name
	if o.Kind == raftfsm.KindPlanned {
		o.MaxWait = 10 * time.Second
	}
	c.measure()
	b, err := procedure.PlanOrder(c.leadership.view(c.st, c.master(), c.leadership.Observe), o)
	if refusal, refused := errors.AsType[raftfsm.Refusal](err); refused {
		c.logf("the command is rejected: %s", refusal.Detail)
		return
	}
	c.logf("failover from %s to %s: %s", b.From, b.To, b.Reason)
	if c.submit(c.beginning(b)) {
		c.leadership.group.ClaimFailover(c.master().Failover.Epoch, c.now)
	}
}

// until returns the time d from now in Unix milliseconds, or 0 for no limit.
func (c *cluster) until(d time.Duration) int64 {
	if d == 0 {
		return 0
	}
	return c.now.Add(d).UnixMilli()
}

// submit applies an operator's command, or logs why it is refused.
func (c *cluster) submit(command *raftlogv1.Command) (accepted bool) {
	command.Header = &raftlogv1.Header{
		Level: raftfsm.LevelOf(command), Proposer: "a", ProposedAtMs: c.now.UnixMilli(), Actor: "ada",
	}
	var res raftfsm.Result
	if c.st, res = raftfsm.Apply(c.st, c.st.Index()+1, command); res.Code != raftfsm.OK {
		c.logf("the command is rejected: %s", res.Detail)
	}
	return res.Code == raftfsm.OK
}

func (c *cluster) pause(d time.Duration) {
	if c.master().IsPausedForRestore() { // The API checks this.
		c.logf("the command is rejected: the group is paused for a data restore")
		return
	}
	c.submit(&raftlogv1.Command{
		Op: &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{Name: "m", Reason: "a new disk", UntilMs: c.until(d)}},
	})
}

func (c *cluster) resume(enforce bool) {
	c.submitResume(&raftlogv1.Resume{Name: "m", Enforce: enforce})
}

func (c *cluster) adopt(a raftfsm.Addr) {
	c.submitResume(&raftlogv1.Resume{Name: "m", Adopt: a.Proto()})
}

// submitResume resumes the group. If that ends a hold or changes the master, the operator has chosen the master.
func (c *cluster) submitResume(resume *raftlogv1.Resume) {
	was := c.master()
	accepted := c.submit(&raftlogv1.Command{Op: &raftlogv1.Command_Resume{Resume: resume}})
	if accepted && (was.Hold != nil || was.Address != c.master().Address) {
		c.recordChosenMaster()
	}
}

// discard gives up the data of a quarantined instance.
func (c *cluster) discard(r *redis) {
	if quarantined := c.master().Quarantined(r.addr); c.submit(c.endQuarantine(r.addr, raftfsm.EndDiscarded)) &&
		quarantined {
		c.recordDiscard(r)
	}
}

func (c *cluster) reset() {
	c.submit(&raftlogv1.Command{Op: &raftlogv1.Command_Reset_{Reset_: &raftlogv1.Reset{Pattern: "m"}}})
}

func (c *cluster) forget(a raftfsm.Addr) {
	c.submit(
		&raftlogv1.Command{Op: &raftlogv1.Command_Forget{Forget: &raftlogv1.Forget{Name: "m", Address: a.Proto()}}},
	)
}

func (c *cluster) drainNode(id string, end bool) {
	c.submit(&raftlogv1.Command{Op: &raftlogv1.Command_DrainNode{DrainNode: &raftlogv1.DrainNode{Node: id, End: end}}})
}

func (c *cluster) maintain(a raftfsm.Addr, d time.Duration, end bool) {
	c.submit(&raftlogv1.Command{Op: &raftlogv1.Command_Maintain{Maintain: &raftlogv1.Maintain{
		Instance: a.Proto(), Reason: "new memory", UntilMs: c.until(d), End: end,
	}}})
}

// monitorAgain removes the group, and monitors it again with the instance as its master.
func (c *cluster) monitorAgain(r *redis) {
	var kv []string
	for _, o := range c.master().Options.Values() {
		kv = append(kv, o.GetName(), o.GetValue())
	}
	if !c.submit(&raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: "m"}}}) {
		return
	}
	if _, ok := c.reach(r.addr); !ok || r.role != raftfsm.RoleMaster {
		kv = append(kv, "unverified", "")
	}
	c.monitor(r.addr, kv...)
	c.ledger.replaceKnowledge(knowledge{})
	for _, n := range c.nodes {
		n.forget(c.now)
	}
	c.leads(c.leader)
}

func (c *cluster) takeBackup() { c.backup, c.ledger.knownInBackup = c.st, c.ledger.known }

// recover restores the state from the backup.
func (c *cluster) recover() {
	c.st = raftfsm.Recover(c.backup, c.st.Index()+1, "another", c.st.Servers(), c.now.UnixMilli())
	c.ledger.replaceKnowledge(c.ledger.knownInBackup)
	c.leads(c.leader)
}

func (c *cluster) setResyncTime(d time.Duration) {
	for _, r := range c.servers {
		r.resyncTime = d
	}
}

// overflowBuffers applies a write that is too large for the master's output buffers and its backlog. The
// master disconnects its replicas, and they need a full resync.
func (c *cluster) overflowBuffers(master *redis) {
	master.update(1 << 20)
	for _, r := range c.servers {
		if r.of == master.addr && r.link {
			r.unlink(c.now)
			r.beyondBacklog = true
		}
	}
}

func (c *cluster) crashInstances() {
	for _, r := range c.servers {
		r.up = false
	}
}

// powerFails kills all instances and all nodes.
func (c *cluster) powerFails() {
	c.crashInstances()
	for _, n := range c.nodes {
		n.up = false
	}
}

// dies kills a node. If it was the leader, another node takes over.
func (c *cluster) dies(n *node) {
	n.up = false
	if n == c.leader {
		c.leadership.crashed = true
		c.elect()
	}
}

// elect makes the first other running node the leader. If there is none, the cluster has no leader.
func (c *cluster) elect() {
	c.electFirst(func(n *node) bool { return n.up && n != c.leader })
}

func (c *cluster) endQuarantine(a raftfsm.Addr, reason raftfsm.QuarantineEnd) *raftlogv1.Command {
	return &raftlogv1.Command{Op: &raftlogv1.Command_EndQuarantine{EndQuarantine: &raftlogv1.EndQuarantine{
		Master: "m", Generation: c.master().Generation, Instance: a.Proto(), Reason: reason,
	}}}
}

// choose records which master an operator has chosen for a held group.
func (c *cluster) choose(master raftfsm.Addr) {
	if m := c.master(); m.Hold != nil {
		c.emptyChosen = master == m.Address && m.HeldForEmptyMaster()
	}
}
