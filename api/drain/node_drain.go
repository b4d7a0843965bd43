package drain

import (
	"context"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/change"
	"github.com/raftsentinel/raftsentinel/api/policy"
	"github.com/raftsentinel/raftsentinel/api/request"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// handoverTimeout is how long a drain waits for a drained leader to transfer its leadership.
const handoverTimeout = 2 * time.Second

// Nodes drains and undrains the members of the cluster.
type Nodes struct {
	Node      Node
	Committer change.Committer
	// Reachable reports, by Raft ID, whether this node reaches each member.
	Reachable func() map[string]bool
}

// Drain makes a member give up leadership and stay a follower. Another voter that can become
// the leader must be reachable. Drain waits up to handoverTimeout for the new leader, and
// succeeds even if the handover has not finished.
func (n *Nodes) Drain(
	ctx context.Context,
	req *sentinelv1.DrainNodeRequest,
) (*sentinelv1.DrainNodeResponse, error) {
	if err := request.CheckText("reason", req.GetReason(), request.MaxReason); err != nil {
		return nil, err
	}
	out, v, err := n.commitNodeDrain(ctx, req.GetNode(), &raftlogv1.DrainNode{Reason: req.GetReason()},
		req.GetValidateOnly())
	if err != nil {
		return nil, err
	}
	if !req.GetValidateOnly() {
		awaitHandover(ctx, n.Node, v.ID)
	}
	resp := &sentinelv1.DrainNodeResponse{
		ClusterId: out.State.Cluster().PublicID, Revision: out.Index, Changed: out.Changed,
	}
	if leader := n.Node.Status().LeaderID; leader != "" {
		resp.LeaderNodeId = out.State.NodeName(leader)
	}
	return resp, nil
}

// Undrain allows a member to become the leader again. It refuses a member of a drained zone.
func (n *Nodes) Undrain(
	ctx context.Context,
	req *sentinelv1.UndrainNodeRequest,
) (*sentinelv1.UndrainNodeResponse, error) {
	out, _, err := n.commitNodeDrain(ctx, req.GetNode(), &raftlogv1.DrainNode{End: true}, req.GetValidateOnly())
	if err != nil {
		return nil, err
	}
	return &sentinelv1.UndrainNodeResponse{
		ClusterId: out.State.Cluster().PublicID, Revision: out.Index, Changed: out.Changed,
	}, nil
}

// commitNodeDrain sets the named member in c, which starts or ends a drain, and commits c. It also
// returns that member. If validate is true, it is a dry run.
func (n *Nodes) commitNodeDrain(
	ctx context.Context,
	name string,
	c *raftlogv1.DrainNode,
	validate bool,
) (change.Result, raftfsm.Server, error) {
	if name == "" {
		return change.Result{}, raftfsm.Server{}, apierror.Invalid("node: a node id or Raft id is required")
	}
	base, err := n.Committer.ReadForChange(ctx)
	if err != nil {
		return change.Result{}, raftfsm.Server{}, err
	}
	v, ok := request.FindMember(base, name)
	if !ok {
		return change.Result{}, v, request.NodeNotFound(name)
	}
	if c.GetEnd() && base.ZoneDrain(base.NodeZone(v.ID)) != nil {
		return change.Result{}, v, policy.DrainedWithZone(base, v.ID)
	}
	c.Node = v.ID
	out, err := n.Committer.Commit(ctx, base, change.Request{
		Command:      &raftlogv1.Command{Op: &raftlogv1.Command_DrainNode{DrainNode: c}},
		ValidateOnly: validate,
		Preflight: func(_ context.Context, st *raftfsm.State) error {
			if c.GetEnd() {
				return nil
			}
			// This runs on the leader, which knows which members are reachable.
			contacts := n.Reachable()
			return policy.CheckDrainNode(st, v.ID, func(id string) bool { return contacts[id] })
		},
	})
	if err != nil {
		return out, v, err
	}
	what := map[bool]string{false: "drain of node ", true: "end of the drain of node "}[c.GetEnd()]
	n.Committer.LogChange(ctx, what+base.NodeName(v.ID), "", out, validate)
	return out, v, nil
}

// awaitHandover waits up to handoverTimeout until a node other than the drained ones is the leader.
func awaitHandover(ctx context.Context, node Node, drained ...string) {
	ctx, cancel := context.WithTimeout(ctx, node.Status().Delays.ForChange(handoverTimeout))
	defer cancel()
	for {
		changed := node.Changed() // A new leader always starts by committing an entry.
		if leader := node.Status().LeaderID; leader != "" && !slices.Contains(drained, leader) {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
