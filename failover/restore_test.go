package failover_test

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/doctor"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// This file simulates "sentinelctl data restore --to" and "--cancel", with the checks and time limits of
// cmd/sentinelctl/data. The command reaches every instance that responds.

const (
	restoreClusterWait = 30 * time.Second
	restoreSyncSetWait = 5 * time.Second
	restoreResyncWait  = time.Minute
	cancelReason       = "a data restore is being canceled"
)

// listenerAddr is the address at which a restore serves its file.
var listenerAddr = raftfsm.Addr{Host: "10.0.2.1", Port: 40000}

var errNoLeader = errors.New("the cluster has no leader")

// restoreStep is the step that a running restore performs next.
type restoreStep int

const (
	sendsFile restoreStep = iota
	promotesTarget
	finishesRestore
)

// dataRestore is a running restore command.
type dataRestore struct {
	next   restoreStep
	target raftfsm.Addr
	reason string
	// listener acts as a master with the data of the file.
	listener *redis
	// masterRunID is the master's process at the beginning. targetRunID is the process that was sent the file.
	masterRunID, targetRunID string
}

// masterOf returns the server that r replicates from, or nil.
func (c *cluster) masterOf(r *redis) *redis {
	if c.restore != nil && r.of == listenerAddr {
		return c.restore.listener
	}
	return c.server(r.of)
}

// await lets time pass until a condition is true, and reports whether that happened within the limit.
func (c *cluster) await(limit time.Duration, condition func() bool) bool {
	for until := c.now.Add(limit); !condition(); c.pass(100 * time.Millisecond) {
		if !c.now.Before(until) {
			return false
		}
	}
	return true
}

func (c *cluster) awaitLeader() bool {
	return c.await(restoreClusterWait, func() bool { return c.leader.up && c.hasLeader() })
}

// beginRestore puts a replica into maintenance mode, and pauses the group for a file with so many keys.
func (c *cluster) beginRestore(target *redis, keys int64) {
	if err := c.planRestore(target); err != nil {
		c.logf("the restore is refused: %v", err)
		return
	}
	m := c.master()
	file := fmt.Sprint("file", len(c.ledger.restores)+1)
	listener := &redis{addr: listenerAddr, up: true, role: raftfsm.RoleMaster, backlog: true}
	listener.record(file, []batch{{write: file, keys: keys}})
	listener.id = file
	c.ledger.restores = append(c.ledger.restores, restoreRecord{old: target.data, file: file})
	c.restore = &dataRestore{
		target: target.addr, reason: "data restore from " + file, listener: listener,
		masterRunID: m.InstanceRef(m.Address).RunID,
	}
	c.continueRestore(c.withdrawAndPause, sendsFile)
}

// planRestore makes the checks that precede any change.
func (c *cluster) planRestore(target *redis) error {
	if !c.awaitLeader() {
		return errNoLeader
	}
	m := c.master()
	if err := checkGroupForRestore(m); err != nil {
		return err
	}
	if !c.isSeenInSync(target.addr) {
		return fmt.Errorf("%s is not an in-sync replica", target.addr)
	}
	for _, in := range m.Instances {
		switch r := c.server(in.Addr); {
		case !r.responds() && (in.Addr == m.Address || r == target):
			return fmt.Errorf("%s does not respond", in.Addr)
		case r.responds() && (r.role == raftfsm.RoleMaster) != (in.Addr == m.Address):
			return fmt.Errorf("the role of %s differs from the cluster state", in.Addr)
		}
	}
	return nil
}

func checkGroupForRestore(m *raftfsm.Master) error {
	switch {
	case m.PausedOrHeld():
		return errors.New("the group is paused or held")
	case m.Failover != nil:
		return errors.New("a failover is in progress")
	case slices.ContainsFunc(m.Instances, func(in raftfsm.Instance) bool { return in.Quarantine != nil }):
		return errors.New("an instance is quarantined")
	}
	return nil
}

// isSeenLinked reports whether the leader sees an instance as a connected replica with the master's history.
func (c *cluster) isSeenLinked(a raftfsm.Addr) bool {
	m := c.master()
	in, known := m.Instance(a)
	seen := c.obs[a].Info
	return known && a != m.Address && seen != nil && seen.MasterLinkUp && in.ReplID == m.InstanceRef(m.Address).ReplID
}

// isSeenInSync reports whether the leader sees an instance as in sync, and lets clients use it.
func (c *cluster) isSeenInSync(a raftfsm.Addr) bool {
	in, _ := c.master().Instance(a)
	excluded := in.Maintenance != nil || in.Quarantine != nil || in.Detached
	return c.isSeenLinked(a) && !excluded && !c.obs[a].Down && !c.obs[a].Info.Loading
}

