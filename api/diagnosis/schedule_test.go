package diagnosis

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// quietFleet reports healthy instances without subscribers, except for those whose host starts
// with subscribed.
type quietFleet struct {
	fakeFleet
	subscribed  atomic.Value
	massFailure atomic.Bool
}

func (f *quietFleet) Observe(a raftfsm.Addr) (api.Observation, bool) {
	prefix, ok := f.subscribed.Load().(string)
	info := &detector.Info{Clients: detector.Clients{NoSubscribers: !strings.HasPrefix(a.Host, prefix) || !ok}}
	return api.Observation{Connected: true, LastAnyReply: time.Now(), Info: info, InfoAt: time.Now()}, true
}

func (f *quietFleet) InMassFailure() bool { return f.massFailure.Load() }

// leadingMany runs a test on a leader with 1,000 instances that have all been examined.
func leadingMany(t *testing.T, test func(t *testing.T, h harness, c *countingInspector, f *quietFleet)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c, fleet := &countingInspector{}, &quietFleet{}
		h := serve(t, newTestNode(t, "a", api.RoleLeader), fleet, c)
		for i := range 998 {
			h.node.MustCommit(t, monitor(fmt.Sprint("master-", i), fmt.Sprint("10.2.", i/250, ".", i%250+1)))
		}
		go func() { _ = h.service.Duties(t.Context(), 1) }()
		pass(25 * time.Second)
		c.takeCounts()
		test(t, h, c, fleet)
	})
}

func TestRoutineChecksHaveALowerLimit(t *testing.T) {
	leadingMany(t, func(t *testing.T, _ harness, c *countingInspector, _ *quietFleet) {
		const seconds = 100
		pass(seconds * time.Second)
		if checks, full := c.takeCounts(); checks < seconds*maxRoutineChecksPerSecond ||
			checks > seconds*(maxRoutineChecksPerSecond+1) || full != 0 {
			t.Errorf("got %d checks in %d s, %d of them full; want %d quick checks per second", checks, seconds, full,
				maxRoutineChecksPerSecond)
		}
		pass(fullCheckInterval - seconds*time.Second)
		if _, full := c.takeCounts(); full != 1000 {
			t.Errorf("got %d full checks in %v; want one of each instance", full, fullCheckInterval)
		}
	})
}

// 250 instances with subscribers use half of the limit, which leaves room for the routine checks.
func TestOtherChecksDoNotStarveRoutineChecks(t *testing.T) {
	leadingMany(t, func(t *testing.T, h harness, _ *countingInspector, f *quietFleet) {
		f.subscribed.Store("10.2.0.")
		pass(140 * time.Second)
		h.service.cache.update(func() {
			for name, g := range h.service.cache.groups {
				if since := time.Since(g.checkedAt); since >= 140*time.Second {
					t.Fatalf("%s was last checked %v ago; want a routine check since then", name, since)
				}
			}
		})
	})
}

// An instance with a new subscriber does not wait for its turn among the routine checks.
func TestSubscribersAreCheckedPromptly(t *testing.T) {
	leadingMany(t, func(t *testing.T, h harness, _ *countingInspector, f *quietFleet) {
		checkedAt := func() (at time.Time) {
			h.service.cache.update(func() { at = h.service.cache.groups["master-997"].checkedAt })
			return at
		}
		pass(checkInterval)
		if since := time.Since(checkedAt()); since < checkInterval {
			t.Fatalf("the group was checked %v ago; want it to be waiting for a routine check", since)
		}
		f.subscribed.Store("10.2.3.248")
		for range 3 {
			pass(time.Second)
			if since := time.Since(checkedAt()); since > time.Second {
				t.Fatalf("the group was last checked %v ago; want a check every %v", since, checkInterval)
			}
			pass(checkInterval - time.Second)
		}
	})
}

func TestChecksYieldToMassFailure(t *testing.T) {
	leadingMany(t, func(t *testing.T, h harness, c *countingInspector, f *quietFleet) {
		f.massFailure.Store(true)
		c.find(doctor.Instance{Denied: []string{"config rewrite"}})
		h.node.MustCommit(t, monitor("new", "10.3.0.1"))
		pass(5 * time.Second)
		if checks, _ := c.takeCounts(); checks != 0 {
			t.Errorf("got %d checks during a mass failure; want none", checks)
		}
		f.massFailure.Store(false)
		if pass(time.Second); !h.has(t, "command_denied") {
			t.Error("the new group was not examined in the second after the mass failure")
		}
	})
}
