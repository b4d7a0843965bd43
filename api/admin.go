package api

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/access"
	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/change"
	"github.com/raftsentinel/raftsentinel/api/drain"
	"github.com/raftsentinel/raftsentinel/api/maintenance"
	"github.com/raftsentinel/raftsentinel/api/policy"
	"github.com/raftsentinel/raftsentinel/api/preflight"
	"github.com/raftsentinel/raftsentinel/api/request"
	"github.com/raftsentinel/raftsentinel/config/options"
	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// adminService implements AdminService, which manages masters, instances, users and proxies.
type adminService struct {
	sentinelv1.UnimplementedAdminServiceServer

	node            Node
	failovers       Failovers
	access          *access.Gate
	proxies         Proxies
	scriptsReconfig bool
	allowedScripts  []string
	checkScript     func(path string) error
	checker         *preflight.Checker
	errs            *errorMapper
	reader          *stateReader
	committer       *committer
	watchLoop       *watchLoop
	starter         *failoverStarter
	maintenance     *maintenance.Manager
	hostDrains      *drain.Hosts
	users           *userManager
	proxyChecker    *proxyChecker
	standalone      *standaloneProxies
	// readMemory is [Options.ReadMemory].
	readMemory func(context.Context, []raftfsm.Addr)
	// examiner is nil unless [Server.SetExaminer] was called.
	examiner Examiner
}

// MonitorMaster inspects an instance and starts monitoring it as a master. An unreachable instance
// causes only a warning. If Redis Sentinels still monitor the instance, the master starts paused.
// Repeating the request with the same options changes nothing.
func (s *adminService) MonitorMaster(
	ctx context.Context,
	req *sentinelv1.MonitorMasterRequest,
) (*sentinelv1.MonitorMasterResponse, error) {
	monitor, opts, err := parseMonitorRequest(req)
	if err != nil {
		return nil, err
	}
	name, addr := monitor.GetName(), raftfsm.AddrOf(monitor.GetAddress())
	base, err := s.reader.readForChange(ctx)
	if err != nil {
		return nil, err
	}
	applyDefaultCrashAfter(base, monitor, opts)
	if m, ok := base.Master(name); ok {
		err = checkSameOptions(base, m, addr, monitor.GetOptions())
	} else {
		err = s.checkOptionChanges(base, name, raftfsm.Options{}, opts)
	}
	if err != nil {
		return nil, err
	}
	report := preflight.Report{Force: req.GetForce()}
	out, err := s.committer.Commit(ctx, base, change.Request{
		Command: &raftlogv1.Command{Op: &raftlogv1.Command_Monitor{Monitor: monitor}},
		Master:  name, ExpectedRevision: req.GetExpectedRevision(), ValidateOnly: req.GetValidateOnly(),
		Preflight: func(ctx context.Context, st *raftfsm.State) error {
			if err := s.proxyChecker.checkAnnounced(ctx, st, &report, name, opts); err != nil {
				return err
			}
			if err := s.checkStandaloneProxies(ctx, st, &report, name, opts); err != nil {
				return err
			}
			return s.checker.CheckMonitor(ctx, st, &report, monitor, opts)
		},
	})
	if err != nil {
		return nil, err
	}
	s.committer.LogChange(ctx, "monitor", name, out, req.GetValidateOnly())
	if opts.Synchronous() && out.Changed && !req.GetValidateOnly() {
		report.Warnings = append(report.Warnings, syncSetupUnchecked(name))
	}
	if out.Changed {
		report.Warnings = append(report.Warnings, configRewriteWarning(name, raftfsm.DefaultOptions(), opts)...)
	}
	report.Warnings = append(report.Warnings, temporaryOffWarning(base, opts, monitor.GetOptions())...)
	return &sentinelv1.MonitorMasterResponse{
		ClusterId: out.State.Cluster().PublicID, Revision: out.Index, Changed: out.Changed,
		Master:   s.reader.MasterMessage(out.State, name),
		Warnings: append(report.Warnings, quorumWarning(out.State, name)...),
	}, nil
}

