package preflight

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// CheckUpdate checks that the instances of m work with wanted, the options that result from set. It
// connects to them only if the update affects credentials, TLS, command names or required ACL
// permissions. It adds warnings to v, and may set KeepFormerLogin in set.
func (c *Checker) CheckUpdate(
	ctx context.Context,
	v *Report,
	m *raftfsm.Master,
	wanted raftfsm.Options,
	set *raftlogv1.Set,
) error {
	if err := c.checkRenamedCommands(ctx, v, m, wanted); err != nil {
		return err
	}
	if err := c.checkUserReplication(ctx, v, m, wanted); err != nil {
		return err
	}
	if err := c.checkOptionPermissions(ctx, v, m, wanted, set.GetOptions()); err != nil {
		return err
	}
	return c.checkCredentials(ctx, v, m, wanted, set)
}

// checkCredentials tests a new user, password or TLS setting on every instance of the group. If an
// instance rejects the new credentials, the update is refused unless it is forced or
// [Checker.canFallBack] applies.
//
// The new credentials may be the first that work and so reveal Redis Sentinels that monitor the
// group. The update is then refused, even if forced, unless the master is paused or held.
func (c *Checker) checkCredentials(
	ctx context.Context,
	v *Report,
	m *raftfsm.Master,
	o raftfsm.Options,
	set *raftlogv1.Set,
) error {
	if c.Inspector == nil || !SetsAnyOption(set.GetOptions(), "auth-user", "auth-pass", "tls") {
		return nil
	}
	inspectCtx, cancel := WithTimeout(ctx, checkTimeout)
	defer cancel()
	// Both TLS settings are tried concurrently, because a Redis without TLS never responds to a
	// handshake, which would use up all the time.
	var before []inspectResult
	var both sync.WaitGroup
	if o.TLS != m.Options.TLS {
		both.Go(func() { before = c.inspectAll(inspectCtx, m.Instances, m.Options) })
	}
	found := c.inspectAll(inspectCtx, m.Instances, o)
	both.Wait()
	var authFailed, broken []string
	var rejecting []raftfsm.Instance
	var sentinels foundSentinels
	for i, f := range found {
		a := m.Instances[i].Addr
		switch {
		case f.err != nil && before != nil && before[i].err == nil:
			broken = append(broken, fmt.Sprintf("%s (%v)", a, f.err))
		case f.err != nil:
			v.warn("%s does not respond, so the credentials could not be tested on it: %v", a, f.err)
		case f.inspection.AuthRejected != "":
			authFailed, rejecting = append(authFailed, fmt.Sprintf("%s (%s)", a, f.inspection.AuthRejected)),
				append(rejecting, m.Instances[i])
		default:
			sentinels.add(a, f.inspection.Sentinels)
		}
	}
	if len(authFailed) > 0 && o.TLS == m.Options.TLS && c.canFallBack(ctx, m, set, rejecting) {
		v.warn(
			"the new credentials are not accepted yet by %s; until they are, the nodes keep using the last credentials that worked there",
			text.JoinFirstFew(authFailed, ", "),
		)
	} else if len(authFailed) > 0 {
		v.objections = append(v.objections, newObjection(v.Force, apierror.ForceHint, authFailedError(authFailed)))
	}
	if len(broken) > 0 {
		v.objections = append(v.objections, newObjection(v.Force, apierror.ForceHint, apierror.Invalid(
			"these instances respond with the current setting, but not with tls %q: %s", o.TLS,
			text.JoinFirstFew(broken, ", "))))
	}
	if len(sentinels.list) > 0 && !m.PausedOrHeld() {
		// Force is meant for the credentials and does not override this objection. The operator can
		// always pause the master first.
		active := IdentifySentinels(ctx, c.Inspector, sentinels.at, o, sentinels.list)
		v.objections = append(v.objections, objection{Error: sentinelsActiveError(
			m.Name,
			active,
			"pause the master first, or both they and sentineld could start a failover: sentinelctl pause "+
				text.Args(m.Name),
		)})
	}
	return v.resolveObjections()
}

// SetsAnyOption reports whether values contains any of the named options.
func SetsAnyOption(values []*raftlogv1.OptionValue, options ...string) bool {
	return slices.ContainsFunc(values, func(v *raftlogv1.OptionValue) bool {
		return slices.Contains(options, v.GetName())
	})
}

