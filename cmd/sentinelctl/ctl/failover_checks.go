package ctl

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// failoverChecks maps master names to the blockers of their failovers. A master without blockers
// has no entry. The map is nil if the blockers are unknown.
type failoverChecks map[string]*sentinelv1.FailoverCheck

// readFailoverChecks asks the cluster whether failovers of the masters would succeed. If the
// request fails, it prints a warning and returns nil, so that the masters can still be shown.
func readFailoverChecks(
	ctx context.Context,
	out *console.Console,
	r *session.Reader,
	masters []*sentinelv1.Master,
) failoverChecks {
	all := failoverChecks{}
	for part := range slices.Chunk(masters, session.PageSize) {
		var names []string
		for _, m := range part {
			names = append(names, m.GetName())
		}
		resp, err := r.CheckFailovers(ctx, names)
		if err != nil {
			out.Noticef("warning: could not check whether failovers would succeed: %s", out.Describe(err))
			return nil
		}
		for _, m := range resp.GetMasters() {
			all[m.GetName()] = m
		}
	}
	return all
}

// jsonFields returns the JSON field "failover_checks", in the order of masters. It returns no field
// if the checks are unknown.
func (c failoverChecks) jsonFields(masters []*sentinelv1.Master) []console.Field {
	if c == nil {
		return nil
	}
	all := []json.RawMessage{}
	for _, m := range masters {
		if check := c[m.GetName()]; check != nil {
			all = append(all, sentinelv1.JSON(check))
		}
	}
	return []console.Field{{Name: "failover_checks", Value: all}}
}
