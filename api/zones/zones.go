// Package zones lists the availability zones, edits the zone map, and predicts the loss of a zone.
// The drain of a zone is in package drain.
package zones

import (
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Require returns an error unless the zone has a pattern, a node, an instance or a drain.
func Require(st *raftfsm.State, zone string) error {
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

// SpellingWarnings returns a warning for each zone that differs from the given zone only in letter case,
// because a prediction or a drain does not include that zone.
func SpellingWarnings(st *raftfsm.State, zone string) (warnings []string) {
	for _, other := range raftfsm.OtherSpellings(zone, st.ZoneNames()) {
		warnings = append(warnings, fmt.Sprintf("zone %s differs from %s only in letter case, but is a separate zone "+
			"and is not included. If both are the same site, this result is wrong; see sentinelctl status", other, zone))
	}
	return warnings
}