// checkRenamedCommands refuses new names for PING and INFO that fail on an instance on which the
// current names work. That instance would be considered down. With Force it only adds a warning.
// Other commands are not checked.
func (c *Checker) checkRenamedCommands(ctx context.Context, v *Report, m *raftfsm.Master, o raftfsm.Options) error {
	now, next := m.Options.RenameCommand, o.RenameCommand
	if c.Inspector == nil || now["ping"] == next["ping"] && now["info"] == next["info"] {
		return nil
	}
	ctx, cancel := WithTimeout(ctx, checkTimeout)
	defer cancel()
	works := func(f inspectResult) bool {
		return f.err == nil && f.inspection.AuthRejected == "" && !slices.Contains(f.inspection.MissingCommands, "ping")
	}
	before, after := c.inspectAll(ctx, m.Instances, m.Options), c.inspectAll(ctx, m.Instances, o)
	var broken []string
	for i, in := range m.Instances {
		if works(before[i]) && !works(after[i]) {
			broken = append(broken, in.Addr.String())
		}
	}
	if len(broken) == 0 {
		return nil
	}
	return v.RefuseUnlessForced(
		apierror.Invalid(
			"rename-command: the new name for PING or INFO does not work on %s, which would then be considered down",
			text.JoinFirstFew(broken, ", "),
		),
	)
}

// checkOptionPermissions refuses the update, unless forced, if fence, keep-lost-writes, replicate-users or
// sync-replication is enabled and the Redis user does not have the ACL permissions for that option. It checks only if the
// update sets one of these options, the credentials or command names. The default of keep-lost-writes never
// causes a refusal.
func (c *Checker) checkOptionPermissions(
	ctx context.Context,
	v *Report,
	m *raftfsm.Master,
	o raftfsm.Options,
	values []*raftlogv1.OptionValue,
) error {
	needsPermissions := o.KeepLostWrites == raftfsm.KeepLostWritesOn || o.Fence || o.Synchronous() || o.ReplicateUsers
	if c.Inspector == nil || !needsPermissions ||
		!SetsAnyOption(
			values,
			"fence",
			"keep-lost-writes",
			raftfsm.SyncOption,
			raftfsm.ReplicateUsersOption,
			"auth-user",
			"auth-pass",
			"rename-command",
		) {
		return nil
	}
	ctx, cancel := WithTimeout(ctx, checkTimeout)
	defer cancel()
	return v.checkPermissions(o, m.Instances, c.inspectAll(ctx, m.Instances, o))
}

// canFallBack reports whether the nodes can keep using the current or the former credentials on
// the instances that reject the new ones. For the former credentials, it sets KeepFormerLogin in
// the command.
//
// New credentials are rejected temporarily if user and password are changed in separate steps, or
// are changed in sentineld before they are changed in Redis.
func (c *Checker) canFallBack(
	ctx context.Context,
	m *raftfsm.Master,
	set *raftlogv1.Set,
	rejecting []raftfsm.Instance,
) bool {
	// The probes show which credentials are in use on an instance that cannot be inspected now.
	needsFormer := func(o detector.Observation) bool { return o.AuthRejected || o.FormerLogin }
	if !c.anyRejects(ctx, rejecting, m.Options, needsFormer) {
		return true
	}
	former := m.Options
	former.AuthUser, former.AuthPass = former.FormerAuthUser, former.FormerAuthPass
	rejectsBoth := func(o detector.Observation) bool { return o.AuthRejected }
	set.KeepFormerLogin = former.AuthUser != "" && !c.anyRejects(ctx, rejecting, former, rejectsBoth)
	return set.GetKeepFormerLogin()
}

// anyRejects reports whether any of the instances rejects the credentials of o. A timeout or a
// closed connection is not a rejection: in that case, rejectedInProbes decides from this node's
// latest observation. Each call has its own time limit.
func (c *Checker) anyRejects(
	ctx context.Context,
	instances []raftfsm.Instance,
	o raftfsm.Options,
	rejectedInProbes func(detector.Observation) bool,
) bool {
	ctx, cancel := WithTimeout(ctx, checkTimeout)
	defer cancel()
	for i, f := range c.inspectAll(ctx, instances, o) {
		if f.inspection.AuthRejected != "" || f.err != nil && rejectedInProbes(c.Observe(instances[i].Addr)) {
			return true
		}
	}
	return false
}