// parseMonitorRequest validates the parts of a request that do not depend on the state. It returns
// the command and the options that the new master would have.
func parseMonitorRequest(req *sentinelv1.MonitorMasterRequest) (*raftlogv1.Monitor, raftfsm.Options, error) {
	none, name := raftfsm.Options{}, req.GetName()
	if len(name) > apierror.MaxEcho {
		return nil, none, apierror.Invalid("master name %s is %d bytes long; the limit is %d", apierror.Echo(name),
			len(name), apierror.MaxEcho)
	}
	if err := raftfsm.CheckNewName(name); err != nil {
		return nil, none, apierror.Invalid("%v", err)
	}
	addr, err := parseInstanceAddress("master "+name, req.GetAddress())
	if err != nil {
		return nil, none, err
	}
	m := &raftlogv1.Monitor{
		Name: name, Address: addr.Proto(), Options: monitorOptionValues(req.GetOptions()),
		PausedReason: req.GetPausedReason(), Epoch: req.GetEpoch(), AddReplicas: req.GetAddReplicas(),
	}
	opts, err := raftfsm.DefaultOptions().With(m.GetOptions())
	switch {
	case err != nil:
		return nil, none, apierror.Invalid("master %s: %v", name, err)
	case opts.Quorum < 1:
		return nil, none, apierror.Invalid("master %s: options.quorum is required: 1 or greater", name)
	}
	if err := request.CheckText("paused_reason", req.GetPausedReason(), request.MaxReason); err != nil {
		return nil, none, err
	}
	if until := req.GetPausedUntil(); until != nil {
		if m.GetPausedReason() == "" || until.AsTime().UnixMilli() <= 0 ||
			time.Until(until.AsTime()) > request.MaxDuration {
			return nil, none,
				apierror.Invalid("paused_until: requires a paused_reason and a time within the next ten years")
		}
		m.PausedUntilMs = until.AsTime().UnixMilli()
	}
	for _, r := range req.GetReplicas() {
		a, err := parseInstanceAddress("replica of "+name, r)
		if err != nil {
			return nil, none, err
		}
		m.Replicas = append(m.Replicas, a.Proto())
	}
	return m, opts, nil
}

// parseInstanceAddress is [parseAddress] for a Redis instance that is to be monitored. It also
// rejects a malformed IP address, and an unspecified address such as 0.0.0.0, which each node would
// treat as its own machine. A loopback address is accepted. what names the field in errors.
func parseInstanceAddress(what string, a *sentinelv1.Address) (raftfsm.Addr, error) {
	addr, err := parseAddress(what, a)
	if err != nil {
		return addr, err
	}
	if err := raftfsm.CheckHost(addr.Host); err != nil {
		return addr, apierror.Invalid("%s: %v", what, err)
	}
	return addr, nil
}

// checkSameOptions refuses to monitor an existing master again with different options. The state
// machine would refuse too, but its error does not name the options. If a is not in the group or
// values are invalid, checkSameOptions returns nil and leaves the refusal to the state machine.
func checkSameOptions(st *raftfsm.State, m *raftfsm.Master, a raftfsm.Addr, values []*raftlogv1.OptionValue) error {
	wanted, err := m.Options.With(values)
	wanted = st.StoredOptions(wanted)
	if _, member := m.Instance(a); !member || err != nil || wanted.Equal(m.Options) {
		return nil
	}
	return apierror.New(codes.AlreadyExists, sentinelv1.ErrorReason_ERROR_REASON_DUPLICATE_MASTER,
		"master %s already exists with different options (%s); use set to change them", m.Name,
		describeOptionDiff(m.Options, wanted))
}

