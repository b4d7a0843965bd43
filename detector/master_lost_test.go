package detector

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestReplicasConfirmBadTLS(t *testing.T) {
	const downAfter = 5 * time.Second
	since := time.Unix(1000, 0)
	now := since.Add(downAfter)
	at := func(host string) raftfsm.Addr { return raftfsm.Addr{Host: host, Port: 6379} }
	m := &raftfsm.Master{
		Address: at("a"), Options: raftfsm.Options{DownAfter: downAfter},
		Instances: []raftfsm.Instance{{Addr: at("a")}, {Addr: at("b")}, {Addr: at("c")}},
	}
	for name, c := range map[string]struct {
		change func(b, c *Observation)
		want   bool
	}{
		"both replicas have lost the master": {func(_, _ *Observation) {}, true},
		"one accepts no new connection":      {func(b, _ *Observation) { b.ConnCheck.Err = "expired" }, true},
		"one is down":                        {func(b, _ *Observation) { b.Down, b.Info.MasterLinkUp = true, true }, true},
		"one has been promoted":              {func(b, _ *Observation) { b.Info = &Info{Role: raftfsm.RoleMaster} }, true},
		"one has had no link since it started long ago": {
			func(b, _ *Observation) { b.Info.MasterLinkDown, b.Info.Uptime = -1, time.Minute }, true,
		},
		"neither accepts a new connection": {
			func(b, c *Observation) { b.ConnCheck.Err, c.ConnCheck.Err = "expired", "expired" }, false,
		},
		"the connections predate the failure": {
			func(b, c *Observation) { b.ConnCheck, c.ConnCheck.At = nil, since.Add(-time.Second) }, false,
		},
		"one is still connected":     {func(b, _ *Observation) { b.Info.MasterLinkUp = true }, false},
		"one is resyncing":           {func(b, _ *Observation) { b.Info.SyncInProgress = true }, false},
		"one has just lost its link": {func(b, _ *Observation) { b.Info.MasterLinkDown = time.Second }, false},
		"one has just restarted":     {func(b, _ *Observation) { b.Info.MasterLinkDown = -1 }, false},
		"one was read too early":     {func(b, _ *Observation) { b.InfoAt = now.Add(-time.Second) }, false},
		"one cannot be read":         {func(b, _ *Observation) { *b = Observation{AuthRejected: true} }, false},
		"both are down":              {func(b, c *Observation) { b.Down, c.Down = true, true }, false},
	} {
		seen := map[raftfsm.Addr]*Observation{}
		for _, in := range m.Replicas() {
			seen[in.Addr] = &Observation{
				Connected: true, InfoAt: now, ConnCheck: &ConnCheck{At: now},
				Info: &Info{Role: raftfsm.RoleReplica, MasterHost: "a", MasterPort: 6379, MasterLinkDown: downAfter},
			}
		}
		c.change(seen[at("b")], seen[at("c")])
		observe := func(a raftfsm.Addr) (Observation, bool) { return *seen[a], true }
		if got := ReplicasConfirmBadTLS(m, observe, since); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

func TestFailedHandshakesCountOnlyIfConfirmed(t *testing.T) {
	now := time.Unix(1000, 0)
	unconfirmed, confirmed := Limits{DownAfter: time.Minute}, Limits{DownAfter: time.Minute, BadTLS: true}
	var track Track
	check := func(step string, l Limits, down, rejected bool) {
		t.Helper()
		var o Observation
		track.UpdateDownState(now, l)
		if track.Describe(&o); o.Down != down || o.AuthRejected != rejected {
			t.Errorf("%s: down %t, rejected %t; want %t, %t", step, o.Down, o.AuthRejected, down, rejected)
		}
	}
	track.RecordTLSFailure(now)
	now = now.Add(time.Hour)
	track.RecordTLSFailure(now)
	check("unconfirmed", unconfirmed, false, true)
	check("confirmed", confirmed, true, false)
	check("a replica has reconnected", unconfirmed, false, true)
	check("confirmed again", confirmed, true, false)
	track.RecordBreak(now, raftfsm.CauseRefused)
	check("stopped for the repair", unconfirmed, true, true)
	track.RecordConnected()
	track.RecordReply(now, ProbePing, ReplyPong)
	check("repaired", confirmed, false, false)
}
