package diagnosis

import (
	"cmp"
	"context"
	"strings"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/doctor"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// CompareInstances reads the Redis configuration of each instance of a group, and returns the
// differences with commands that would fix them. It changes nothing.
func (s *Service) CompareInstances(
	ctx context.Context,
	req *sentinelv1.CompareInstancesRequest,
) (*sentinelv1.CompareInstancesResponse, error) {
	st, age, local := s.freshestState(ctx, req.GetConsistency())
	masters, err := api.MastersNamed(st, []string{req.GetName()})
	if err != nil {
		return nil, err
	}
	m := masters[0]
	g := checkInstances(ctx, m, func(a raftfsm.Addr) doctor.Instance {
		return s.inspector.CheckUp(ctx, m, a, CheckOptions{Scope: Comparison})
	})
	shown := *m // The printed commands contain the names of renamed commands.
	shown.Options.RenameCommand = s.api.VisibleNames(ctx, m)
	g.Master = &shown
	c := doctor.Compare(g, cmp.Or(req.GetRedisCli(), "redis-cli"))
	out := &sentinelv1.CompareInstancesResponse{
		ClusterId: st.Cluster().PublicID, Revision: st.Index(), AgeMs: age, Local: local, Master: m.Address.String(),
	}
	// An instance can return arbitrary bytes, but protobuf strings must be UTF-8.
	valid := func(text string) string { return strings.ToValidUTF8(text, "?") }
	for _, d := range c.Differences {
		out.Differences = append(out.Differences,
			&sentinelv1.InstanceDifference{
				Instance: d.Instance.String(), Name: valid(d.Name), Has: valid(d.Has), Wants: valid(d.Wants),
			})
	}
	for _, step := range c.Steps {
		out.Steps = append(out.Steps,
			&sentinelv1.ComparisonStep{
				Instance: step.Instance.String(), Command: valid(step.Command), Risk: valid(step.Risk),
			})
	}
	for _, note := range c.Notes {
		out.Notes = append(out.Notes, valid(note))
	}
	return out, nil
}