// describeOptionDiff lists the options that differ, with both values unless the option is secret.
func describeOptionDiff(have, want raftfsm.Options) string {
	list := func(o raftfsm.Options) map[string]string {
		values := map[string]string{}
		for _, v := range o.Values() {
			values[v.GetName()] = strings.TrimPrefix(values[v.GetName()]+", "+raftfsm.OptionText(v), ", ")
		}
		return values
	}
	was, is := list(have), list(want)
	var out []string
	for _, opt := range raftfsm.OptionTable() {
		a, b := was[opt.Name], is[opt.Name]
		switch {
		case a == b:
		case opt.Secret, opt.Name == options.Rename:
			out = append(out, opt.Name)
		default:
			out = append(out, fmt.Sprintf("%s is %q, not %q", opt.Name, a, text.Shorten(b, apierror.MaxEcho)))
		}
	}
	return strings.Join(out, "; ")
}

// UpdateMaster changes the options of a master. It first tests new credentials, TLS settings,
// command names and required ACL permissions on the instances, and may refuse the change if they
// fail. It refuses a change of a script path unless this node's configuration allows it.
func (s *adminService) UpdateMaster(
	ctx context.Context,
	req *sentinelv1.UpdateMasterRequest,
) (*sentinelv1.UpdateMasterResponse, error) {
	base, err := s.reader.readForChange(ctx)
	if err != nil {
		return nil, err
	}
	m, ok := base.Master(req.GetName())
	if !ok {
		return nil, masterNotFound(req.GetName())
	}
	values, needsRevision, err := updateOptionValues(m.Options, req.GetOptions(), req.GetUpdateMask().GetPaths())
	if err != nil {
		return nil, err
	}
	wanted, err := m.Options.With(values)
	if err == nil { // The state machine refuses invalid options with its own message.
		if err := s.checkOptionChanges(base, m.Name, m.Options, wanted); err != nil {
			return nil, err
		}
	}
	if spellResetForOldNodes(base, values) {
		needsRevision = true
	}
	set := &raftlogv1.Set{Name: m.Name, Options: values, ExpectedRevision: req.GetExpectedRevision()}
	if needsRevision && set.GetExpectedRevision() == 0 {
		set.ExpectedRevision = m.Revision
	}
	report := preflight.Report{Force: req.GetForce(), OverwriteUsers: req.GetOverwriteUsers()}
	out, err := s.committer.Commit(ctx, base, change.Request{
		Command: &raftlogv1.Command{Op: &raftlogv1.Command_Set{Set: set}},
		Master:  m.Name, ExpectedRevision: req.GetExpectedRevision(), ValidateOnly: req.GetValidateOnly(),
		Preflight: func(ctx context.Context, st *raftfsm.State) error {
			if err := s.proxyChecker.checkAnnounced(ctx, st, &report, m.Name, wanted); err != nil {
				return err
			}
			if err := s.checkSyncMode(ctx, st, &report, m, wanted); err != nil {
				return err
			}
			return s.checker.CheckUpdate(ctx, &report, m, wanted, set)
		},
	})
	if err != nil {
		return nil, err
	}
	s.committer.LogChange(ctx, "set", m.Name, out, req.GetValidateOnly())
	if wanted.Synchronous() && preflight.SetsAnyOption(values, raftfsm.SyncOption) && !req.GetValidateOnly() {
		if unmet := s.awaitPromise(ctx, m.Name); unmet != nil {
			if !report.Force {
				return nil, unmet
			}
			report.Warnings = append(report.Warnings, unmet.Text)
		}
		report.Warnings = append(report.Warnings, s.syncSetupWarnings(ctx, m.Name)...)
	}
	return &sentinelv1.UpdateMasterResponse{
		ClusterId: out.State.Cluster().PublicID, Revision: out.Index, Changed: out.Changed,
		Master: s.reader.MasterMessage(out.State, m.Name),
		Warnings: slices.Concat(report.Warnings, quorumWarning(out.State, m.Name), crashAfterWarning(m, wanted, values),
			discardWarnings(m, wanted), configRewriteWarning(m.Name, m.Options, wanted),
			temporaryOffWarning(base, wanted, values)),
	}, nil
}

