package failover_test

import (
	"context"
	"fmt"
	"slices"

	"github.com/raftsentinel/raftsentinel/api/message"
	ctldata "github.com/raftsentinel/raftsentinel/cmd/sentinelctl/data"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/rdbfile"
	"github.com/raftsentinel/raftsentinel/doctor"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// This file runs the code of "sentinelctl data restore --to" and "--cancel" against the simulated group.

// restoreCommands has the latest run of each command. Its fields are nil before the first run.
type restoreCommands struct {
	run, cancellation *process
	listener          *fileListener
	// waits is false if the restore runs with --no-wait.
	waits bool
}

func (p *process) restorer() *ctldata.Restorer {
	return &ctldata.Restorer{Cluster: ctlAPI{p}, Redis: &ctlRedis{process: p}, Clock: p, Console: p}
}

// startRestore starts the restore of a file with so many keys.
func (c *cluster) startRestore(target *redis, keys int64) *process {
	const formatOfRedis6 = 9
	file := fmt.Sprint("file", len(c.ledger.restores)+1)
	request := ctldata.RestoreRequest{Master: "m", To: message.Address(target.addr), File: ctldata.FileInfo{
		Path: file, Summary: rdbfile.Summary{Format: formatOfRedis6},
	}}
	c.restore.listener, c.restore.waits = newFileListener(file, keys), false
	c.restore.run = c.spawn("the restore", func(ctx context.Context, p *process) error {
		restorer := p.restorer()
		plan, err := restorer.Plan(ctx, request)
		if err != nil {
			return err
		}
		old := target.data
		if head := c.server(c.master().Address); len(old.writesUnknownTo(&head.data)) > 0 {
			old = head.data // The operator has chosen to overwrite the writes that only the replica has.
		}
		c.ledger.restores = append(c.ledger.restores, restoreRecord{old: old, file: file})
		if _, err = restorer.Apply(ctx, plan, c.restore.listener); err == nil && c.restore.waits {
			restorer.AwaitReplica(ctx, plan)
		}
		return err
	})
	return c.restore.run
}

// startCancellation starts --cancel, in place of any that is still running.
func (c *cluster) startCancellation() *process {
	c.restore.cancellation.kill()
	c.restore.cancellation = c.spawn("the cancellation", func(ctx context.Context, p *process) error {
		outcome, _, err := p.restorer().Cancel(ctx, "m")
		if err == nil {
			p.Noticef("%s", outcome)
		}
		return err
	})
	return c.restore.cancellation
}

// killProcesses kills the commands that are still running, as events of a schedule.
func (c *cluster) killProcesses() {
	for _, p := range []*process{c.restore.run, c.restore.cancellation} {
		if p.isRunning() {
			c.perturb(p.name + " is killed")
		}
	}
}

// close ends the coroutines that a failed schedule has left.
func (x *restoreCommands) close() {
	x.run.kill()
	x.cancellation.kill()
}

// hasUnfinishedRestore reports whether the group has the pause or the maintenance mode of a restore.
func (c *cluster) hasUnfinishedRestore() bool {
	m := c.master()
	return m.IsPausedForRestore() || slices.ContainsFunc(m.Instances, func(in raftfsm.Instance) bool {
		return in.Maintenance != nil && in.Maintenance.Reason == doctor.RestoreMaintenanceReason
	})
}

// masterOf returns the server that r replicates from, or nil.
func (c *cluster) masterOf(r *redis) *redis {
	if l := c.restore.listener; l != nil && l.admit(r) {
		return l.server
	}
	return c.server(r.of)
}

// listenerAddr is the address at which a restore serves its file.
var listenerAddr = raftfsm.Addr{Host: "10.0.2.1", Port: 40000}

// fileListener is the listener of a restore. The file is sent immediately, and loading it takes as long as a
// full resync.
type fileListener struct {
	// server acts as a master with the data of the file.
	server   *redis
	allowed  ctldata.Identity
	transfer ctldata.Transfer
}

func newFileListener(file string, keys int64) *fileListener {
	server := &redis{addr: listenerAddr, role: raftfsm.RoleMaster, backlog: true}
	server.record(file, []batch{{write: file, keys: keys}})
	server.id, server.offset = file, 14 // The listener sends a PING immediately after the file.
	return &fileListener{server: server}
}

func (l *fileListener) Serve(_ context.Context, allowed ctldata.Identity) (*sentinelv1.Address, func(), error) {
	l.allowed, l.server.up = allowed, true
	return message.Address(listenerAddr), func() { l.server.up = false }, nil
}

func (l *fileListener) ReplID() string { return l.server.id }

func (l *fileListener) Transfer() ctldata.Transfer { return l.transfer }

// admit records the state of the connection from r, and reports whether r may replicate from the listener.
func (l *fileListener) admit(r *redis) bool {
	if !l.server.up || l.transfer.Disconnected || r.addr.Host != l.allowed.Host {
		return false
	}
	connecting := r.up && r.of == listenerAddr
	switch {
	case connecting && (r.link || !r.resyncUntil.IsZero()):
		l.transfer.Begun, l.transfer.Finished = true, true
		return true
	case l.transfer.Begun:
		l.transfer.Disconnected = true
		return false
	}
	return connecting && r.id == l.allowed.ReplID
}
