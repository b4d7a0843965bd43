package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// The functions of this file return one order each: its call, and what the state shows afterwards.

// spare names the master that operators add and remove. No fault is aimed at its instance.
const spare = "spare"

var spareAddr = raftfsm.Addr{Host: "10.7.0.1", Port: 6379}

func protoAddr(a raftfsm.Addr) *sentinelv1.Address {
	return &sentinelv1.Address{Host: a.Host, Port: uint32(a.Port)}
}

// inMaster returns whether a state has a master, and shows holds for it.
func inMaster(name string, shows func(*raftfsm.Master) bool) func(*raftfsm.State) bool {
	return func(s *raftfsm.State) bool {
		m, ok := s.Master(name)
		return ok && shows(m)
	}
}

// failoversOf returns the failovers of a master, the open one last.
func failoversOf(m *raftfsm.Master) []*raftfsm.Failover {
	if m.Failover == nil {
		return m.History
	}
	return append(slices.Clip(m.History), m.Failover)
}

func hasOperation(name, id string) func(*raftfsm.State) bool {
	return inMaster(name, func(m *raftfsm.Master) bool {
		return slices.ContainsFunc(failoversOf(m), func(f *raftfsm.Failover) bool { return f.OperationID == id })
	})
}

func switchover(name, id string) *order {
	return &order{kind: "switchover", subject: name + " " + id, shows: hasOperation(name, id), send: func(ctx context.Context, s services) (revisioned, error) {
		stream, err := s.SwitchoverMaster(ctx, &sentinelv1.SwitchoverMasterRequest{Name: name, RequestId: id})
		if err != nil {
			return nil, err
		}
		return stream.Recv()
	}}
}

func forceFailover(name, id string) *order {
	return &order{kind: "forced failover", subject: name + " " + id, shows: hasOperation(name, id), send: func(ctx context.Context, s services) (revisioned, error) {
		return s.FailoverMaster(ctx, &sentinelv1.FailoverMasterRequest{Name: name, RequestId: id, Force: true})
	}}
}

func setTimeout(name string, d time.Duration) *order {
	return &order{
		kind: "set", subject: "failover-timeout of " + name,
		shows: inMaster(name, func(m *raftfsm.Master) bool { return m.Options.FailoverTimeout == d }),
		send: func(ctx context.Context, s services) (revisioned, error) {
			return s.UpdateMaster(ctx, &sentinelv1.UpdateMasterRequest{Name: name, Options: &sentinelv1.MasterOptions{FailoverTimeoutMs: new(d.Milliseconds())}})
		},
	}
}

func hasSpare(want bool) func(*raftfsm.State) bool {
	return func(s *raftfsm.State) bool {
		_, ok := s.Master(spare)
		return ok == want
	}
}

func monitorSpare() *order {
	return &order{kind: "monitor", subject: spare, shows: hasSpare(true), send: func(ctx context.Context, s services) (revisioned, error) {
		return s.MonitorMaster(ctx, &sentinelv1.MonitorMasterRequest{Name: spare, Address: protoAddr(spareAddr), Options: &sentinelv1.MasterOptions{Quorum: new(int32(2))}})
	}}
}

func removeSpare() *order {
	return &order{kind: "remove", subject: spare, shows: hasSpare(false), send: func(ctx context.Context, s services) (revisioned, error) {
		return s.RemoveMaster(ctx, &sentinelv1.RemoveMasterRequest{Name: spare})
	}}
}

func pauseGroup(name, reason string) *order {
	return &order{
		kind: "pause", subject: "pause of " + name,
		shows: inMaster(name, func(m *raftfsm.Master) bool { return m.Pause != nil && m.Pause.Reason == reason }),
		send: func(ctx context.Context, s services) (revisioned, error) {
			return s.PauseMaster(ctx, &sentinelv1.PauseMasterRequest{Name: name, Reason: reason})
		},
	}
}