// RemoveMaster stops monitoring a master. It first waits up to a second for fencing to be undone,
// and returns a warning for each instance that stays fenced. An unknown name is an error, unless
// that master is known to have been removed or the request has allow_missing.
func (s *adminService) RemoveMaster(
	ctx context.Context,
	req *sentinelv1.RemoveMasterRequest,
) (*sentinelv1.RemoveMasterResponse, error) {
	name := req.GetName()
	base, err := s.reader.readForChange(ctx)
	if err != nil {
		return nil, err
	}
	if _, ok := base.Master(name); !ok {
		if _, removed := base.Tombstone(name); !removed && !req.GetAllowMissing() {
			return nil, masterNotFound(name)
		}
		return &sentinelv1.RemoveMasterResponse{ClusterId: base.Cluster().PublicID, Revision: base.Index()}, nil
	}
	var warnings []string
	out, err := s.committer.Commit(ctx, base, change.Request{
		Command: &raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: name}}},
		Master:  name, ExpectedRevision: req.GetExpectedRevision(), ValidateOnly: req.GetValidateOnly(),
		Preflight: func(ctx context.Context, _ *raftfsm.State) error {
			ctx, cancel := preflight.WithTimeout(ctx, unfenceTimeout)
			defer cancel()
			warnings = awaitUnfenced(ctx, s.node, name)
			return nil
		},
		Rebase: func() uint64 { return revisionAfterUnfence(base, s.node.State(), name) },
	})
	if err != nil {
		return nil, err
	}
	s.committer.LogChange(ctx, "remove", name, out, req.GetValidateOnly())
	return &sentinelv1.RemoveMasterResponse{
		ClusterId: out.State.Cluster().PublicID, Revision: out.Index, Changed: out.Changed, Warnings: warnings,
	}, nil
}

// revisionAfterUnfence returns the revision to expect after [awaitUnfenced]. Restoring the settings
// of an instance raises the master's revision, but does not conflict with the caller's request. A
// failover or a change of options during the wait is still a conflict, so the result is then the
// old revision. The master must exist in before.
func revisionAfterUnfence(before, after *raftfsm.State, name string) uint64 {
	was, _ := before.Master(name)
	m, ok := after.Master(name)
	if !ok || slices.Equal(m.OwnLimits, was.OwnLimits) {
		return was.Revision
	}
	if m.Generation != was.Generation || m.Epoch != was.Epoch || !m.Options.Equal(was.Options) {
		return was.Revision
	}
	return m.Revision
}

// unfenceTimeout is how long a request waits in [awaitUnfenced].
const unfenceTimeout = time.Second

// awaitUnfenced waits until every instance of the named master has its own min-replicas-to-write
// value back, which fencing had overwritten. It does not restore the values itself. If ctx ends
// first, it returns a warning for each instance that is still fenced.
func awaitUnfenced(ctx context.Context, node Node, name string) (warnings []string) {
	for {
		changed := node.Changed()
		m, ok := node.State().Master(name)
		if !ok || len(m.OwnLimits) == 0 {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			for _, l := range m.OwnLimits {
				warnings = append(warnings,
					fmt.Sprintf(
						"%s still has the min-replicas-to-write value set by fencing and may reject writes; set it to %d on that instance",
						l.Addr,
						l.ToWrite,
					))
			}
			return warnings
		}
	}
}

// ResetMasters marks the replicas of the masters whose names match a glob pattern as unconfirmed,
// so that those that their master no longer lists are forgotten later. Quarantined replicas are
// exempt, and it is not an error if no name matches. If the request has an expected revision, no
// matching master may have a higher one.
func (s *adminService) ResetMasters(
	ctx context.Context,
	req *sentinelv1.ResetMastersRequest,
) (*sentinelv1.ResetMastersResponse, error) {
	pattern := req.GetPattern()
	if pattern == "" {
		return nil, apierror.Invalid("pattern: must not be empty; * matches every name")
	}
	if err := request.CheckText("pattern", pattern, 256); err != nil {
		return nil, err
	}
	base, err := s.reader.readForChange(ctx)
	if err != nil {
		return nil, err
	}
	resp := &sentinelv1.ResetMastersResponse{ClusterId: base.Cluster().PublicID, Revision: base.Index()}
	for m := range base.Masters() {
		if !raftfsm.Glob(pattern, m.Name) {
			continue
		}
		if seen := req.GetExpectedRevision(); seen != 0 && m.Revision > seen {
			return nil, checkRevision(base, m.Name, seen)
		}
		resp.Names = append(resp.Names, m.Name)
	}
	if len(resp.GetNames()) == 0 {
		return resp, nil
	}
	out, err := s.committer.Commit(ctx, base, change.Request{
		Command:      &raftlogv1.Command{Op: &raftlogv1.Command_Reset_{Reset_: &raftlogv1.Reset{Pattern: pattern}}},
		ValidateOnly: req.GetValidateOnly(),
	})
	if err != nil {
		return nil, err
	}
	s.committer.LogChange(ctx, "reset", pattern, out, req.GetValidateOnly())
	resp.Revision, resp.Changed = out.Index, out.Changed
	return resp, nil
}

