package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// This file defines the operator commands. Each consists of an RPC and a predicate that recognizes
// its effect in the state.

// spare is the name of the master that operators add and remove. No fault targets its instance.
const spare = "spare"

var spareAddr = raftfsm.Addr{Host: "10.7.0.1", Port: 6379}

func protoAddr(a raftfsm.Addr) *sentinelv1.Address {
	return &sentinelv1.Address{Host: a.Host, Port: uint32(a.Port)}
}

// masterMatches returns a predicate that is true if a state has the named master and shows is true
// for it.
func masterMatches(name string, shows func(*raftfsm.Master) bool) func(*raftfsm.State) bool {
	return func(s *raftfsm.State) bool {
		m, ok := s.Master(name)
		return ok && shows(m)
	}
}

// failoversOf returns the past failovers of a master, followed by the one in progress, if any.
func failoversOf(m *raftfsm.Master) []*raftfsm.Failover {
	if m.Failover == nil {
		return m.History
	}
	return append(slices.Clip(m.History), m.Failover)
}

func hasOperation(name, id string) func(*raftfsm.State) bool {
	return masterMatches(name, func(m *raftfsm.Master) bool {
		return slices.ContainsFunc(failoversOf(m), func(f *raftfsm.Failover) bool { return f.OperationID == id })
	})
}

func switchover(name, id string) *command {
	return &command{
		kind:      "switchover",
		subject:   name + " " + id,
		isApplied: hasOperation(name, id),
		send: func(ctx context.Context, s services) (revisioned, error) {
			stream, err := s.SwitchoverMaster(ctx, &sentinelv1.SwitchoverMasterRequest{Name: name, RequestId: id})
			if err != nil {
				return nil, err
			}
			return stream.Recv()
		},
	}
}

func forceFailover(name, id string) *command {
	return &command{
		kind:           "forced failover",
		discardsDataOf: name,
		subject:        name + " " + id,
		isApplied:      hasOperation(name, id),
		send: func(ctx context.Context, s services) (revisioned, error) {
			return s.FailoverMaster(ctx, &sentinelv1.FailoverMasterRequest{Name: name, RequestId: id, Force: true})
		},
	}
}

func setTimeout(name string, d time.Duration) *command {
	return &command{
		kind: "set", subject: "failover-timeout of " + name,
		isApplied: masterMatches(name, func(m *raftfsm.Master) bool { return m.Options.FailoverTimeout == d }),
		send: func(ctx context.Context, s services) (revisioned, error) {
			return s.UpdateMaster(ctx,
				&sentinelv1.UpdateMasterRequest{
					Name: name, Options: &sentinelv1.MasterOptions{FailoverTimeoutMs: new(d.Milliseconds())},
				})
		},
	}
}

func hasSpare(want bool) func(*raftfsm.State) bool {
	return func(s *raftfsm.State) bool {
		_, ok := s.Master(spare)
		return ok == want
	}
}

func monitorSpare() *command {
	return &command{
		kind:      "monitor",
		subject:   spare,
		isApplied: hasSpare(true),
		send: func(ctx context.Context, s services) (revisioned, error) {
			return s.MonitorMaster(ctx,
				&sentinelv1.MonitorMasterRequest{
					Name:    spare,
					Address: protoAddr(spareAddr),
					Options: &sentinelv1.MasterOptions{Quorum: new(int32(2))},
				})
		},
	}
}

func removeSpare() *command {
	return &command{
		kind:      "remove",
		subject:   spare,
		isApplied: hasSpare(false),
		send: func(ctx context.Context, s services) (revisioned, error) {
			return s.RemoveMaster(ctx, &sentinelv1.RemoveMasterRequest{Name: spare})
		},
	}
}

func pauseGroup(name, reason string) *command {
	return &command{
		kind: "pause", subject: "pause of " + name,
		isApplied: masterMatches(name, func(m *raftfsm.Master) bool {
			return m.Pause != nil && m.Pause.Reason == reason
		}),
		send: func(ctx context.Context, s services) (revisioned, error) {
			return s.PauseMaster(ctx, &sentinelv1.PauseMasterRequest{Name: name, Reason: reason})
		},
	}
}

func resumeGroup(name string) *command {
	return &command{
		kind: "resume", subject: "pause of " + name,
		isApplied: masterMatches(name, func(m *raftfsm.Master) bool { return m.Pause == nil }),
		send: func(ctx context.Context, s services) (revisioned, error) {
			return s.ResumeMaster(ctx, &sentinelv1.ResumeMasterRequest{Name: name})
		},
	}
}

