package ctl

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// A node before v0.14.0 would end any maintenance, so roll must not send the request.
func TestRollDoesNotEndOtherMaintenance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := sample()
		m := node.masters[0]
		m.Instances[1].Maintenance = &sentinelv1.Pause{Reason: "bad memory"}
		r := &rolling{app: memoryApp(t, node)}
		defer r.close()
		r.stderr, r.set.timeout, r.Reason = io.Discard, time.Minute, "sentinelctl roll"
		// The node does not implement EndMaintenance, so a request would cause a different error.
		if err := r.endMaintenance(t.Context(), m.GetName(), m.GetInstances()[1].GetAddress()); exitStatus(err, true, false) != exitCheck {
			t.Errorf("got %v; want a failed check", err)
		}
	})
}