// ForgetReplica removes a replica from the records of its master, even if it is quarantined. The
// replica is rediscovered if the master still lists it. If the request names no master, the master
// is found by the replica's address. An unknown address is not an error. The last member of the
// in-sync set may be refused; see [policy.CheckForget].
func (s *adminService) ForgetReplica(
	ctx context.Context,
	req *sentinelv1.ForgetReplicaRequest,
) (*sentinelv1.ForgetReplicaResponse, error) {
	return change.RetryStale(func() (*sentinelv1.ForgetReplicaResponse, error) { return s.forgetReplica(ctx, req) })
}

// forgetReplica makes one attempt at ForgetReplica.
func (s *adminService) forgetReplica(
	ctx context.Context,
	req *sentinelv1.ForgetReplicaRequest,
) (*sentinelv1.ForgetReplicaResponse, error) {
	addr, err := parseAddress("replica", req.GetAddress())
	if err != nil {
		return nil, err
	}
	base, err := s.reader.readForChange(ctx)
	if err != nil {
		return nil, err
	}
	name := req.GetName()
	if name == "" {
		owner, ok := base.Owner(addr)
		if !ok {
			return &sentinelv1.ForgetReplicaResponse{ClusterId: base.Cluster().PublicID, Revision: base.Index()}, nil
		}
		name = owner.Name
	}
	m, monitored := base.Master(name)
	if !monitored {
		return nil, masterNotFound(name)
	}
	revision := req.GetExpectedRevision()
	if revision == 0 && m.Sync.HasMember(addr) {
		revision = m.Revision // Otherwise two concurrent requests could remove the last two members.
	}
	out, err := s.committer.Commit(ctx, base, change.Request{
		Command: &raftlogv1.Command{
			Op: &raftlogv1.Command_Forget{Forget: &raftlogv1.Forget{Name: name, Address: addr.Proto()}},
		},
		Master: name, ExpectedRevision: revision, ValidateOnly: req.GetValidateOnly(),
		Preflight: func(context.Context, *raftfsm.State) error {
			var observedRunID string
			if info := s.reader.observe(m.Address).Info; info != nil {
				observedRunID = info.RunID
			}
			return policy.CheckForget(m, addr, observedRunID)
		},
	})
	if err != nil {
		return nil, err
	}
	s.committer.LogChange(ctx, "forget", name, out, req.GetValidateOnly())
	resp := &sentinelv1.ForgetReplicaResponse{
		ClusterId: out.State.Cluster().PublicID, Revision: out.Index, Changed: out.Changed,
		Master: s.reader.MasterMessage(out.State, name),
	}
	if m.Quarantined(addr) {
		resp.Quarantine = quarantineMessage(m.InstanceRef(addr).Quarantine)
	}
	return resp, nil
}

// quorumWarning returns a warning if the master's quorum is larger than the number of voters.
func quorumWarning(st *raftfsm.State, name string) []string {
	m, ok := st.Master(name)
	if !ok || m.Options.Quorum <= st.Voters() {
		return nil
	}
	return []string{
		fmt.Sprintf("the quorum of %s is %d, but the cluster has only %s, so failovers must wait for more nodes",
			name, m.Options.Quorum, text.Count(st.Voters(), "voter")),
	}
}
