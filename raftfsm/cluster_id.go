package raftfsm

import (
	"encoding/hex"
	"strings"
)

// closedIDSuffix ends the ID of every cluster that v0.17.0 or later has founded. Older releases
// generated IDs of the same length, in which every digit is random.
//
// The mark is in the ID because the ID is fixed from the first moment, reaches every member before
// any other state, and is not changed by a restore. Older nodes treat it as an opaque string.
const closedIDSuffix = "00000017"

// NewClusterID returns the ID of a newly founded cluster.
func NewClusterID(random [16]byte) string {
	id := hex.EncodeToString(random[:])
	return id[:len(id)-len(closedIDSuffix)] + closedIDSuffix
}

// RecoveredID returns the ID of the cluster that is recovered from c. The recovery does not change
// the result of [Cluster.PredatesClosedDefaults].
func (c Cluster) RecoveredID(random [16]byte) string {
	if c.PredatesClosedDefaults() {
		return hex.EncodeToString(random[:])
	}
	return NewClusterID(random)
}

// PredatesClosedDefaults reports whether the cluster was founded before v0.17.0, so that its clients
// may rely on permissions that a new cluster does not grant. It is false if the ID is not known yet.
func (c Cluster) PredatesClosedDefaults() bool {
	return c.ID != "" && !strings.HasSuffix(c.ID, closedIDSuffix)
}
