package ctl

import (
	"context"
	"encoding/json"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/internal/ctl/console"
	"github.com/raftsentinel/raftsentinel/internal/ctl/session"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// failoverChecks are what stands in the way of a failover, by master; a master without obstacles has none. nil: not known.
type failoverChecks map[string]*sentinelv1.FailoverCheck

// checks asks the leader whether failovers of masters would succeed. Where that is not known, the masters are shown all the same.
func readFailoverChecks(ctx context.Context, out *console.Console, r *session.Reader, masters []*sentinelv1.Master) failoverChecks {
	all := failoverChecks{}
	for part := range slices.Chunk(masters, session.PageSize) {
		var names []string
		for _, m := range part {
			names = append(names, m.GetName())
		}
		resp, err := r.CheckFailovers(ctx, names)
		if status.Code(err) == codes.Unimplemented { // an older version
			return nil
		}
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

// jsonFields is the JSON of the checks, in the order of the masters.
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
