package preflight

import (
	"context"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/failover/users"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// checkNewMasterUsers is [Checker.checkUserReplication] for a new master at a, and the replicas in its INFO.
func (c *Checker) checkNewMasterUsers(
	ctx context.Context, v *Report, name string, a raftfsm.Addr, master *detector.Info, o raftfsm.Options,
) error {
	instances := append(listedReplicas(master), raftfsm.Instance{Addr: a})
	return c.checkUserReplication(ctx, v, &raftfsm.Master{Name: name, Address: a, Instances: instances}, o)
}

// checkUserReplication checks the group m if the options o turn replicate-users on. It adds a warning for
// each replica whose users would change. Unless the request allows it, it refuses to delete or change a user.
func (c *Checker) checkUserReplication(ctx context.Context, v *Report, m *raftfsm.Master, o raftfsm.Options) error {
	if c.Inspector == nil || !o.ReplicateUsers || m.Options.ReplicateUsers {
		return nil
	}
	ctx, cancel := WithTimeout(ctx, checkTimeout)
	defer cancel()
	found := c.inspectAll(ctx, m.Instances, o)
	var master Inspection
	for i, in := range m.Instances {
		if err := checkSupportsUsers(in.Addr, found[i].inspection.Info); err != nil {
			return err
		}
		if in.Addr == m.Address {
			master = found[i].inspection
		}
	}
	if err := v.checkPermissions(o, m.Instances, found); err != nil {
		return err
	}
	if master.Users == nil {
		return v.RefuseUnlessForced(
			apierror.New(
				codes.FailedPrecondition,
				sentinelv1.ErrorReason_ERROR_REASON_MASTER_DOWN,
				"the users of the master %s cannot be read, so the effect of %s is unknown",
				m.Address,
				raftfsm.ReplicateUsersOption,
			),
		)
	}
	if _, problems := users.Import(m, "", master.Users); len(problems) > 0 {
		return refuseUserReplication("the master has %s", problems[0].Detail)
	}
	for _, p := range users.UnreadableUsers(m, master.Users) {
		v.warn("an instance may fail to restart after it has saved %s; change or delete that user", p)
	}
	var overwritten []string
	for i, in := range m.Instances {
		listed := found[i].inspection.Users
		if listed == nil {
			v.warn("the users of %s cannot be read now; they will be replaced with the master's", in.Addr)
			continue
		}
		if err := users.CheckDeliverable(listed, master.Users); err != nil {
			return refuseUserReplication("%v. Change or delete that user on the master first", err)
		}
		preview := users.Preview(listed, master.Users)
		if description := preview.String(); description != "" {
			v.warn("%s will %s", in.Addr, description)
		}
		if preview.Overwrites() {
			overwritten = append(overwritten, in.Addr.String()+" would "+preview.String())
		}
	}
	if len(overwritten) == 0 || v.OverwriteUsers || v.Force {
		return nil
	}
	return refuseUserReplication(
		"%s. To review and confirm this, monitor the master without the option, and run: sentinelctl set %s %s=yes",
		text.JoinFirstFew(overwritten, "; "),
		text.Args(m.Name),
		raftfsm.ReplicateUsersOption,
	)
}

// checkSupportsUsers refuses an instance whose users cannot be replicated. info is nil if it is unknown.
func checkSupportsUsers(a raftfsm.Addr, info *detector.Info) error {
	switch {
	case info == nil:
	case doctor.IsChartPod(a, info.ChartConfigFile):
		return refuseUserReplication("%s is a pod of the Helm chart, which manages the users itself", a)
	case !users.IsSupported(info.Release()):
		return refuseUserReplication("%s runs %s, but the option needs Redis 7.0 or later", a, info.Release())
	}
	return nil
}

func refuseUserReplication(format string, args ...any) error {
	return apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_USERS_NOT_REPLICABLE,
		raftfsm.ReplicateUsersOption+" was not turned on: "+format, args...)
}
