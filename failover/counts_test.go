package failover_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/failover/topology"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// countLiveKeys performs the counts that are due. They take no time.
func (c *cluster) countLiveKeys() {
	if !slices.ContainsFunc(c.master().Instances, func(in raftfsm.Instance) bool { return in.Quarantine != nil }) {
		return
	}
	l := c.leadership
	due, _ := topology.DueCounts(c.view())
	for _, request := range due {
		l.counts = observed.With(l.counts, request.Instance, l.group.Count(context.Background(), c.master(), request))
	}
}

// liveKeys counts the keys that have not expired.
func (d *data) liveKeys(now time.Time) (keys int64) {
	for _, b := range d.batches {
		if !b.expired(now) {
			keys += b.keys
		}
	}
	return keys
}

// countCase is the input of the decisions about a quarantined instance that had 1,000 keys with a TTL, when
// the master had 100 keys. Its first count has just found 100 live keys.
type countCase struct {
	quarantine      raftfsm.Quarantine
	count           observed.Count
	replica, master detector.Info
	now             time.Time
}

// decideOnCount returns whether the count of a changed countCase ends the quarantine, and the limit of the
// count that a leader without memory would request. The limit is -1 if no count is due.
func decideOnCount(t *testing.T, change func(*countCase)) (ends bool, limit int64) {
	t.Helper()
	c := group(t, nil, "A master\nB replica, priority 0")
	for _, event := range []string{
		"A receives 1000 writes with a TTL of 1h", "15s later", "A restarts without its data", "1s later",
	} {
		c.play(event)
	}
	v, a := c.view(), addr(2)
	in, _ := v.Master.Instance(a)
	x := countCase{*in.Quarantine, v.Memory.Counts[a], *c.obs[a].Info, *c.obs[addr(1)].Info, v.Now}
	x.quarantine.MasterKeys, x.quarantine.MayHaveExpired, x.master.Keys = 100, true, 100
	x.count.Limit, x.count.Live, x.count.Complete = 100, 100, true
	change(&x)

	m := *v.Master
	m.Instances = slices.Clone(m.Instances)
	m.Instances[1].Quarantine = &x.quarantine
	v.Master, v.Now, v.Memory.Counts = &m, x.now, map[raftfsm.Addr]observed.Count{a: x.count}
	v.Observe = func(of raftfsm.Addr) (*detector.Observation, bool) {
		o := c.obs[of]
		if o.Info, o.InfoAt, o.LastReply = &x.master, x.now, x.now; of == a {
			o.Info = &x.replica
		}
		return &o, true
	}
	end, _ := topology.MaintainIsolation(v).(steps.EndQuarantine)
	v.Memory.Counts, limit = nil, -1
	if due, _ := topology.DueCounts(v); len(due) > 0 {
		limit = due[0].Limit
	}
	return end.Reason == raftfsm.EndKeysExpired, limit
}

func TestKeyCountDecidesWhetherQuarantineEnds(t *testing.T) {
	late := func(x *countCase) { x.now, x.count.BegunAt = x.now.Add(time.Hour), x.now.Add(time.Hour) }
	libraries := func(x *countCase) { x.replica.Libraries, x.count.Data.Libraries = 1, 1 }
	for name, c := range map[string]struct {
		change func(*countCase)
		ends   bool
		limit  int64
	}{
		"a first count":             {func(*countCase) {}, true, 100},
		"a long first count":        {func(x *countCase) { x.now = x.now.Add(time.Hour) }, true, 0},
		"a late count":              {late, false, 0},
		"a late count without keys": {func(x *countCase) { late(x); x.count.Live = 0 }, true, 0},
		"only libraries are left":   {func(x *countCase) { late(x); libraries(x); x.count.Live = 0 }, false, -1},
		"libraries, first count":    {libraries, true, 100},
		"an incomplete count":       {func(x *countCase) { x.count.Complete = false }, false, 100},
		"other evidence":            {func(x *countCase) { x.quarantine.MayHaveExpired = false }, false, 0},
		"an earlier quarantine":     {func(x *countCase) { x.count.SinceMs-- }, false, 100},
		"another process":           {func(x *countCase) { x.replica.RunID = "other" }, false, 100},
		"another history":           {func(x *countCase) { x.replica.ReplID = "other" }, false, 100},
		"another offset":            {func(x *countCase) { x.replica.Offset++ }, false, 100},
		"a direct write":            {func(x *countCase) { x.replica.Keys++ }, false, 100},
		"too many keys without TTL": {func(x *countCase) { x.replica.Expiring -= 101 }, false, -1},
		"it is loading":             {func(x *countCase) { x.replica.Loading = true }, false, -1},
		"it is not isolated":        {func(x *countCase) { x.replica.MasterPort++ }, false, -1},
		"the master has restarted":  {func(x *countCase) { x.master.RunID = "other" }, false, 100},
		"the master is empty now":   {func(x *countCase) { x.master.Keys = 0 }, false, 100},
		"the leader's clock is behind": {
			func(x *countCase) { x.now, x.count.BegunAt = x.now.Add(-time.Hour), x.now.Add(-time.Hour) }, false, 0,
		},
	} {
		t.Run(name, func(t *testing.T) {
			if ends, limit := decideOnCount(t, c.change); ends != c.ends || limit != c.limit {
				t.Errorf("got ends %t, limit %d; want %t, %d", ends, limit, c.ends, c.limit)
			}
		})
	}
}

// The routine readings of a quarantined instance and of the master may never be fresh at the same time.
func TestEndOfAQuarantineRequestsItsReadings(t *testing.T) {
	c := group(t, nil, "A master\nB replica, priority 0")
	for _, event := range []string{"A receives 1000 writes", "15s later", "A restarts without its data", "1s later"} {
		c.play(event)
	}
	v := c.view()
	v.Observe = func(a raftfsm.Addr) (*detector.Observation, bool) {
		o := c.obs[a]
		if a == addr(2) {
			resynced := *o.Info
			resynced.ReplID = c.obs[addr(1)].Info.ReplID
			o.Info, o.InfoAt = &resynced, v.Now
		} else {
			o.InfoAt = v.Now.Add(-5 * time.Second)
		}
		return &o, true
	}
	step := topology.RecheckQuarantines(v)
	if measure, ok := step.(steps.Measure); !ok || !slices.Contains(measure.Instances, addr(1)) {
		t.Errorf("got %#v; want a reading of the master", step)
	}
}

func TestStaleReadingOfAQuarantinedCopyCausesNoSecondQuarantine(t *testing.T) {
	c := group(t, nil, "A master\nB replica, priority 0\nC replica, priority 0")
	for _, event := range []string{"A receives 1000 writes", "15s later", "A restarts without its data", "1s later"} {
		c.play(event)
	}
	c.measure()
	v := c.view()
	v.Observe = func(a raftfsm.Addr) (*detector.Observation, bool) {
		o := c.obs[a]
		if v.Master.Quarantined(a) {
			o.InfoAt = v.Now.Add(-5 * time.Second)
		}
		return &o, true
	}
	step := topology.NextQuarantine(v, func(raftfsm.Addr) bool { return true })
	if measure, ok := step.(steps.Measure); !ok || !v.Master.Quarantined(measure.Instances[0]) {
		t.Errorf("got %#v; want a reading of the quarantined instance", step)
	}
}
