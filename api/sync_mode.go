package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/preflight"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// promiseWait limits how long a change waits in a LAN until synchronous mode is in effect, and
	// promisePollInterval is the interval between two checks.
	promiseWait         = 4 * time.Second
	promisePollInterval = 25 * time.Millisecond
)

// listAllProxies returns the proxies of every node that responds, and the names of the other nodes.
// Both results are sorted by node name.
func (s *adminService) listAllProxies(
	ctx context.Context,
	st *raftfsm.State,
) (lists []*sentinelv1.ListProxiesResponse, unreachable []string) {
	request := &sentinelv1.ListProxiesRequest{}
	own, _ := s.ListProxies(ctx, request) // It never fails.
	lists = append(lists, own)
	var mu sync.Mutex
	for node, err := range s.proxyChecker.forwarder.callOtherMembers(ctx, st, portCheckTimeout,
		func(ctx context.Context, _ *raftfsm.Node, conn *grpc.ClientConn) error {
			theirs, err := sentinelv1.NewAdminServiceClient(conn).ListProxies(ctx, request)
			if err == nil {
				mu.Lock()
				defer mu.Unlock()
				lists = append(lists, theirs)
			}
			return err
		}) {
		if err != nil {
			unreachable = append(unreachable, node)
		}
	}
	slices.SortFunc(lists, func(a, b *sentinelv1.ListProxiesResponse) int {
		return strings.Compare(a.GetNodeId(), b.GetNodeId())
	})
	slices.Sort(unreachable)
	return lists, unreachable
}

// checkSyncMode refuses a change of sync-replication, unless forced, if the master m cannot work with
// the wanted value: strict mode has too few replicas, or a standalone proxy could not hold replies.
func (s *adminService) checkSyncMode(
	ctx context.Context,
	st *raftfsm.State,
	report *preflight.Report,
	m *raftfsm.Master,
	wanted raftfsm.Options,
) error {
	if wanted.SyncReplication == m.Options.SyncReplication && wanted.CrossZoneFailover == m.Options.CrossZoneFailover {
		return nil
	}
	if err := report.CheckStrictReplicas(m.Name, wanted, s.countPromotable(m, wanted), m.MayBeStale()); err != nil {
		return err
	}
	return s.checkStandaloneProxies(ctx, st, report, m.Name, wanted)
}

// checkStandaloneProxies refuses synchronous mode, unless forced, if a standalone proxy of the named
// master could not hold replies.
func (s *adminService) checkStandaloneProxies(
	ctx context.Context,
	st *raftfsm.State,
	report *preflight.Report,
	name string,
	wanted raftfsm.Options,
) error {
	if !wanted.Synchronous() {
		return nil
	}
	refuse := func(format string, args ...any) error {
		return report.RefuseUnlessForced(
			apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_UNSPECIFIED, format, args...))
	}
	lists, _ := s.listAllProxies(ctx, st)
	for _, list := range lists {
		for _, p := range list.GetStandaloneProxies() {
			switch {
			case p.GetMaster() != name:
			case p.GetUnidentified():
				return refuse("the client at %s watches master %s through node %s, and may be a standalone "+
					"proxy of v0.13.0 or earlier, which would not hold replies; upgrade it, unless it is an application",
					p.GetAddress(), name, list.GetNodeId())
			case !p.GetHasCredentials():
				return refuse("standalone proxy %s (%s) has no Redis credentials, so it would stop serving "+
					"master %s; restart it with --redis-password-file FILE or --redis-no-password",
					p.GetName(), p.GetAddress(), name)
			case len(p.GetHiddenCommands()) > 0:
				return refuse("standalone proxy %s (%s) may not get the names of the renamed commands %s, so it "+
					"would stop serving master %s; restart it with --login USER, and give that user a password "+
					"and only the permissions of a proxy",
					p.GetName(), p.GetAddress(), strings.Join(p.GetHiddenCommands(), ", "), name)
			}
		}
	}
	return nil
}

// countPromotable returns how many replicas of m are in service, and are not known to be down or
// never promotable. It omits those that cross-zone-failover would exclude under the wanted options.
func (s *adminService) countPromotable(m *raftfsm.Master, wanted raftfsm.Options) int {
	after := *m
	after.Options = wanted
	return candidates.PossibleMembers(&after, m.Address, func(in raftfsm.Instance) bool {
		return candidates.MayJoinSyncSet(m, in, new(s.reader.observe(in.Addr)))
	})
}

