package api

import (
	"testing"

	"google.golang.org/grpc/codes"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func TestSetZoneRejectsBadInput(t *testing.T) {
	r := newHarness(t)
	before := r.node.proposed()
	for _, req := range []*sentinelv1.SetZoneRequest{
		{Name: "east"},
		{Patterns: []string{"db1"}},
		{Name: "east", Patterns: []string{"db1", "10.0.0.1:6379"}},
	} {
		_, err := r.server.zones.SetZone(t.Context(), req)
		wantError(t, err, codes.InvalidArgument, sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT)
	}
	if r.node.proposed() != before {
		t.Error("an invalid request was proposed")
	}
}
