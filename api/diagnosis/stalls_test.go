package diagnosis

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// stallingFleet reports two stalls of every instance, once their time has come.
type stallingFleet struct {
	quietFleet
	at time.Time
}

func (f *stallingFleet) Observe(a raftfsm.Addr) (api.Observation, bool) {
	o, ok := f.quietFleet.Observe(a)
	if time.Now().After(f.at) {
		o.Stalls = o.Stalls.Next(2*time.Second, f.at).Next(2*time.Second, f.at)
	}
	return o, ok
}

func TestStallsAreReportedPromptlyAndKeepTheirCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, fleet := &countingInspector{}, &stallingFleet{at: time.Now().Add(time.Minute)}
		c.find(doctor.Instance{Slow: []doctor.Call{{Command: "KEYS", Took: 4 * time.Second, At: fleet.at}}})
		h := serve(t, newTestNode(t, "a", api.RoleLeader), fleet, c)
		go func() { _ = h.service.Duties(t.Context(), 1) }()
		namesCommand := func() bool {
			for m := range h.node.State().Masters() {
				for _, f := range h.service.CachedFindings([]*raftfsm.Master{m}) {
					if f.Code == "master_stalls" {
						return strings.Contains(f.Text, "KEYS")
					}
				}
			}
			return false
		}
		if pass(time.Minute + checkInterval + time.Second); !namesCommand() {
			t.Error("the stalls are not reported with their command")
		}
		c.find(doctor.Instance{ConnectError: "timeout"})
		if pass(2 * checkInterval); !namesCommand() {
			t.Error("a check during a stall has dropped the finding or its command")
		}
		c.find(doctor.Instance{})
		if pass(detector.StallWindow); h.has(t, "master_stalls") {
			t.Error("old stalls are still reported")
		}
	})
}