// awaitPromise waits until synchronous mode is in effect for the named master. If that takes too
// long, it returns an error with the last obstacle.
func (s *adminService) awaitPromise(ctx context.Context, name string) *apierror.Error {
	limit := s.node.Status().Delays.ForChange(promiseWait)
	if m, ok := s.node.State().Master(name); ok {
		master := s.reader.observe(m.Address)
		limit = master.Timeout(limit)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	obstacle := s.promiseObstacle(ctx, name)
	for obstacle != nil {
		select {
		case <-ctx.Done():
			// This is no refusal, because the change has been committed.
			return apierror.New(codes.DeadlineExceeded, sentinelv1.ErrorReason_ERROR_REASON_SYNC_PENDING,
				"%s is set, but acknowledged writes are not protected yet: %v; "+
					"repeat the command to check again", raftfsm.SyncOption, obstacle)
		case <-time.After(promisePollInterval):
		}
		// A check that was interrupted would blame the nodes.
		if next := s.promiseObstacle(ctx, name); next == nil || ctx.Err() == nil {
			obstacle = next
		}
	}
	return nil
}

// syncSetupWarnings returns a warning for each of the doctor's findings that keeps the promise from
// applying to the named master, and one for the facts that could not be checked.
func (s *adminService) syncSetupWarnings(ctx context.Context, name string) (warnings []string) {
	st := s.node.State()
	m, ok := st.Master(name)
	if !ok || m.Sync == nil || s.examiner == nil {
		return nil
	}
	found, unknown := s.examiner.CheckSyncSetup(ctx, st, m)
	for _, f := range found {
		warnings = append(warnings, fmt.Sprintf("%s (%s)", f.What, f.Code))
	}
	if len(unknown) > 0 {
		warnings = append(warnings, "could not check "+text.JoinFirstFew(unknown, ", "))
	}
	if len(warnings) == 0 {
		return nil
	}
	return append(warnings, "for the impact and the fixes, run: sentinelctl doctor "+text.Args(name))
}

// syncSetupUnchecked returns the warning for a new master in synchronous mode. Its replicas have not
// been discovered yet, so the list of [adminService.syncSetupWarnings] would be incomplete.
func syncSetupUnchecked(name string) string {
	return "direct clients, unsafe restarts and a small backlog weaken synchronous mode; to check for them, run: " +
		"sentinelctl doctor " + text.Args(name)
}

// promiseObstacle returns why a failover of the named master could still lose acknowledged writes,
// or nil if the set has a member and every proxy has passed a barrier under the current set.
func (s *adminService) promiseObstacle(ctx context.Context, name string) error {
	st := s.node.State()
	m, ok := st.Master(name)
	switch {
	case !ok || m.Sync == nil:
		return errors.New("another command has turned the option off or removed the master")
	case len(m.Sync.Members()) == 0:
		return errors.New("no replica is in sync")
	}
	lists, unreachable := s.listAllProxies(ctx, st)
	if len(unreachable) > 0 {
		return fmt.Errorf("the proxies of %s may not know of the change, because the node is unreachable",
			text.JoinFirstFew(unreachable, ", "))
	}
	for _, list := range lists {
		for _, p := range list.GetProxies() {
			if p.GetName() == name && p.GetTo() != raftfsm.ProxyReplicas && p.GetSyncVersion() < m.Sync.Version {
				return notHolding("the proxy of node "+list.GetNodeId(), p.GetSyncError())
			}
		}
		for _, p := range list.GetStandaloneProxies() {
			if p.GetMaster() == name && !p.GetUnidentified() && p.GetSyncVersion() < m.Sync.Version {
				return notHolding("standalone proxy "+p.GetName(), p.GetSyncError())
			}
		}
	}
	return nil
}

// notHolding returns the obstacle for a proxy that has not passed a barrier. why may be empty.
func notHolding(proxy, why string) error {
	if why == "" {
		return fmt.Errorf("%s has not passed a barrier", proxy)
	}
	return fmt.Errorf("%s has not passed a barrier (%s)", proxy, why)
}