func (c *cluster) isWithdrawn(a raftfsm.Addr) bool {
	in, _ := c.master().Instance(a)
	return in.Maintenance != nil && in.Maintenance.Reason == doctor.RestoreMaintenanceReason
}

// continueRestore performs a step of the running restore. If the step fails, the command undoes the restore
// and exits.
func (c *cluster) continueRestore(step func(*dataRestore) error, next restoreStep) {
	running := c.restore
	err := step(running)
	if err == nil {
		running.next = next
		return
	}
	c.logf("the restore fails: %v", err)
	c.restore = nil
	c.undoRestore(running)
}

func (c *cluster) withdrawAndPause(p *dataRestore) error {
	m := c.master()
	var others uint32
	hasOtherMember := false
	for _, in := range m.Replicas() {
		if in.Addr != p.target && c.isSeenInSync(in.Addr) {
			others++
			hasOtherMember = hasOtherMember || m.Sync.HasMember(in.Addr) && m.RecordedUnsuitability(in.Addr).IsZero()
		}
	}
	if m.Options.SyncReplication != raftfsm.SyncStrict || hasOtherMember {
		if !c.submit(&raftlogv1.Command{Op: &raftlogv1.Command_Maintain{Maintain: &raftlogv1.Maintain{
			Instance: p.target.Proto(), Reason: doctor.RestoreMaintenanceReason,
		}}}) {
			return errors.New("the maintenance mode is refused")
		}
		c.await(restoreSyncSetWait, func() bool {
			fenceNeedsTarget := m.Options.Fence && c.server(m.Address).limits.ToWrite > others
			return !c.master().Sync.HasMember(p.target) && !fenceNeedsTarget
		})
	}
	if !c.awaitLeader() {
		return errNoLeader
	}
	if err := checkGroupForRestore(c.master()); err != nil {
		return err
	}
	if c.master().Epoch != m.Epoch {
		return errors.New("the master has changed")
	}
	if !c.pauseForRestore(p.target, p.reason) {
		return errors.New("the pause is refused")
	}
	return nil
}

func (c *cluster) pauseForRestore(target raftfsm.Addr, reason string) bool {
	return c.submit(&raftlogv1.Command{Op: &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{
		Name: "m", Reason: reason, RestoreInstance: target.Proto(),
	}}})
}

func (c *cluster) isPausedFor(reason string) bool {
	return c.master().Pause != nil && c.master().Pause.Reason == reason
}

func (c *cluster) checkNotCanceled(p *dataRestore) error {
	switch {
	case !c.awaitLeader():
		return errNoLeader
	case !c.isPausedFor(p.reason):
		return errors.New("another command has canceled it")
	}
	return nil
}

// sendFile points the target to the listener. The transfer takes as long as a full resync.
func (c *cluster) sendFile(p *dataRestore) error {
	if err := c.checkNotCanceled(p); err != nil {
		return err
	}
	r := c.server(p.target)
	if !r.responds() || r.loads(c.now) {
		return fmt.Errorf("%s does not accept REPLICAOF", p.target)
	}
	p.targetRunID = r.runID
	r.follow(listenerAddr)
	return nil
}

// promoteTarget waits until the target has loaded the file, and then promotes it.
func (c *cluster) promoteTarget(p *dataRestore) error {
	r := c.server(p.target)
	c.await(r.resyncTime+time.Second, func() bool { return r.resyncUntil.IsZero() })
	if !r.responds() || r.runID != p.targetRunID || !r.link || r.id != p.listener.id {
		return fmt.Errorf("%s has not loaded the file", p.target)
	}
	if err := c.checkNotCanceled(p); err != nil {
		return err
	}
	if r.unfit {
		return fmt.Errorf("%s rejects REPLICAOF NO ONE", p.target)
	}
	r.promote()
	return nil
}

// finishRestore waits until the promotion is committed, and then adopts the target.
func (c *cluster) finishRestore(p *dataRestore) error {
	r := c.server(p.target)
	isCommitted := func() bool {
		in, _ := c.master().Instance(p.target)
		return in.ReplID2 == p.listener.id
	}
	if !c.awaitLeader() {
		return errNoLeader
	}
	c.await(restoreClusterWait, func() bool {
		return isCommitted() || !c.isPausedFor(p.reason) || !r.responds() || r.former != p.listener.id
	})
	if !isCommitted() && c.isPausedFor(p.reason) {
		return fmt.Errorf("the cluster has not seen the promotion of %s", p.target)
	}
	if !c.reaches(c.leader, r) || r.role != raftfsm.RoleMaster { // The API checks this before any adoption.
		return fmt.Errorf("%s is not a master that the leader reaches", p.target)
	}
	if !c.submit(&raftlogv1.Command{Op: &raftlogv1.Command_Resume{Resume: &raftlogv1.Resume{
		Name: "m", Adopt: p.target.Proto(), FinishRestore: p.reason,
	}}}) {
		return errors.New("the resume is refused")
	}
	c.logf("the restore has finished, and %s is the master", p.target)
	if r.former == p.listener.id {
		r.rewrite()
	}
	c.restore = nil
	c.recordFinishedRestore(r)
	return nil
}

