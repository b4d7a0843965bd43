package sim

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

// command is an operator's request. It is sent once, to one node.
type command struct {
	kind string
	// subject identifies what the command changes. Only one command per subject is pending at a
	// time, and the latest one wins.
	subject string
	send    func(context.Context, services) (revisioned, error)
	// isApplied reports whether a state contains the change. It is nil if the command leaves no
	// trace in the state.
	isApplied func(*raftfsm.State) bool

	outcome  outcome
	revision uint64
	// discardsDataOf is the name of the group whose writes the command may discard, or "".
	discardsDataOf string
	// mayBeLost is set if entries were lost while the command was pending.
	mayBeLost bool
}

type revisioned interface{ GetRevision() uint64 }

type services struct {
	sentinelv1.AdminServiceClient
	sentinelv1.ClusterServiceClient
}

type outcome int

const (
	pending outcome = iota
	acknowledged
	refused
	unknown
)

// commandLog records all submitted commands.
type commandLog struct {
	running sync.WaitGroup
	mu      sync.Mutex
	all     []*command
}

// ambiguousReasons lists the errors after which the change may or may not have been made.
var ambiguousReasons = []sentinelv1.ErrorReason{
	sentinelv1.ErrorReason_ERROR_REASON_UNSPECIFIED, sentinelv1.ErrorReason_ERROR_REASON_UNKNOWN_OUTCOME,
}

func (w *harness) dialOption() grpc.DialOption {
	return grpc.WithContextDialer(func(ctx context.Context, at string) (net.Conn, error) {
		return w.net.From("10.2.0.2")(ctx, "tcp", at)
	})
}

// connect returns an operator's connection to a host.
func (w *harness) connect(host string, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+host+":26479",
		append(options, w.dialOption(), grpc.WithTransportCredentials(insecure.NewCredentials()))...)
}

// submit sends a command to a node without waiting for the response. It does nothing if the node is
// down or another command for the same subject is pending.
func (w *harness) submit(o *command, via *simNode) {
	w.t.Helper()
	s := &w.commands
	s.mu.Lock()
	defer s.mu.Unlock()
	if !via.running() || slices.ContainsFunc(s.all, func(p *command) bool {
		return p.subject == o.subject && p.outcome == pending
	}) {
		return
	}
	conn, err := w.connect(via.host)
	if err != nil {
		w.t.Fatal(err)
	}
	s.all = append(s.all, o)
	w.logf("command to %v: %s, %s", via, o.kind, o.subject)
	s.running.Go(func() {
		defer conn.Close()
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		defer cancel()
		r, err := o.send(ctx, services{
			sentinelv1.NewAdminServiceClient(conn), sentinelv1.NewClusterServiceClient(conn),
		})
		s.mu.Lock()
		defer s.mu.Unlock()
		switch {
		case o.mayBeLost:
			o.outcome = unknown
		case err == nil:
			o.outcome, o.revision = acknowledged, r.GetRevision()
		case slices.Contains(ambiguousReasons, apierror.ReasonOf(err)):
			o.outcome = unknown
		default:
			o.outcome = refused
		}
		w.logf("response from %v: %s, %s: revision %d, error %v", via, o.kind, o.subject, o.revision, err)
	})
}

// findLost returns an acknowledged command that is missing from state although state has reached
// its revision, or nil. A command may have been overridden by a later command that was not refused,
// or by any command with an unknown outcome.
func (s *commandLog) findLost(state *raftfsm.State) *command {
	s.mu.Lock()
	defer s.mu.Unlock()
next:
	for i, o := range s.all {
		if o.outcome != acknowledged || o.isApplied == nil || state.Index() < o.revision || o.isApplied(state) {
			continue
		}
		for k, p := range s.all {
			if p.subject == o.subject && (p.outcome == unknown || k > i && p.outcome != refused) && p.isApplied(state) {
				continue next
			}
		}
		return o
	}
	return nil
}

// forgetFrom makes the outcome of the commands unknown that may have been committed at or after a log
// index. It returns the number of commands.
func (s *commandLog) forgetFrom(index uint64) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, o := range s.all {
		o.mayBeLost = o.outcome == pending
		if o.revision >= index {
			o.outcome, o.revision = unknown, 0
		}
	}
	return len(s.all)
}

// has reports whether any command has the given subject.
func (s *commandLog) has(subject string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.all, func(o *command) bool { return o.subject == subject })
}

// mayDiscardData reports whether a command from a position on may have discarded writes of a group.
func (s *commandLog) mayDiscardData(group string, from int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.all[from:], func(o *command) bool {
		return o.discardsDataOf == group && o.outcome != refused
	})
}

