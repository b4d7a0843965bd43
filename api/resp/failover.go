package resp

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"

	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const errInProgress = errorReply("INPROG Failover already in progress")

// failover handles SENTINEL FAILOVER. If the master is up, it starts a switchover, which loses no
// writes. If the master is down, it forces a failover, unless COORDINATED is given. It replies once
// the start of the failover is committed, without waiting for the promotion.
func (s *Server) failover(ctx context.Context, c *conn, args []string) reply {
	switch {
	case len(args) > 2:
		return arityError("sentinel|failover")
	case len(args) == 2 && !strings.EqualFold(args[1], "COORDINATED"):
		return errorReply("ERR Unknown failover option specified")
	}
	st, m, errReply := s.lookupMaster(c, args[0])
	switch {
	case errReply != nil:
		return errReply
	case m.Failover != nil && !m.Failover.Switched:
		return errInProgress
	}
	ctx, cancel := s.withChangeTimeout(ctx)
	defer cancel()
	id := failoverRequestID(st, m)
	if len(args) < 2 {
		resp, err := s.admin.FailoverMaster(ctx, &sentinelv1.FailoverMasterRequest{Name: m.Name, RequestId: id})
		if apierror.ReasonOf(err) != sentinelv1.ErrorReason_ERROR_REASON_MASTER_HEALTHY {
			return failoverReply(resp, err)
		}
	}
	if m.Failover != nil {
		// Some replicas do not replicate from the new master yet, so the failover is still in
		// progress, as in Redis Sentinel. A playbook may send the command to every node, and a
		// later request must not move the master back.
		return errInProgress
	}
	resp, err := s.o.Switchover(ctx, &sentinelv1.SwitchoverMasterRequest{Name: m.Name, RequestId: id})
	if reason := apierror.ReasonOf(err); len(args) == 2 &&
		(reason == sentinelv1.ErrorReason_ERROR_REASON_MASTER_DOWN ||
			reason == sentinelv1.ErrorReason_ERROR_REASON_MASTER_UNSETTLED) {
		// Clients written for Valkey 9 react to this code by retrying without COORDINATED.
		return errorReply("NOGOODPRIMARY " + status.Convert(err).Message() + "; nothing was changed")
	}
	return failoverReply(resp, err)
}

// failoverReply converts the result of a failover request into a reply. It is OK if this request
// started the failover. A repeated request, from this client or through another node, gets OK if
// the master was switched, NOGOODSLAVE if the failover was aborted, and otherwise INPROG.
func failoverReply(resp interface {
	GetChanged() bool
	GetFailover() *sentinelv1.Failover
}, err error,
) reply {
	if err != nil {
		return failoverErrorReply(err)
	}
	switch f := resp.GetFailover(); {
	case resp.GetChanged() || f.GetSwitched():
		return simple("OK")
	case f.GetEndedAt() != nil:
		return errorReply("NOGOODSLAVE the failover was aborted: " + f.GetEndReason())
	}
	return errInProgress
}

// failoverRequestID derives an ID for the master's next failover from the state, because the
// protocol has no request IDs. Until that failover appears in the state, every node derives the
// same ID, so repeated requests cannot start a second failover.
func failoverRequestID(st *raftfsm.State, m *raftfsm.Master) string {
	last := uint64(0)
	if n := len(m.History); n > 0 {
		last = m.History[n-1].Epoch
	}
	if m.Failover != nil {
		last = m.Failover.Epoch
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%s\x00%s\x00%d\x00%d", st.Cluster().PublicID, m.Name, m.Generation, last))
	return "sentinel-" + hex.EncodeToString(sum[:12])
}

// failoverErrorReply converts the error of a failover request into a reply with Redis Sentinel's
// error codes.
func failoverErrorReply(err error) reply {
	switch apierror.ReasonOf(err) {
	case sentinelv1.ErrorReason_ERROR_REASON_FAILOVER_IN_PROGRESS:
		return errInProgress
	case sentinelv1.ErrorReason_ERROR_REASON_NO_GOOD_REPLICA:
		return errorReply("NOGOODSLAVE No suitable replica to promote: " + status.Convert(err).Message())
	case sentinelv1.ErrorReason_ERROR_REASON_MASTER_DOWN, sentinelv1.ErrorReason_ERROR_REASON_MASTER_UNSETTLED,
		sentinelv1.ErrorReason_ERROR_REASON_FEATURE_LEVEL:
		return errorReply("NOGOODSLAVE " + status.Convert(err).Message() + "; nothing was changed")
	case sentinelv1.ErrorReason_ERROR_REASON_SENTINELS_ACTIVE:
		return errorReply("NOGOODSLAVE " + status.Convert(err).Message())
	default:
		return apiErrorReply(err)
	}
}

// resetMasters handles SENTINEL RESET, which discards the discovered state of the masters that match a
// pattern, on all nodes. It returns the number of those masters. Other nodes are Raft members, so a
// reset does not forget them.
func (s *Server) resetMasters(ctx context.Context, _ *conn, args []string) reply {
	if args[0] == "" { // An empty pattern matches no name.
		return integer(0)
	}
	ctx, cancel := s.withChangeTimeout(ctx)
	defer cancel()
	resp, err := s.admin.ResetMasters(ctx, &sentinelv1.ResetMastersRequest{Pattern: args[0]})
	if err != nil {
		return apiErrorReply(err)
	}
	return integer(len(resp.GetNames()))
}
