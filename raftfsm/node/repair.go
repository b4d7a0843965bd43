package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/grpc/status"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

const (
	// repairRetryDelay is how often a node that needs a repair asks the leader for it.
	repairRetryDelay = time.Second
	// recordPeersDelay limits how often a busy node checks whether the members' addresses have changed.
	recordPeersDelay = time.Second
	// repairHoldOff is how long after a repair a node refuses another. If it needs one so soon, the
	// cause is probably its hardware or a bug, and each repair would only set more data aside.
	repairHoldOff = time.Hour
)

// repairObstacle explains why a repair has not begun.
type repairObstacle struct {
	reason string
	// needsOperator is set if the obstacle does not go away automatically.
	needsOperator bool
}

// repairer begins the repair of a node that has diverged or has damaged files, by asking the leader
// to remove the node. The data stays in place until the removal is committed, so the cluster never
// has a voter that has lost its log. [Node.Run] then sets the data aside.
type repairer struct {
	o      *Options
	log    *slog.Logger
	server *raftServer
	client *peerClient
}

// recordPeers keeps the addresses of the other members in the integrity record, until ctx is done.
func (rp *repairer) recordPeers(ctx context.Context) {
	file := rp.server.integrity.file
	for {
		changed := rp.server.changed()
		// The state of a node that is catching up may have only former members.
		if isMember(rp.server.state(), rp.server.self) {
			file.update(func(r *integrityRecord) { r.Peers = rp.client.memberAddresses() })
		}
		_ = file.flush() // The next change tries again.
		if ctx.Err() != nil {
			return
		}
		select {
		case <-changed:
			sleep(ctx, recordPeersDelay)
		case <-ctx.Done():
		}
	}
}

// run tries to begin a repair whenever the node needs one, until the node is removed, it is refused as a clone,
// or ctx is done.
func (rp *repairer) run(ctx context.Context) {
	log, in := sparselog.New(rp.log), rp.server.integrity
	for !rp.server.isRemoved() && !in.isClone() {
		changed := in.changed.next()
		if in.isTrusted() && !in.isRepairPending() {
			select {
			case <-changed:
				continue
			case <-ctx.Done():
				return
			}
		}
		obstacle := rp.attempt(ctx)
		if obstacle == nil || in.isClone() || ctx.Err() != nil {
			return
		}
		in.obstacle.Store(obstacle)
		log.Warn(sparselog.Key(obstacle.reason), "this node cannot repair itself now", "reason", obstacle.reason)
		if !sleep(ctx, repairRetryDelay) {
			return
		}
	}
}

// attempt asks the leader to remove this node. It returns nil if the node is no longer a member.
func (rp *repairer) attempt(ctx context.Context) *repairObstacle {
	peers := rp.knownPeers(ctx)
	if obstacle := rp.findLocalObstacle(peers); obstacle != nil {
		return obstacle
	}
	if err := rp.requestRemoval(ctx, peers); err != nil {
		return &repairObstacle{reason: err.Error()}
	}
	rp.server.markRemoved()
	return nil
}

// couldBegin reports whether an attempt would succeed now.
func (rp *repairer) couldBegin(ctx context.Context) bool {
	peers := rp.knownPeers(ctx)
	if rp.findLocalObstacle(peers) != nil {
		return false
	}
	leader, err := rp.findLeader(ctx, peers)
	if err == nil {
		_, err = rp.call(ctx, leader, true)
	}
	return err == nil
}

// findLocalObstacle returns the reason why this node does not ask for a repair, or nil.
func (rp *repairer) findLocalObstacle(peers []string) *repairObstacle {
	switch {
	case rp.o.Dir == "":
		return &repairObstacle{"it has no data directory; a restart makes it join as a new member", true}
	case rp.isHeldOff():
		return &repairObstacle{"it was repaired less than an hour before", true}
	case len(peers) == 0:
		return &repairObstacle{"it knows no other node", true}
	case hasLessFreeSpace(rp.o.Dir, rp.spaceNeeded()):
		return &repairObstacle{reason: "its disk has no room for a second copy of its data; free disk space"}
	}
	return nil
}

// knownPeers returns the gRPC addresses at which other nodes may be found, even if the log is unreadable.
func (rp *repairer) knownPeers(ctx context.Context) []string {
	peers := slices.Concat(rp.server.integrity.file.get().Peers, rp.client.peerAddresses(ctx))
	slices.Sort(peers)
	return slices.Compact(peers)
}