// randomCommand returns a random command. id must be unique.
func (w *harness) randomCommand(r rng, id int) *command {
	g, n := w.groups[r.IntN(len(w.groups))], w.nodesLeaderFirst()[r.IntN(len(w.nodes))]
	in := g.instances[r.IntN(len(g.instances))].Addr()
	text := fmt.Sprint("order-", id)
	switch r.IntN(16) {
	case 0, 1, 2:
		return switchover(g.name, text)
	case 3, 4:
		return forceFailover(g.name, text)
	case 7:
		return recordRoutine(g.name, text, id)
	case 5, 6:
		return setTimeout(g.name, failoverTimeout+time.Duration(id)*time.Millisecond)
	case 8, 9:
		if _, there := w.state().Master(spare); there {
			return removeSpare()
		}
		return monitorSpare()
	case 10:
		return pauseGroup(g.name, text)
	case 11:
		return startMaintenance(g.name, in, text)
	case 12:
		return drain(n.Status().RaftID)
	case 13:
		return transferLeadership()
	}
	if open := w.pendingCommands(); len(open) > 0 {
		return open[r.IntN(len(open))]
	}
	return switchover(g.name, text)
}

// recordRoutine returns a command that records a backup or a rotation, or dismisses a backup.
func recordRoutine(name, text string, id int) *command {
	o := &command{kind: "record", subject: "routine records of " + name}
	o.send = func(ctx context.Context, s services) (revisioned, error) {
		switch id % 4 {
		case 0:
			return s.RecordStateBackup(ctx, &sentinelv1.RecordStateBackupRequest{Host: text})
		case 1:
			return s.RecordDataBackup(ctx, &sentinelv1.RecordDataBackupRequest{Name: name, Host: text})
		case 2:
			return s.DismissBackup(ctx, &sentinelv1.DismissBackupRequest{Name: name})
		}
		return s.RecordRotation(ctx, &sentinelv1.RecordRotationRequest{Name: name, User: "app", Ended: id%8 == 3})
	}
	return o
}

// pendingCommands returns the commands that operators still need to submit to clean up. They end
// each pause, maintenance, quarantine and drain, resolve the permitted holds, and remove the
// leaving member.
func (w *harness) pendingCommands() (open []*command) {
	s := w.state()
	if w.leaving != nil && !slices.ContainsFunc(w.nodes, func(n *simNode) bool { return !w.isVoter(n) }) {
		open = append(open, removeMember(w.leaving.Status().RaftID))
	}
	for _, g := range w.groups {
		m, _ := s.Master(g.name)
		switch {
		case m.Hold != nil && (g.mayBeHeld(m) || w.mayBeHeldAfterLoss(g, m)):
			w.holds[groupEpoch{m.Name, m.Epoch}] = true
			open = append(open, resolveHold(m.Name))
		case m.Hold == nil && m.Pause != nil:
			open = append(open, resumeGroup(m.Name))
		}
		for _, in := range m.Instances {
			switch {
			case in.Maintenance == nil:
			case in.Maintenance.Actor == "" && w.losses.count > 0: // Clients may have written to a forgotten master.
				open = append(open, w.reclaimAddress(m, in.Addr))
			default:
				open = append(open, endMaintenance(m.Name, in.Addr))
			}
			if in.Quarantine != nil {
				open = append(open, discardQuarantine(m.Name, in))
			}
		}
	}
	for v := range s.Nodes() {
		if v.Drain != nil {
			open = append(open, undrain(v.RaftID))
		}
	}
	return open
}

// discardOldMaster checks that a quarantine keeps the data of an old master with significant writes
// of its own, and then discards that data. If replicas have stayed with the old master, the order
// in which the nodes reach these instances decides which of them are quarantined.
func (w *harness) discardOldMaster(old *fakeredis.Instance, replicas ...*fakeredis.Instance) {
	w.t.Helper()
	had := old.State()
	w.until("the old master is demoted", time.Minute, func() bool {
		now := old.State()
		if now.Master {
			had = now
		}
		return !now.Master
	})
	w.advance(10 * time.Second)
	m := w.master(w.leader())
	kept := false
	for _, in := range append([]*fakeredis.Instance{old}, replicas...) {
		if !m.Quarantined(in.Addr()) {
			continue
		}
		has := in.State()
		if has.Follows == raftfsm.QuarantineAddr && has.Keys >= had.Keys && has.Offset >= had.Offset {
			kept = true
		}
		w.submit(discardQuarantine(m.Name, *m.InstanceRef(in.Addr())), w.leader())
	}
	if !kept {
		w.t.Fatalf("no quarantine keeps the data of %s (%d keys, offset %d):\n%s",
			old.Addr(), had.Keys, had.Offset, w.describe())
	}
}

// mayBeHeld reports whether a second master has writes of its own, and the cluster cannot tell that it
// was meant to lose them. The cluster then leaves the choice to an operator. That instance is one of:
//   - The candidate of an aborted failover.
//   - A replaced master that has restarted as a master, and has accepted writes since.
func (g *group) mayBeHeld(m *raftfsm.Master) bool {
	return slices.ContainsFunc(g.instances, func(in *fakeredis.Instance) bool {
		is := in.State()
		return in.Addr() != m.Address && is.Master && is.Offset >= is.Second &&
			slices.ContainsFunc(failoversOf(m), func(f *raftfsm.Failover) bool {
				if !f.Switched {
					return f.To == in.Addr()
				}
				return f.From == in.Addr() && is.ReplID != f.OldReplID
			})
	})
}
