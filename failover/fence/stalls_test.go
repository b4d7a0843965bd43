package fence

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// period reports whether something applies at a time since the start of a test.
type period func(time.Duration) bool

func never(time.Duration) bool { return false }

// repeated applies for length at the start of every interval, during the first 30 s.
func repeated(length, interval time.Duration) period {
	return func(t time.Duration) bool { return t < 30*time.Second && t%interval < length }
}

// stallCase describes a master with one member. The leader reads the master every 200 ms, and probes the
// member once a second.
type stallCase struct {
	name string
	// writeEvery is the interval between writes. asked is set if the master requests acknowledgements.
	writeEvery time.Duration
	asked      bool
	// The member's process, its link to the master, its link to the leader, or the master stalls.
	member, link, probe, master period
	wantSlow                    bool
}

// play runs the case for a minute, and returns the first and the last time at which the member was slow.
func (c stallCase) play() (first, last time.Duration) {
	const tick = 10 * time.Millisecond
	master, member := raftfsm.Addr{Host: "10.0.0.1", Port: 6379}, raftfsm.Addr{Host: "10.0.0.2", Port: 6379}
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	seen := map[raftfsm.Addr]detector.Observation{}
	v := observed.View{
		Master: &raftfsm.Master{
			Address: master, Instances: []raftfsm.Instance{{Addr: master}, {Addr: member}},
			Sync: &raftfsm.SyncSet{Replicas: []raftfsm.SyncReplica{{Addr: member, Listed: member}}},
		},
		Observe: func(a raftfsm.Addr) (*detector.Observation, bool) { return new(seen[a]), true },
	}
	v.Memory.Master.Addr = master
	var offset, acknowledged int64
	var ackDue bool
	probed := detector.Observation{Connected: true}
	for t := time.Duration(0); t < time.Minute; t += tick {
		v.Now = start.Add(t)
		if t%time.Second == 0 && probed.LastPingSent.IsZero() {
			probed.LastPingSent = v.Now
		}
		if !c.member(t) && !c.probe(t) {
			probed.LastPingSent = time.Time{}
		}
		seen[member] = probed
		ackDue = ackDue || c.asked || t%time.Second == 990*time.Millisecond
		if !c.master(t) {
			if t%c.writeEvery == 0 {
				offset++
			}
			if t%AckCheckInterval == 0 {
				seen[master] = detector.Observation{InfoAt: v.Now, Info: &detector.Info{
					Role: raftfsm.RoleMaster, Offset: offset,
					Replicas: []detector.ReplicaLine{{Addr: member, State: observed.Online, Offset: acknowledged}},
				}}
			}
			if ackDue && !c.member(t) && !c.link(t) {
				acknowledged, ackDue = offset, false
			}
		}
		sync := RememberAcks(v)
		v.Memory.Sync, v.Memory.Stalls = sync, RememberStalls(v, sync)
		if IsSlowMember(v, member) {
			if last = t; first == 0 {
				first = t
			}
		}
	}
	return first, last
}

func TestMemberIsSlowOnlyAfterRepeatedStalls(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []stallCase{
		{name: "repeated stalls", asked: true, member: repeated(1150*ms, 1200*ms), wantSlow: true},
		{name: "shorter stalls", asked: true, member: repeated(700*ms, 1300*ms), wantSlow: true},
		{name: "a link that stalls", asked: true, link: repeated(1700*ms, 4000*ms), wantSlow: true},
		{name: "a busy group", asked: true},
		{name: "an idle group", writeEvery: 10 * time.Second},
		{name: "writes that bypass the proxies"},
		{name: "one stall", asked: true, member: repeated(1400*ms, time.Hour)},
		{name: "one long stall", asked: true, member: repeated(time.Minute, time.Hour)},
		{name: "two stalls", asked: true, member: repeated(1400*ms, 15*time.Second)},
		{name: "a master that stalls", asked: true, master: repeated(700*ms, 1200*ms)},
		{name: "a master that stalls and does not ask", master: repeated(700*ms, 1700*ms)},
		{name: "a host that stalls", asked: true, master: repeated(700*ms, 1200*ms), member: repeated(700*ms, 1200*ms)},
		{name: "only the leader's probes stall", asked: true, probe: repeated(1150*ms, 1200*ms)},
	} {
		t.Run(c.name, func(t *testing.T) {
			for _, p := range []*period{&c.member, &c.link, &c.probe, &c.master} {
				if *p == nil {
					*p = never
				}
			}
			c.writeEvery = max(c.writeEvery, 10*ms)
			first, last := c.play()
			switch {
			case !c.wantSlow && first != 0:
				t.Errorf("the member is slow after %v; want it never reported", first)
			case c.wantSlow && (first == 0 || first > 15*time.Second):
				t.Errorf("the member is first slow after %v; want it reported within 15s", first)
			case c.wantSlow && (last < 30*time.Second || last > 30*time.Second+StallWindow):
				t.Errorf("the member is slow until %v; want that to end within %v after 30s", last, StallWindow)
			}
		})
	}
}
