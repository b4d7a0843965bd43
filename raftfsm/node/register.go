package node

import (
	"context"
	"crypto/rand"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

// registerRetryDelay is the delay after a failed registration.
const registerRetryDelay = time.Second

// registrar keeps this node's name, addresses and version up to date in the replicated state.
type registrar struct {
	o        *Options
	log      *slog.Logger
	server   *raftServer
	proposer *proposer

	// resp is the address that this node announces for the Sentinel protocol.
	resp atomic.Pointer[raftfsm.Addr]
	// announced is signaled when resp changes.
	announced broadcast
}

// registration returns this node's current name, addresses and version.
func (rg *registrar) registration() *raftlogv1.RegisterNode {
	s := rg.server.state()
	return &raftlogv1.RegisterNode{
		RaftId: string(rg.server.self), NodeId: rg.o.NodeID, Raft: rg.o.Raft.Proto(), Grpc: rg.o.GRPC.Proto(),
		Resp: rg.resp.Load().Proto(),
		Http: rg.o.HTTP.Proto(), Version: rg.o.Version, MaxLevel: raftfsm.Level, Zone: rg.zone(s),
		Repair: rg.repair(s),
	}
}

// command returns the registration as a log command. Its fields depend on the cluster's feature level, so
// its header has that level. The level is read last, because it can only rise.
func (rg *registrar) command() *raftlogv1.Command {
	c := &raftlogv1.Command{Op: &raftlogv1.Command_RegisterNode{RegisterNode: rg.registration()}}
	c.Header = &raftlogv1.Header{Level: rg.server.state().FeatureLevel()}
	return c
}

// repair describes the repair that created this member, for its first registration. It returns nil if
// there was none, or if the cluster cannot record it yet.
func (rg *registrar) repair(s *raftfsm.State) *raftlogv1.NodeRepair {
	r := rg.server.integrity.file.get().Repair
	if _, registered := s.Node(string(rg.server.self)); r == nil || registered || s.BelowMinLevel() {
		return nil
	}
	repair := &raftlogv1.NodeRepair{
		Cause:    strings.ToValidUTF8(r.Cause, "?"),
		SetAside: strings.ToValidUTF8(rg.server.integrity.setAsidePath(r), "?"),
		Diverged: r.Diverged, Drained: r.Drained, DrainReason: r.DrainReason,
	}
	if r.LostCommits && s.FeatureLevel() >= raftfsm.RepairEraLevel {
		var random [16]byte
		_, _ = rand.Read(random[:]) // never fails: see crypto/rand
		repair.Era = raftfsm.NewClusterID(random)
	}
	return repair
}

// zone returns the zone to register. Below [raftfsm.MinLevel] the registered zone stays as it is, because
// the level can rise only after every voter has registered, and an old level cannot record a zone.
func (rg *registrar) zone(s *raftfsm.State) string {
	if !s.BelowMinLevel() {
		return rg.o.Zone
	}
	if n, registered := s.Node(string(rg.server.self)); registered {
		return n.Zone
	}
	return ""
}

// AnnounceRESP changes the address that this node announces for the Sentinel protocol. The zero
// Addr means that it does not serve the protocol. The other nodes learn the address from the log.
func (n *Node) AnnounceRESP(a raftfsm.Addr) {
	n.registrar.resp.Store(&a)
	n.registrar.announced.signal()
}

// keepRegistered proposes this node's registration whenever the state lacks it or has outdated
// values, until ctx is done. It returns errVoterAsObserver if an observer turns out to be a voter, which a
// restored node may learn only from the leader.
func (rg *registrar) keepRegistered(ctx context.Context) error {
	refused := sparselog.New(rg.log)
	for {
		changed, announced := rg.server.changed(), rg.announced.next()
		if rg.o.Observer && rg.server.state().IsVoter(string(rg.server.self)) {
			return errVoterAsObserver
		}
		wait := (<-chan time.Time)(nil)
		if s := rg.server.state(); isMember(s, rg.server.self) && s.Cluster().ID != "" && !rg.isRegistered(s) {
			res, err := rg.proposer.propose(ctx, rg.command())
			if err == nil {
				err = res.Err()
			}
			if err != nil && ctx.Err() == nil {
				refused.Log(slog.LevelInfo, err.Error(), "not registered yet", "error", err)
				// Wait for the timer instead of changed. A refused command is a log entry too, and
				// closes changed.
				changed, wait = nil, time.After(registerRetryDelay)
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-wait:
		case <-changed:
		case <-announced:
		}
	}
}

// isRegistered reports whether s has this node's current name, addresses and version.
func (rg *registrar) isRegistered(s *raftfsm.State) bool {
	v, ok := s.Node(string(rg.server.self))
	if !ok || v.NodeID != rg.o.NodeID {
		return false
	}
	sameAddresses := v.Raft == rg.o.Raft && v.GRPC == rg.o.GRPC && v.RESP == *rg.resp.Load() && v.HTTP == rg.o.HTTP
	sameVersion := v.Version == rg.o.Version && v.MaxLevel == raftfsm.Level
	return sameAddresses && sameVersion && v.Zone == rg.zone(s)
}
