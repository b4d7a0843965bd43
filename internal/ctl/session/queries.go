package session

import (
	"context"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

const PageSize = 500

// master reads one master.
func (r *Reader) Master(ctx context.Context, name string) (*sentinelv1.GetMasterResponse, error) {
	return read(ctx, r, API.GetMaster, &sentinelv1.GetMasterRequest{Name: name})
}

func (r *Reader) Masters(ctx context.Context) (*sentinelv1.ListMastersResponse, error) {
	return readPages(ctx, r, API.ListMasters, &sentinelv1.ListMastersRequest{PageSize: PageSize}, "masters", 0)
}

func (r *Reader) Replicas(ctx context.Context, name string) (*sentinelv1.ListReplicasResponse, error) {
	return readPages(ctx, r, API.ListReplicas, &sentinelv1.ListReplicasRequest{Name: name, PageSize: PageSize}, "replicas", 0)
}

func (r *Reader) Nodes(ctx context.Context) (*sentinelv1.ListNodesResponse, error) {
	return read(ctx, r, API.ListNodes, &sentinelv1.ListNodesRequest{})
}

func (r *Reader) Settings(ctx context.Context) (*sentinelv1.GetSettingsResponse, error) {
	return read(ctx, r, API.GetSettings, &sentinelv1.GetSettingsRequest{})
}

// failovers reads so many failovers; 0 is all.
func (r *Reader) Failovers(ctx context.Context, q *sentinelv1.ListFailoversRequest, limit int) (*sentinelv1.ListFailoversResponse, error) {
	return readPages(ctx, r, API.ListFailovers, q, "failovers", limit)
}

func (r *Reader) CheckQuorum(ctx context.Context, name string) (*sentinelv1.CheckQuorumResponse, error) {
	return read(ctx, r, API.CheckQuorum, &sentinelv1.CheckQuorumRequest{Name: name})
}

// Explain reads which replica a failover or switchover of a master would promote, and why.
func (r *Reader) Explain(ctx context.Context, name string) (*sentinelv1.ExplainMasterResponse, error) {
	return read(ctx, r, API.ExplainMaster, &sentinelv1.ExplainMasterRequest{Name: name})
}

// CheckFailovers reads the blockers of automatic failovers for the named masters.
func (r *Reader) CheckFailovers(ctx context.Context, names []string) (*sentinelv1.CheckFailoversResponse, error) {
	return read(ctx, r, API.CheckFailovers, &sentinelv1.CheckFailoversRequest{Names: names})
}

// verdict asks what is wrong with the nodes and the named masters, or all of them. It is nil where the node is too old to have one or does
// not tell: the command goes on without it.
func (r *Reader) Verdict(ctx context.Context, names ...string) *sentinelv1.Verdict {
	ctx, cancel := r.session.WithTimeout(ctx)
	defer cancel()
	// A status needs no leader, so it is local only where the user says so.
	s, err := sentinelv1.StatusWithAllProblems(ctx, r.session.API, &sentinelv1.GetStatusRequest{Consistency: r.session.Consistency(), Names: names})
	if err != nil {
		r.session.console.Noticef("warning: could not check for problems: %s", r.session.console.Describe(err))
	}
	return s.GetVerdict()
}
