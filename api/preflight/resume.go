package preflight

import (
	"context"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// CheckResume checks that the cluster can safely manage a paused or held master again, and that an
// instance to adopt is a reachable master. It records the overridden objections in r. The master
// must exist in st.
func (c *Checker) CheckResume(ctx context.Context, st *raftfsm.State, v *Report, r *raftlogv1.Resume) error {
	m, _ := st.Master(r.GetName())
	master := m.Address
	if r.GetAdopt() != nil {
		master = raftfsm.AddrOf(r.GetAdopt())
		if err := c.checkAdopt(ctx, m, master); err != nil {
			return err
		}
		if err := c.checkAdoptUnknown(ctx, m, master); err != nil {
			return err
		}
	}
	err := c.checkReadyToResume(ctx, v, m, master)
	r.Overridden = text.Shorten(strings.Join(v.overridden, "; "), MaxReason)
	return err
}

// checkReadyToResume checks that no Redis Sentinels monitor a paused or held master, that its
// instances accept the credentials, and that they have the commands that a failover needs. master is
// the address of the master after the resume.
//
// An unresponsive instance causes only a warning, because it may be the reason for the resume.
// However, it is an objection if no instance at all could be checked for Sentinels.
func (c *Checker) checkReadyToResume(ctx context.Context, v *Report, m *raftfsm.Master, master raftfsm.Addr) error {
	if !m.PausedOrHeld() || c.Inspector == nil {
		return nil
	}
	inspectCtx, cancel := WithTimeout(ctx, checkTimeout)
	defer cancel()
	var sentinels foundSentinels
	var authFailed, missingCommands []string
	unresponsive, checked := 0, 0
	for i, f := range c.inspectAll(inspectCtx, m.Instances, m.Options) {
		a := m.Instances[i].Addr
		switch {
		case f.err != nil:
			unresponsive++
			v.MasterUnresponsive = v.MasterUnresponsive || a == master
			v.warn("%s does not respond: %v", a, f.err)
			continue
		case f.inspection.AuthRejected != "":
			authFailed = append(authFailed, fmt.Sprintf("%s (%s)", a, f.inspection.AuthRejected))
			continue
		}
		if info := f.inspection.Info; a == master && info != nil {
			v.MasterIsReplica = info.Role == raftfsm.RoleReplica
		}
		sentinels.add(a, f.inspection.Sentinels)
		v.warnUnchecked(a, f.inspection)
		if f.inspection.SentinelsUnknown == "" {
			checked++
		}
		if len(f.inspection.MissingCommands) > 0 {
			missingCommands = append(missingCommands,
				fmt.Sprintf("%s (%s)", a, strings.Join(f.inspection.MissingCommands, ", ")))
		}
	}
	if len(sentinels.list) > 0 {
		active := IdentifySentinels(ctx, c.Inspector, sentinels.at, m.Options, sentinels.list)
		v.objections = append(v.objections, newObjection(v.Force, apierror.ForceHint,
			sentinelsActiveError(m.Name, active, "stop them first, or both they and sentineld could start a failover")))
	}
	if checked == 0 && len(authFailed) == 0 {
		v.objections = append(v.objections, newObjection(v.Force, apierror.ForceHint,
			apierror.New(
				codes.FailedPrecondition,
				sentinelv1.ErrorReason_ERROR_REASON_SENTINELS_ACTIVE,
				"could not check on any instance of %s whether Redis Sentinels are still monitoring it (%s); make sure that at least one instance can be queried",
				m.Name,
				text.JoinFirstFew(v.Warnings, "; "),
			)))
	}
	if len(authFailed) > 0 {
		e := authFailedError(authFailed)
		e.Text += "; set the password first: sentinelctl set " + text.Args(m.Name) + " auth-pass=-"
		o := newObjection(v.Incomplete, IncompleteHint, e)
		if len(authFailed) == len(m.Instances)-unresponsive {
			o = objection{Error: e} // No instance could be managed, so this cannot be overridden.
		}
		v.objections = append(v.objections, o)
	}
	if len(missingCommands) > 0 {
		v.objections = append(v.objections, newObjection(v.Incomplete, IncompleteHint,
			apierror.New(
				codes.FailedPrecondition,
				sentinelv1.ErrorReason_ERROR_REASON_COMMANDS_MISSING,
				"commands required for failover are missing or renamed on %s; configure their new names: sentinelctl set %s rename-command='COMMAND NEWNAME'",
				text.JoinFirstFew(missingCommands, ", "),
				text.Args(m.Name),
			)))
	}
	return v.resolveObjections()
}

// checkAdopt refuses to adopt an instance that is unreachable, rejects the credentials or is a
// replica. Clients would be sent to that instance and could not write. Force does not override this
// refusal.
func (c *Checker) checkAdopt(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr) error {
	if c.Inspector == nil {
		return nil
	}
	ctx, cancel := WithTimeout(ctx, checkTimeout)
	defer cancel()
	why := ""
	switch seen, err := c.Inspector.Inspect(ctx, a, m.Options); {
	case err != nil:
		why = fmt.Sprintf("does not respond: %v", err)
	case seen.AuthRejected != "":
		why = fmt.Sprintf("rejects the credentials (%s)", seen.AuthRejected)
	case seen.Info == nil || seen.Info.Role == raftfsm.RoleMaster:
		return nil
	default:
		why = fmt.Sprintf("is a replica of %s:%d", seen.Info.MasterHost, seen.Info.MasterPort)
	}
	return apierror.New(
		codes.FailedPrecondition,
		sentinelv1.ErrorReason_ERROR_REASON_NOT_A_MASTER,
		"%s %s; only a master can be adopted, so nothing was changed. Adopt the current master and then switch over, or first make this instance a master by running "+
			"%s on it",
		a,
		why,
		text.PromotionCommands(m.Options.ConfigRewrite),
	)
}

// checkAdoptUnknown refuses to end a hold with a master that is not an instance of the group, unless a
// member replicates from it. All instances would resync from that master, so a mistyped
// address could erase the group's data. Force does not override this refusal.
func (c *Checker) checkAdoptUnknown(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr) error {
	if _, known := m.Instance(a); known || m.Hold == nil || c.Inspector == nil {
		return nil
	}
	ctx, cancel := WithTimeout(ctx, checkTimeout)
	defer cancel()
	for i, f := range c.inspectAll(ctx, m.Instances, m.Options) {
		if f.err != nil || f.inspection.Info == nil || !m.IsMember(m.Instances[i].Addr) {
			continue
		}
		if upstream, err := f.inspection.Info.MasterAddr(); err == nil && upstream == a {
			return nil
		}
	}
	return apierror.New(codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_INSTANCE_NOT_FOUND,
		"%s is not an instance of master %s, and no instance of that master replicates from it", a, m.Name)
}