// unfinishedRestore returns the instance that has the pause or the maintenance mode of a restore.
func (c *cluster) unfinishedRestore() (raftfsm.Addr, bool) {
	m := c.master()
	if m.IsPausedForRestore() {
		return m.Pause.RestoreInstance, true
	}
	for _, in := range m.Instances {
		if c.isWithdrawn(in.Addr) {
			return in.Addr, true
		}
	}
	return raftfsm.Addr{}, false
}

// cancelRestore is --cancel. A restore that is still running notices it in its next step.
func (c *cluster) cancelRestore() {
	if target, ok := c.unfinishedRestore(); ok {
		c.undoRestore(&dataRestore{target: target})
	}
}

// interruptCancel is a --cancel that is killed after its first change.
func (c *cluster) interruptCancel() {
	if c.awaitLeader() && c.master().IsPausedForRestore() {
		c.pauseForRestore(c.master().Pause.RestoreInstance, cancelReason)
	}
}

// undoRestore returns the target to its master if that is safe, ends its maintenance mode, and resumes the
// group. For --cancel, p has only a target.
func (c *cluster) undoRestore(p *dataRestore) {
	if !c.awaitLeader() {
		c.logf("the restore is not undone: %v", errNoLeader)
		return
	}
	m := c.master()
	paused := m.IsPausedForRestore() && m.Pause.RestoreInstance == p.target
	if paused && p.reason != "" && !c.isPausedFor(p.reason) && !c.isPausedFor(cancelReason) {
		return // The pause belongs to another restore.
	}
	if paused && !c.pauseForRestore(p.target, cancelReason) {
		return
	}
	outcome, remark := "the restore is canceled", ""
	switch {
	case p.target == m.Address && p.reason == "": // --cancel takes this for the restore of a master without replicas.
		r := c.server(p.target)
		if !r.responds() {
			c.logf("the restore is not undone: %s does not respond", p.target)
			return
		}
		r.promote()
	case p.target == m.Address:
		if !paused {
			c.logf("the restore is not undone: %s is the master", p.target)
			return
		}
		outcome += fmt.Sprintf(", but %s has become the master in another way", p.target)
	case paused:
		remark = c.reattach(p.target, m.Pause.RestoreMasterRunID)
	case p.targetRunID != "":
		remark = c.reattach(p.target, p.masterRunID)
	}
	if remark != "" {
		c.disconnectFromListener(c.server(p.target))
	}
	if !c.awaitLeader() {
		c.logf("the restore is not undone: %v", errNoLeader)
		return
	}
	if c.isWithdrawn(p.target) {
		c.maintain(p.target, 0, true)
	}
	if paused && c.isPausedFor(cancelReason) {
		c.resume(false)
	}
	c.logf("%s%s", outcome, remark)
}

// disconnectFromListener points r to an unused address if it replicates from a server outside the group.
func (c *cluster) disconnectFromListener(r *redis) {
	c.await(restoreResyncWait, func() bool { return !r.responds() || !r.loads(c.now) })
	if r.responds() && r.role == raftfsm.RoleReplica && c.master().InstanceRef(r.of) == nil {
		r.follow(raftfsm.QuarantineAddr)
	}
}

// reattach resyncs the target from the master, if that is still the process with the given run ID. It returns
// a remark if the target is left to the cluster.
func (c *cluster) reattach(target raftfsm.Addr, runID string) string {
	r, head := c.server(target), c.server(c.master().Address)
	switch {
	case !head.responds():
		return ", but the master does not respond"
	case head.runID != runID || head.role != raftfsm.RoleMaster:
		return ", but the master has restarted or changed"
	case !r.responds():
		return fmt.Sprintf(", but %s does not respond", target)
	}
	c.await(restoreResyncWait, func() bool { return !r.loads(c.now) })
	c.checkUndo(r, head)
	r.follow(head.addr)
	if !c.await(restoreResyncWait, func() bool { return r.link && r.id == head.id }) {
		return ", but the resync does not start"
	}
	if !c.await(restoreClusterWait, func() bool { return c.isSeenLinked(target) }) {
		return fmt.Sprintf(", but the cluster has not seen that %s is in sync", target)
	}
	return ""
}
