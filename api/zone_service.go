package api

import (
	"slices"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// zoneService implements sentinel.v1.ZoneService.
type zoneService struct {
	sentinelv1.UnimplementedZoneServiceServer

	node      Node
	failovers Failovers
	errs      *errorMapper
	reader    *stateReader
	committer *committer

	cluster    *clusterService
	drainSteps *drainSteps
}

// requireZone returns an error unless the zone has a pattern, a node, an instance or a drain.
func requireZone(st *raftfsm.State, zone string) error {
	if st.FeatureLevel() < raftfsm.ZonesLevel {
		return apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_FEATURE_LEVEL,
			"zones need feature level %d, but the cluster is at level %d: %s", raftfsm.ZonesLevel, st.FeatureLevel(),
			st.UpgradeAdvice(raftfsm.ZonesLevel))
	}
	known := st.ZoneNames()
	if slices.Contains(known, zone) {
		return nil
	}
	advice := "no zones are configured (see sentinelctl zone --help)"
	if len(known) > 0 {
		advice = "the zones are " + text.JoinFirstFew(known, ", ")
	}
	return apierror.New(codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_ZONE_NOT_FOUND,
		"no zone named %s; %s", apierror.Echo(zone), advice)
}
