package api

import (
	"testing"

	"google.golang.org/grpc/codes"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestSetZoneRejectsBadInput(t *testing.T) {
	r := newHarness(t)
	r.node.SetFeatureLevel(t, raftfsm.Level)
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

func TestZoneLabelsNeedTheFeatureLevel(t *testing.T) {
	r := newHarness(t)
	r.node.SetFeatureLevel(t, raftfsm.ZonesLevel-1)
	r.monitor(t, "m", "10.0.0.1")
	wantRefusal := func(_ any, err error) {
		t.Helper()
		wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_FEATURE_LEVEL)
	}
	wantRefusal(r.server.zones.SetZone(t.Context(), &sentinelv1.SetZoneRequest{Name: "a", Patterns: []string{"db1"}}))
	for _, o := range []*sentinelv1.MasterOptions{
		{HomeZone: new("east")},
		{FailbackAfterMs: new(int64(1000))},
		{CrossZoneFailover: new("manual")},
	} {
		o.Quorum = new(int32(1))
		wantRefusal(r.server.admin.UpdateMaster(t.Context(), &sentinelv1.UpdateMasterRequest{Name: "m", Options: o}))
		wantRefusal(r.server.admin.MonitorMaster(t.Context(),
			&sentinelv1.MonitorMasterRequest{Name: "new", Address: addr("10.0.0.2", 6379), Options: o}))
	}
	all, err := r.server.zones.ListZones(t.Context(), &sentinelv1.ListZonesRequest{})
	if err != nil || len(all.GetZones()) > 0 || all.GetUnassigned().GetMasters() != 1 {
		t.Errorf("got %v, %v; want one master without a zone", all, err)
	}
}
