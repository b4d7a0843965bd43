package api

import (
	"context"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/policy"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// handoverTimeout is how long DrainNode waits for a drained leader to transfer its leadership.
const handoverTimeout = 2 * time.Second

// DrainNode makes a member give up leadership and stay a follower. Another voter that can become
// the leader must be reachable. DrainNode waits up to handoverTimeout for the new leader, and
// succeeds even if the handover has not finished.
func (s *clusterService) DrainNode(
	ctx context.Context,
	req *sentinelv1.DrainNodeRequest,
) (*sentinelv1.DrainNodeResponse, error) {
	if err := checkText("reason", req.GetReason(), maxReason); err != nil {
		return nil, err
	}
	out, v, err := s.commitNodeDrain(ctx, req.GetNode(), &raftlogv1.DrainNode{Reason: req.GetReason()},
		req.GetValidateOnly())
	if err != nil {
		return nil, err
	}
	if !req.GetValidateOnly() {
		s.awaitHandover(ctx, v.ID)
	}
	resp := &sentinelv1.DrainNodeResponse{
		ClusterId: out.st.Cluster().PublicID, Revision: out.index, Changed: out.changed,
	}
	if leader := s.node.Status().LeaderID; leader != "" {
		resp.LeaderNodeId = out.st.NodeName(leader)
	}
	return resp, nil
}

// UndrainNode allows a member to become the leader again. It refuses a member of a drained zone.
func (s *clusterService) UndrainNode(
	ctx context.Context,
	req *sentinelv1.UndrainNodeRequest,
) (*sentinelv1.UndrainNodeResponse, error) {
	out, _, err := s.commitNodeDrain(ctx, req.GetNode(), &raftlogv1.DrainNode{End: true}, req.GetValidateOnly())
	if err != nil {
		return nil, err
	}
	return &sentinelv1.UndrainNodeResponse{
		ClusterId: out.st.Cluster().PublicID, Revision: out.index, Changed: out.changed,
	}, nil
}

// commitNodeDrain sets the named member in c, which starts or ends a drain, and commits c. It also
// returns that member. If validate is true, it is a dry run.
func (s *clusterService) commitNodeDrain(
	ctx context.Context,
	name string,
	c *raftlogv1.DrainNode,
	validate bool,
) (commitResult, raftfsm.Server, error) {
	if name == "" {
		return commitResult{}, raftfsm.Server{}, apierror.Invalid("node: a node id or Raft id is required")
	}
	base, err := s.reader.readForChange(ctx)
	if err != nil {
		return commitResult{}, raftfsm.Server{}, err
	}
	v, ok := findMember(base, name)
	if !ok {
		return commitResult{}, v, nodeNotFound(name)
	}
	if c.GetEnd() && base.ZoneDrain(base.NodeZone(v.ID)) != nil {
		return commitResult{}, v, drainedWithZone(base, v.ID)
	}
	c.Node = v.ID
	out, err := s.committer.commit(ctx, base, change{
		command:      &raftlogv1.Command{Op: &raftlogv1.Command_DrainNode{DrainNode: c}},
		validateOnly: validate,
		preflight: func(_ context.Context, st *raftfsm.State) error {
			if c.GetEnd() {
				return nil
			}
			// This runs on the leader, which knows which members are reachable.
			contacts := s.node.Contacts()
			return policy.CheckDrainNode(st, v.ID, func(id string) bool { return contacts[id].Reachable })
		},
	})
	if err != nil {
		return out, v, err
	}
	what := map[bool]string{false: "drain of node ", true: "end of the drain of node "}[c.GetEnd()]
	s.committer.logChange(ctx, what+base.NodeName(v.ID), "", out, validate)
	return out, v, nil
}

// awaitHandover waits up to handoverTimeout until a node other than the drained ones is the leader.
func (s *clusterService) awaitHandover(ctx context.Context, drained ...string) {
	ctx, cancel := context.WithTimeout(ctx, handoverTimeout)
	defer cancel()
	for {
		changed := s.node.Changed() // A new leader always starts by committing an entry.
		if leader := s.node.Status().LeaderID; leader != "" && !slices.Contains(drained, leader) {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