// spaceNeeded estimates the bytes that the new member needs beside the data that is set aside.
func (rp *repairer) spaceNeeded() uint64 {
	paths, _ := filepath.Glob(filepath.Join(rp.o.Dir, snapshotsName, "*", "*"))
	bytes := uint64(logReserve)
	for _, path := range append(paths, filepath.Join(rp.o.Dir, logName)) {
		if info, err := os.Stat(path); err == nil {
			bytes += uint64(info.Size())
		}
	}
	return bytes
}

// isHeldOff reports whether the node has needed another repair within repairHoldOff. It records that,
// so that the node still waits for an operator after the hour has passed.
func (rp *repairer) isHeldOff() bool {
	file := rp.server.integrity.file
	file.update(func(r *integrityRecord) {
		r.HeldOff = r.HeldOff || r.Repair != nil && time.Since(r.Repair.At) < repairHoldOff
	})
	_ = file.flush() // The next attempt tries again.
	return file.get().HeldOff
}

// requestRemoval returns nil once the leader confirms that this node is no longer a member.
//
// The repair is recorded between the leader's consent and the removal. After a crash or a lost
// response, the record distinguishes this removal from one by an operator, which must not be undone.
func (rp *repairer) requestRemoval(ctx context.Context, peers []string) error {
	leader, err := rp.findLeader(ctx, peers)
	if err != nil {
		return err
	}
	consent, err := rp.call(ctx, leader, true)
	if err != nil || consent.GetRemoved() {
		return err
	}
	if err := rp.recordPending(consent, peers); err != nil {
		return fmt.Errorf("it cannot write to its data directory: %w", err)
	}
	_, err = rp.call(ctx, leader, false)
	return err
}

// findLeader connects to the leader that one of the peers reports. A node with damaged files does not
// run Raft, and knows no leader itself. The leader can have this node's Raft ID, if this node is its clone.
func (rp *repairer) findLeader(ctx context.Context, peers []string) (peerv1.PeerServiceClient, error) {
	obstacle := errors.New("the other voters have no leader, or are unreachable")
	for _, address := range peers {
		d, err := rp.client.describe(ctx, address)
		if err != nil || d.GetLeaderGrpc() == nil {
			continue
		}
		if d.GetClusterId() != rp.server.id.Get().ClusterID {
			obstacle = fmt.Errorf("node %s belongs to another cluster; if that cluster was recovered from this one, "+
				"empty this node's data directory", d.GetNodeId())
			continue
		}
		if leader, err := rp.client.conns.Client(ctx, raftfsm.AddrOf(d.GetLeaderGrpc()).String()); err == nil {
			return leader, nil
		}
	}
	return nil, obstacle
}

// call sends one BeginRepair request. It returns the leader's obstacle as an error.
func (rp *repairer) call(
	ctx context.Context, leader peerv1.PeerServiceClient, validateOnly bool,
) (*peerv1.BeginRepairResponse, error) {
	ctx, cancel := rp.server.withDefaultTimeout(ctx)
	defer cancel()
	resp, err := leader.BeginRepair(ctx, &peerv1.BeginRepairRequest{
		Member: rp.server.member(rp.server.self), ValidateOnly: validateOnly,
		Grpc: rp.o.GRPC.Proto(), ProcessId: rp.server.processID,
	})
	if original := resp.GetOriginal(); original != nil {
		rp.server.integrity.reportClone(raftfsm.AddrOf(original))
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("the request to the leader failed: %s", status.Convert(err).Message())
	case resp.GetObstacle() != "":
		return nil, errors.New(resp.GetObstacle())
	}
	return resp, nil
}

// recordPending writes to disk that the node repairs itself once it is removed.
func (rp *repairer) recordPending(consent *peerv1.BeginRepairResponse, peers []string) error {
	in := rp.server.integrity
	repair := &repairRecord{
		Cause: "had another state than the majority", SetAside: setAsideName(time.Now()), Diverged: in.diverged.Load(),
		Drained: consent.GetDrain() != nil, DrainReason: consent.GetDrain().GetReason(),
	}
	if in.file.get().LostCommits {
		repair.Cause, repair.LostCommits = "had committed changes that the cluster has lost", true
	}
	if damage := in.damage.Load(); damage != nil {
		repair.Cause = fmt.Sprintf("had a damaged file, %s (%s)", damage.Path, damage.Detail)
	}
	earlier := in.file.get().Pending
	in.file.update(func(r *integrityRecord) { r.Pending, r.Peers = repair, peers })
	err := in.file.flush()
	if err != nil {
		in.file.update(func(r *integrityRecord) { r.Pending = earlier })
	}
	return err
}
