package failover_test

import (
	"context"

	"google.golang.org/grpc"
	grpccodes "google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/maintenance"
	"github.com/raftsentinel/raftsentinel/api/message"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// ctlAPI connects a process to the leader. It stands in for package api, and passes changes to the real state
// machine.
type ctlAPI struct{ *process }

func (p ctlAPI) hasLeader() bool { return p.c.leader.up && p.c.hasLeader() }

func (p ctlAPI) Master(ctx context.Context, _ string) (*sentinelv1.Master, error) {
	return exchange(ctx, p.process, "GetMaster", context.DeadlineExceeded, func() (*sentinelv1.Master, error) {
		if !p.hasLeader() {
			return nil, session.ErrNoLeader
		}
		return p.c.masterMessage(), nil
	})
}

// Explain returns no candidates. A restore with --to needs them only for its warnings.
func (p ctlAPI) Explain(context.Context, string) (*sentinelv1.ExplainMasterResponse, error) {
	return &sentinelv1.ExplainMasterResponse{}, nil
}

func (p ctlAPI) PauseMaster(
	ctx context.Context, req *sentinelv1.PauseMasterRequest, _ ...grpc.CallOption,
) (*sentinelv1.PauseMasterResponse, error) {
	command := &raftlogv1.Command{Op: &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{
		Name: req.GetName(), Reason: req.GetReason(), RestoreInstance: addrOfMessage(req.GetRestoreInstance()).Proto(),
	}}}
	request, handle := "PauseMaster", p.commit
	if req.GetValidateOnly() {
		request, handle = "validate PauseMaster", p.validate
	}
	m, err := p.change(ctx, request, req.GetExpectedRevision(), func() error { return handle(command) })
	return &sentinelv1.PauseMasterResponse{Master: m}, err
}

func (p ctlAPI) ResumeMaster(
	ctx context.Context, req *sentinelv1.ResumeMasterRequest, _ ...grpc.CallOption,
) (*sentinelv1.ResumeMasterResponse, error) {
	m, err := p.change(ctx, "ResumeMaster", req.GetExpectedRevision(), func() error {
		resume := &raftlogv1.Resume{Name: req.GetName(), FinishRestore: req.GetFinishRestore()}
		command := &raftlogv1.Command{Op: &raftlogv1.Command_Resume{Resume: resume}}
		if req.GetAdopt() == nil {
			return p.commit(command)
		}
		target := addrOfMessage(req.GetAdopt())
		resume.Adopt = target.Proto()
		return p.finishRestore(command, p.c.server(target))
	})
	return &sentinelv1.ResumeMasterResponse{Master: m}, err
}

// finishRestore commits the adoption of a restore's replica.
func (p ctlAPI) finishRestore(command *raftlogv1.Command, target *redis) error {
	if err := p.validate(command); err != nil {
		return err
	}
	if !p.c.reaches(p.c.leader, target) || target.role != raftfsm.RoleMaster {
		return apiRefusal("%s is not a master that the leader reaches", target.addr)
	}
	p.c.submit(command)
	p.c.logf("the restore has finished, and %s is the master", target.addr)
	p.c.recordFinishedRestore(target)
	return nil
}

func (p ctlAPI) StartMaintenance(
	ctx context.Context, req *sentinelv1.StartMaintenanceRequest, _ ...grpc.CallOption,
) (*sentinelv1.StartMaintenanceResponse, error) {
	m, err := p.change(ctx, "StartMaintenance", 0, func() error {
		a := addrOfMessage(req.GetInstance())
		if req.GetKeepExisting() && p.c.master().InMaintenance(a) {
			return nil
		}
		return p.commit(&raftlogv1.Command{Op: &raftlogv1.Command_Maintain{Maintain: &raftlogv1.Maintain{
			Instance: a.Proto(), Reason: req.GetReason(),
		}}})
	})
	return &sentinelv1.StartMaintenanceResponse{Master: m}, err
}

