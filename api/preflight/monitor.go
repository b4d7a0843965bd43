package preflight

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// CheckMonitor inspects a new master with the options o, and adds warnings to v. It modifies
// monitor: the master is marked as unverified if it could not be confirmed, and paused if Redis
// Sentinels monitor it. An unreachable instance is not an error.
func (c *Checker) CheckMonitor(
	ctx context.Context,
	st *raftfsm.State,
	v *Report,
	monitor *raftlogv1.Monitor,
	o raftfsm.Options,
) error {
	if err := c.checkNewMaster(ctx, st, v, monitor.GetName(), raftfsm.AddrOf(monitor.GetAddress()), o); err != nil {
		return err
	}
	monitor.Unverified = v.unverified
	c.pauseIfSentinelsActive(ctx, v, monitor, o)
	return nil
}

// checkNewMaster checks that the instance at a is a master that can be monitored with the options
// o, and records in v the Redis Sentinels that monitor it. It only warns if the instance is
// unreachable, needs a password when none was given, or is a replica of an unreachable master.
// Force overrides its refusals, unless the instance is a Sentinel or belongs to another master.
func (c *Checker) checkNewMaster(
	ctx context.Context,
	st *raftfsm.State,
	v *Report,
	name string,
	a raftfsm.Addr,
	o raftfsm.Options,
) error {
	if a.IsLoopback() {
		warnLoopback(st, v, a)
	}
	if c.Inspector == nil {
		return nil
	}
	ctx, cancel := WithTimeout(ctx, checkTimeout)
	defer cancel()
	probeCtx, stop := context.WithCancel(ctx)
	defer stop()
	oppositeTLS := make(chan bool, 1)
	go func() { oppositeTLS <- o.TLS != "" && c.respondsWithOppositeTLS(probeCtx, a, o) }()
	seen, err := c.Inspector.Inspect(ctx, a, o)
	if err == nil {
		stop()
	}
	switch oppositeWorks := <-oppositeTLS; {
	case err != nil && oppositeWorks:
		return v.RefuseUnlessForced(
			apierror.Invalid("with tls %q, %s does not respond, but it responds with the opposite setting: %v",
				o.TLS, a, err),
		)
	case err != nil:
		v.warn("%s does not respond yet: %v", a, err)
		v.unverified = true
		return nil
	case seen.TLSError != "" && o.AuthPass.IsZero():
		v.warn("%s fails the TLS handshake: %s", a, seen.TLSError)
		return nil
	case seen.AuthRejected != "" && o.AuthPass.IsZero():
		v.warn("%s requires a password (%s); set it with: sentinelctl set %s auth-pass=-", a, seen.AuthRejected,
			text.Args(name))
		return nil
	case seen.AuthRejected != "":
		return v.RefuseUnlessForced(authFailedError([]string{fmt.Sprintf("%s (%s)", a, seen.AuthRejected)}))
	case seen.IsSentinel:
		return apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_NOT_A_MASTER,
			"%s is a Sentinel, not a Redis server; nothing was changed. Use the address of the master that it monitors",
			a)
	case seen.Info == nil:
		return nil
	}
	seen.MissingPermissions = v.warnAboutUnsavedWrites(a, seen.MissingPermissions)
	if err := v.checkPermissions(o, []raftfsm.Instance{{Addr: a}}, []inspectResult{{inspection: seen}}); err != nil {
		return err
	}
	v.warnUnchecked(a, seen)
	v.sentinels = seen.Sentinels
	if err := checkNotMonitored(st, name, a, seen.Info.RunID); err != nil {
		return err
	}
	if seen.Info.ReplicatesFromUnusedAddr() {
		v.warn("%s is a replica of the unused address %s, so it is read-only until the cluster has promoted it",
			a, raftfsm.QuarantineAddr)
		v.unverified = true
		return nil
	}
	if seen.Info.Role == raftfsm.RoleReplica {
		next, err := seen.Info.MasterAddr()
		if err == nil {
			if _, err = c.Inspector.Inspect(ctx, next, o); err != nil {
				v.warn(
					"%s is a replica of %s, which does not respond. That instance is used as the master once it responds; otherwise %s becomes the master. Error: %v",
					a,
					next,
					a,
					err,
				)
				v.unverified = true
				return nil
			}
		}
		return v.RefuseUnlessForced(notMasterError(a, seen.Info))
	}
	if err := checkLoopbackMaster(v, a, seen.Info); err != nil {
		return err
	}
	if err := c.checkNewMasterUsers(ctx, v, name, a, seen.Info, o); err != nil {
		return err
	}
	return c.checkSyncReplicas(ctx, v, name, a, seen.Info, o)
}