func resumeGroup(name string) *order {
	return &order{
		kind: "resume", subject: "pause of " + name,
		shows: inMaster(name, func(m *raftfsm.Master) bool { return m.Pause == nil }),
		send: func(ctx context.Context, s services) (revisioned, error) {
			return s.ResumeMaster(ctx, &sentinelv1.ResumeMasterRequest{Name: name})
		},
	}
}

// settle has the instances of a held group follow the committed master. It ends a pause too.
func settle(name string) *order {
	o := resumeGroup(name)
	o.kind = "settle a hold"
	o.send = func(ctx context.Context, s services) (revisioned, error) {
		return s.ResumeMaster(ctx, &sentinelv1.ResumeMasterRequest{Name: name, Enforce: true})
	}
	return o
}

func startMaintenance(name string, a raftfsm.Addr, reason string) *order {
	return &order{
		kind: "start maintenance", subject: "maintenance of " + a.String(),
		shows: inMaster(name, func(m *raftfsm.Master) bool { return m.InMaintenance(a) }),
		send: func(ctx context.Context, s services) (revisioned, error) {
			return s.StartMaintenance(ctx, &sentinelv1.StartMaintenanceRequest{Instance: protoAddr(a), Reason: reason})
		},
	}
}

func endMaintenance(name string, a raftfsm.Addr) *order {
	return &order{
		kind: "end maintenance", subject: "maintenance of " + a.String(),
		shows: inMaster(name, func(m *raftfsm.Master) bool { return !m.InMaintenance(a) }),
		send: func(ctx context.Context, s services) (revisioned, error) {
			return s.EndMaintenance(ctx, &sentinelv1.EndMaintenanceRequest{Instance: protoAddr(a)})
		},
	}
}

// discard gives up the data of a quarantined instance. The instance may be quarantined again later, which is another quarantine.
func discard(name string, in raftfsm.Instance) *order {
	return &order{
		kind: "discard quarantine", subject: fmt.Sprint("quarantine of ", in.Addr, " since ", in.Quarantine.SinceMs),
		shows: inMaster(name, func(m *raftfsm.Master) bool {
			return !m.Quarantined(in.Addr) || m.InstanceRef(in.Addr).Quarantine.SinceMs != in.Quarantine.SinceMs
		}),
		send: func(ctx context.Context, s services) (revisioned, error) {
			return s.DiscardQuarantine(ctx, &sentinelv1.DiscardQuarantineRequest{Name: name, Instance: protoAddr(in.Addr)})
		},
	}
}

func isMember(s *raftfsm.State, raftID string) bool {
	return slices.ContainsFunc(s.Servers(), func(v raftfsm.Server) bool { return v.ID == raftID })
}

func drain(raftID string) *order {
	return &order{
		kind: "drain node", subject: "drain of " + raftID,
		shows: func(s *raftfsm.State) bool { return s.Drained(raftID) || !isMember(s, raftID) },
		send: func(ctx context.Context, s services) (revisioned, error) {
			return s.DrainNode(ctx, &sentinelv1.DrainNodeRequest{Node: raftID})
		},
	}
}

func undrain(raftID string) *order {
	return &order{
		kind: "undrain node", subject: "drain of " + raftID,
		shows: func(s *raftfsm.State) bool { return !s.Drained(raftID) },
		send: func(ctx context.Context, s services) (revisioned, error) {
			return s.UndrainNode(ctx, &sentinelv1.UndrainNodeRequest{Node: raftID})
		},
	}
}

func removeMember(raftID string) *order {
	return &order{
		kind: "remove node", subject: "member " + raftID,
		shows: func(s *raftfsm.State) bool { return !isMember(s, raftID) },
		send: func(ctx context.Context, s services) (revisioned, error) {
			return s.RemoveNode(ctx, &sentinelv1.RemoveNodeRequest{Node: raftID})
		},
	}
}

func transferLeadership() *order {
	return &order{kind: "transfer leadership", subject: "leadership", send: func(ctx context.Context, s services) (revisioned, error) {
		return s.TransferLeadership(ctx, &sentinelv1.TransferLeadershipRequest{})
	}}
}