// resolveHold returns a command that makes the instances of a held group replicate from the
// recorded master. The command also ends a pause.
func resolveHold(name string) *command {
	o := resumeGroup(name)
	o.kind, o.discardsDataOf = "resolve a hold", name
	o.send = func(ctx context.Context, s services) (revisioned, error) {
		return s.ResumeMaster(ctx, &sentinelv1.ResumeMasterRequest{Name: name, Enforce: true})
	}
	return o
}

func startMaintenance(name string, a raftfsm.Addr, reason string) *command {
	return &command{
		kind: "start maintenance", subject: "maintenance of " + a.String(),
		isApplied: masterMatches(name, func(m *raftfsm.Master) bool { return m.InMaintenance(a) }),
		send: func(ctx context.Context, s services) (revisioned, error) {
			return s.StartMaintenance(ctx, &sentinelv1.StartMaintenanceRequest{Instance: protoAddr(a), Reason: reason})
		},
	}
}

func endMaintenance(name string, a raftfsm.Addr) *command {
	return &command{
		kind: "end maintenance", subject: "maintenance of " + a.String(),
		isApplied: masterMatches(name, func(m *raftfsm.Master) bool {
			return !m.InMaintenance(a) || m.InstanceRef(a).Maintenance.Actor == "" // The cluster may begin its own.
		}),
		send: func(ctx context.Context, s services) (revisioned, error) {
			return s.EndMaintenance(ctx, &sentinelv1.EndMaintenanceRequest{Instance: protoAddr(a)})
		},
	}
}

// reclaimAddress follows the advice for an instance that the cluster has put into maintenance because of
// unknown keys: it makes the instance a replica, which deletes those keys.
func (w *harness) reclaimAddress(m *raftfsm.Master, a raftfsm.Addr) *command {
	o := endMaintenance(m.Name, a)
	end := o.send
	o.kind, o.discardsDataOf = "reclaim an address", m.Name
	o.send = func(ctx context.Context, s services) (revisioned, error) {
		w.redis.Instance(a).Replicate(m.Address)
		return end(ctx, s)
	}
	return o
}

// discardQuarantine returns a command that discards the data of a quarantined instance. A later
// quarantine of the same instance is a different subject.
func discardQuarantine(name string, in raftfsm.Instance) *command {
	return &command{
		kind: "discard quarantine", subject: fmt.Sprint("quarantine of ", in.Addr, " since ", in.Quarantine.SinceMs),
		discardsDataOf: name,
		isApplied: masterMatches(name, func(m *raftfsm.Master) bool {
			return !m.Quarantined(in.Addr) || m.InstanceRef(in.Addr).Quarantine.SinceMs != in.Quarantine.SinceMs
		}),
		send: func(ctx context.Context, s services) (revisioned, error) {
			return s.DiscardQuarantine(ctx,
				&sentinelv1.DiscardQuarantineRequest{Name: name, Instance: protoAddr(in.Addr)})
		},
	}
}

func isMember(s *raftfsm.State, raftID string) bool {
	return slices.ContainsFunc(s.Servers(), func(v raftfsm.Server) bool { return v.ID == raftID })
}

func drain(raftID string) *command {
	return &command{
		kind: "drain node", subject: "drain of " + raftID,
		isApplied: func(s *raftfsm.State) bool { return s.Drained(raftID) || !isMember(s, raftID) },
		send: func(ctx context.Context, s services) (revisioned, error) {
			return s.DrainNode(ctx, &sentinelv1.DrainNodeRequest{Node: raftID})
		},
	}
}

func undrain(raftID string) *command {
	return &command{
		kind: "undrain node", subject: "drain of " + raftID,
		isApplied: func(s *raftfsm.State) bool { return !s.Drained(raftID) },
		send: func(ctx context.Context, s services) (revisioned, error) {
			return s.UndrainNode(ctx, &sentinelv1.UndrainNodeRequest{Node: raftID})
		},
	}
}

func removeMember(raftID string) *command {
	return &command{
		kind: "remove node", subject: "member " + raftID,
		isApplied: func(s *raftfsm.State) bool { return !isMember(s, raftID) },
		send: func(ctx context.Context, s services) (revisioned, error) {
			return s.RemoveNode(ctx, &sentinelv1.RemoveNodeRequest{Node: raftID})
		},
	}
}

func transferLeadership() *command {
	return &command{
		kind:    "transfer leadership",
		subject: "leadership",
		send: func(ctx context.Context, s services) (revisioned, error) {
			return s.TransferLeadership(ctx, &sentinelv1.TransferLeadershipRequest{})
		},
	}
}