// respondsWithOppositeTLS reports whether an instance responds if the TLS option is inverted. An
// authentication error counts as a response. No credentials are sent, because the connection may be
// unencrypted.
func (c *Checker) respondsWithOppositeTLS(ctx context.Context, a raftfsm.Addr, o raftfsm.Options) bool {
	o.AuthUser, o.AuthPass = "", raftfsm.Secret{}
	if o.TLS == "yes" {
		o.TLS = "no"
	} else {
		o.TLS = "yes"
	}
	_, err := c.Inspector.Inspect(ctx, a, o)
	return err == nil
}

// checkNotMonitored refuses an instance that already belongs to another master under a different
// address, because the two groups would both reconfigure it. The run ID identifies the process.
func checkNotMonitored(st *raftfsm.State, name string, a raftfsm.Addr, run string) error {
	m, known := st.ProcessOwner(run, name)
	if !known {
		return nil
	}
	at := slices.IndexFunc(m.Instances, func(in raftfsm.Instance) bool { return in.RunID == run })
	return apierror.New(
		codes.AlreadyExists,
		sentinelv1.ErrorReason_ERROR_REASON_ADDRESS_TAKEN,
		"%s is the same Redis process as %s (run ID %s), which belongs to master %s and cannot also belong to master %s; nothing was changed",
		a,
		m.Instances[at].Addr,
		text.Shorten(run, apierror.MaxEcho),
		m.Name,
		name,
	)
}

// warnLoopback adds a warning for the address a, which must be a loopback address, if any node has
// a non-loopback address. Each such node would monitor an instance on its own machine.
func warnLoopback(st *raftfsm.State, v *Report, a raftfsm.Addr) {
	for n := range st.Nodes() {
		if !n.Raft.IsZero() && !n.Raft.IsLoopback() {
			v.warn("%s is a loopback address, so node %s at %s would monitor a different instance", a,
				n.NodeID, n.Raft.Host)
			return
		}
	}
}

// notMasterError is the error for monitoring a replica. Its metadata has the address of the
// replica's master, if that address is valid.
func notMasterError(a raftfsm.Addr, in *detector.Info) *apierror.Error {
	e := apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_NOT_A_MASTER,
		"%s is a replica of %s:%d; monitor that master instead", a, in.MasterHost, in.MasterPort)
	if m, err := in.MasterAddr(); err == nil {
		e.Text = fmt.Sprintf("%s is a replica of %s; monitor that master instead", a, m)
		e.Meta = map[string]string{"master": m.String()}
	}
	return e
}

// checkLoopbackMaster refuses a loopback address for a master that has remote replicas, because
// they could not replicate from that address. With Force it only adds a warning.
func checkLoopbackMaster(v *Report, a raftfsm.Addr, in *detector.Info) error {
	if !a.IsLoopback() {
		return nil
	}
	var remote []string
	for _, r := range in.Replicas {
		if !r.Addr.IsLoopback() {
			remote = append(remote, r.Addr.String())
		}
	}
	if len(remote) == 0 {
		return nil
	}
	return v.RefuseUnlessForced(apierror.New(
		codes.FailedPrecondition,
		sentinelv1.ErrorReason_ERROR_REASON_LOOPBACK_MASTER,
		"%s is a loopback address, which its remote replicas (%s) could not replicate from; use the master's network address",
		a,
		text.JoinFirstFew(remote, ", "),
	))
}

// pauseIfSentinelsActive modifies the command so that a new master starts paused if Redis Sentinels
// monitor it. A pause that the caller requested is kept but made indefinite, because a timed pause
// expires without safety checks.
func (c *Checker) pauseIfSentinelsActive(ctx context.Context, v *Report, m *raftlogv1.Monitor, o raftfsm.Options) {
	if len(v.sentinels) > 0 && m.GetPausedReason() == "" {
		m.PausedReason = SentinelsPauseReason(IdentifySentinels(ctx, c.Inspector, raftfsm.AddrOf(m.GetAddress()),
			o, v.sentinels))
		v.warn("%s was added in the paused state: %s", m.GetName(), m.GetPausedReason())
	}
	if len(v.sentinels) > 0 && m.GetPausedUntilMs() != 0 {
		m.PausedUntilMs = 0
		v.warn(
			"%s is paused indefinitely, not for the requested duration, because Redis Sentinels are still monitoring it",
			m.GetName(),
		)
	}
}