func (p ctlAPI) EndMaintenance(
	ctx context.Context, req *sentinelv1.EndMaintenanceRequest, _ ...grpc.CallOption,
) (*sentinelv1.EndMaintenanceResponse, error) {
	m, err := p.change(ctx, "EndMaintenance", 0, func() error {
		a := addrOfMessage(req.GetInstance())
		if in, known := p.c.master().Instance(a); known && !maintenance.HasReason(in, req.Reason) {
			return nil
		}
		return p.commit(&raftlogv1.Command{Op: &raftlogv1.Command_Maintain{Maintain: &raftlogv1.Maintain{
			Instance: a.Proto(), End: true,
		}}})
	})
	return &sentinelv1.EndMaintenanceResponse{Master: m}, err
}

// change sends a request that needs a leader and, unless it is 0, the given revision. It returns the master
// after the change.
func (p ctlAPI) change(
	ctx context.Context, request string, revision uint64, handle func() error,
) (*sentinelv1.Master, error) {
	return exchange(ctx, p.process, request, context.DeadlineExceeded, func() (*sentinelv1.Master, error) {
		if !p.hasLeader() {
			return nil, apierror.New(grpccodes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER, "no leader")
		}
		if revision != 0 && revision != p.c.master().Revision {
			return nil, apierror.New(grpccodes.Aborted, sentinelv1.ErrorReason_ERROR_REASON_REVISION_MISMATCH,
				"the master has another revision")
		}
		if err := handle(); err != nil {
			return nil, err
		}
		return p.c.masterMessage(), nil
	})
}

// validate returns an error if the state machine would refuse a command.
func (p ctlAPI) validate(command *raftlogv1.Command) error {
	if _, trial := raftfsm.Apply(p.c.st, p.c.st.Index()+1, command); trial.Code != raftfsm.OK {
		return apiRefusal("%s", trial.Detail)
	}
	return nil
}

func (p ctlAPI) commit(command *raftlogv1.Command) error {
	if err := p.validate(command); err != nil {
		return err
	}
	p.c.submit(command)
	return nil
}

func apiRefusal(format string, args ...any) error {
	return apierror.New(grpccodes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT, format, args...)
}

func addrOfMessage(a *sentinelv1.Address) raftfsm.Addr {
	return raftfsm.Addr{Host: a.GetHost(), Port: uint16(a.GetPort())}
}

// masterMessage returns the fields of the leader's reply to GetMaster that a restore reads.
func (c *cluster) masterMessage() *sentinelv1.Master {
	m := c.master()
	out := &sentinelv1.Master{
		Name: m.Name, Address: message.Address(m.Address), Epoch: m.Epoch, Revision: m.Revision,
		Pause: message.Pause(m.Pause), Hold: message.Pause(m.Hold),
		Options: &sentinelv1.MasterOptions{
			Fence: new(m.Options.Fence), SyncReplication: new(m.Options.SyncReplication),
			ConfigRewrite: new(m.Options.ConfigRewrite),
		},
	}
	for _, in := range m.Instances {
		out.Instances = append(out.Instances, instanceMessage(in, c.obs[in.Addr]))
	}
	if m.Failover != nil {
		out.Failover = &sentinelv1.Failover{SwitchedAt: message.Timestamp(m.Failover.SwitchedAtMs)}
	}
	if m.Sync != nil {
		out.SyncSet = &sentinelv1.SyncSet{}
		for _, r := range m.Sync.Replicas {
			out.SyncSet.Replicas = append(out.SyncSet.Replicas, &sentinelv1.SyncReplica{
				Address: message.Address(r.Addr), RunId: r.RunID, Joining: r.Joining,
				Unsuitable: !lineage.Unsuitability(c.view(), r.Addr, nil).IsZero(),
			})
		}
	}
	return out
}

func instanceMessage(in raftfsm.Instance, o detector.Observation) *sentinelv1.Instance {
	seen := &sentinelv1.Observation{Down: o.Down, Connected: o.Connected}
	if o.Info != nil {
		seen.RunId, seen.Loading, seen.LinkUp = o.Info.RunID, o.Info.Loading, o.Info.MasterLinkUp
	}
	out := &sentinelv1.Instance{
		Address: message.Address(in.Addr), RunId: in.RunID, ReplId: in.ReplID, ReplId2: in.ReplID2,
		Maintenance: message.Pause(in.Maintenance), Detached: in.Detached, Observation: seen,
	}
	if in.Quarantine != nil {
		out.Quarantine = &sentinelv1.Quarantine{}
	}
	return out
}
