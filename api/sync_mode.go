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
	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// promiseWait limits how long a change waits until synchronous mode is in effect, and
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

// checkSyncMode returns an error if the master m cannot work with the wanted value of
// sync-replication: strict mode has too few replicas, or a standalone proxy could not hold replies.
func (s *adminService) checkSyncMode(
	ctx context.Context,
	st *raftfsm.State,
	m *raftfsm.Master,
	wanted raftfsm.Options,
) *apierror.Error {
	if !wanted.Synchronous() || wanted.SyncReplication == m.Options.SyncReplication {
		return nil
	}
	if n := s.countPromotable(m); wanted.SyncReplication == raftfsm.SyncStrict && n < 2 {
		return syncRefusal("%s strict needs two replicas that can be promoted, but master %s has %d, so replies "+
			"would stop after a failover; add a replica, or set the option to on", raftfsm.SyncOption, m.Name, n)
	}
	lists, _ := s.listAllProxies(ctx, st)
	for _, list := range lists {
		for _, p := range list.GetStandaloneProxies() {
			switch {
			case p.GetMaster() != m.Name:
			case p.GetUnidentified():
				return syncRefusal("the client at %s watches master %s through node %s, and may be a standalone "+
					"proxy of v0.13.0 or earlier, which would not hold replies; upgrade it, unless it is an application",
					p.GetAddress(), m.Name, list.GetNodeId())
			case !p.GetHasCredentials():
				return syncRefusal("standalone proxy %s (%s) has no Redis credentials, so it would stop serving "+
					"master %s; restart it with --redis-password-file FILE or --redis-no-password",
					p.GetName(), p.GetAddress(), m.Name)
			}
		}
	}
	return nil
}

func syncRefusal(format string, args ...any) *apierror.Error {
	return apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_UNSPECIFIED, format, args...)
}

// countPromotable returns how many replicas of m are in service, and are not known to be down or to
// have priority 0.
func (s *adminService) countPromotable(m *raftfsm.Master) (n int) {
	for _, in := range m.Replicas() {
		o := s.reader.observe(in.Addr)
		if in.Maintenance == nil && in.Quarantine == nil && !o.Down && (o.Info == nil || o.Info.Priority > 0) {
			n++
		}
	}
	return n
}

// setsSyncOption reports whether values include the option sync-replication.
func setsSyncOption(values []*raftlogv1.OptionValue) bool {
	return slices.ContainsFunc(values, func(v *raftlogv1.OptionValue) bool { return v.GetName() == raftfsm.SyncOption })
}

// awaitPromise waits until synchronous mode is in effect for the named master. If that takes too
// long, it returns an error with the last obstacle.
func (s *adminService) awaitPromise(ctx context.Context, name string) *apierror.Error {
	ctx, cancel := context.WithTimeout(ctx, promiseWait)
	defer cancel()
	obstacle := s.promiseObstacle(ctx, name)
	for obstacle != nil {
		select {
		case <-ctx.Done():
			// This is no refusal, because the change has been committed.
			return apierror.New(codes.DeadlineExceeded, sentinelv1.ErrorReason_ERROR_REASON_UNSPECIFIED,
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
