package ctl

import (
	"context"
	"encoding/json"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// checks are what stands in the way of a failover, by master; a master without obstacles has none. nil: not known.
type checks map[string]*sentinelv1.FailoverCheck

// checks asks the leader whether failovers of masters would succeed. Where that is not known, the masters are shown all the same.
func (r *reading) checks(ctx context.Context, masters []*sentinelv1.Master) checks {
	out := checks{}
	for part := range slices.Chunk(masters, pageSize) {
		var names []string
		for _, m := range part {
			names = append(names, m.GetName())
		}
		answer, err := read(ctx, r, calls.CheckFailovers, &sentinelv1.CheckFailoversRequest{Names: names})
		if status.Code(err) == codes.Unimplemented { // an older version
			return nil
		}
		if err != nil {
			r.a.say("warning: could not check whether failovers would succeed: %s", r.a.words(err))
			return nil
		}
		for _, m := range answer.GetMasters() {
			out[m.GetName()] = m
		}
	}
	return out
}

// key is the JSON of the checks, in the order of the masters.
func (c checks) key(masters []*sentinelv1.Master) []key {
	if c == nil {
		return nil
	}
	all := []json.RawMessage{}
	for _, m := range masters {
		if check := c[m.GetName()]; check != nil {
			all = append(all, sentinelv1.JSON(check))
		}
	}
	return []key{{"failover_checks", all}}
}
