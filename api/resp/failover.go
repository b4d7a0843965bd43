package resp

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"

	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const errInProgress = errorReply("INPROG Failover already in progress")

// failover moves a master that is up by a switchover, which loses nothing, and forces a failover of one that is down, which
// COORDINATED never does. It answers once the failover is committed.
func (s *Server) failover(ctx context.Context, c *conn, args []string) reply {
	switch {
	case len(args) > 2:
		return arityError("sentinel|failover")
	case len(args) == 2 && !strings.EqualFold(args[1], "COORDINATED"):
		return errorReply("ERR Unknown failover option specified")
	}
	st, m, no := s.lookupMaster(c, args[0])
	switch {
	case no != nil:
		return no
	case m.Failover != nil && !m.Failover.Switched:
		return errInProgress
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	id := failoverRequestID(st, m)
	if len(args) < 2 {
		resp, err := s.admin.FailoverMaster(ctx, &sentinelv1.FailoverMasterRequest{Name: m.Name, RequestId: id})
		if api.ReasonOf(err) != sentinelv1.ErrorReason_ERROR_REASON_MASTER_HEALTHY {
			return failoverReply(resp, err)
		}
	}
	if m.Failover != nil {
		// The replicas do not all follow the new master yet: as in a Sentinel, the failover is not over. A playbook may ask every node, and
		// the next one must not move the master back.
		return errInProgress
	}
	resp, err := s.o.Switchover(ctx, &sentinelv1.SwitchoverMasterRequest{Name: m.Name, RequestId: id})
	if reason := api.ReasonOf(err); len(args) == 2 && (reason == sentinelv1.ErrorReason_ERROR_REASON_MASTER_DOWN || reason == sentinelv1.ErrorReason_ERROR_REASON_MASTER_UNSETTLED) {
		// Programs that know Valkey 9 then ask for a failover without the word.
		return errorReply("NOGOODPRIMARY " + status.Convert(err).Message() + "; nothing was changed")
	}
	return failoverReply(resp, err)
}

// failoverReply is the reply to an order for a failover, which another node, or the same client, may have given before.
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

// failoverRequestID names the next failover of a master in this state. The protocol has no ids of its own. So every order that is given before
// that failover shows in the state, on whatever node, means the same one and begins no second.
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

// failoverErrorReply has Sentinel's codes.
func failoverErrorReply(err error) reply {
	switch api.ReasonOf(err) {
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

// reset resets the masters whose names match, and counts them. Nodes are members and are not forgotten.
func (s *Server) reset(ctx context.Context, _ *conn, args []string) reply {
	if args[0] == "" { // matches no name
		return integer(0)
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	resp, err := s.admin.ResetMasters(ctx, &sentinelv1.ResetMastersRequest{Pattern: args[0]})
	if err != nil {
		return apiErrorReply(err)
	}
	return integer(len(resp.GetNames()))
}
