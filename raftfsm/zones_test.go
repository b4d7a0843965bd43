package raftfsm_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func setZone(name string, patterns ...string) *raftlogv1.Command {
	return &raftlogv1.Command{
		Op: &raftlogv1.Command_SetZone{SetZone: &raftlogv1.SetZone{Name: name, Patterns: patterns}},
	}
}

func drainZone(zone string, end bool) *raftlogv1.Command {
	return &raftlogv1.Command{Op: &raftlogv1.Command_DrainZone{DrainZone: &raftlogv1.DrainZone{Zone: zone, End: end}}}
}

func placeNode(id, host, zone string) *raftlogv1.Command {
	return &raftlogv1.Command{Op: &raftlogv1.Command_RegisterNode{RegisterNode: &raftlogv1.RegisterNode{
		RaftId: id, NodeId: "node-" + id, MaxLevel: raftfsm.Level, Zone: zone,
		Raft: &raftlogv1.Address{Host: host, Port: 1},
	}}}
}

// suspendFailback returns the command that begins a suspension, or ends it if untilMs is 0.
func suspendFailback(name, reason string, untilMs int64) *raftlogv1.Command {
	return &raftlogv1.Command{Op: &raftlogv1.Command_SuspendFailback{
		SuspendFailback: &raftlogv1.SuspendFailback{Master: name, Reason: reason, UntilMs: untilMs, End: untilMs == 0},
	}}
}

func maintainForZone(port int, zone string) *raftlogv1.Command {
	c := maintain(port, "drain")
	c.GetMaintain().Zone = zone
	return c
}

func (l *log) reportZone(name string, port int, zone string) *raftlogv1.Command {
	c := l.facts(name, port)
	c.GetStateFacts().Instances[0].ReportedZone = &zone
	return c
}

func (l *log) beginFailback(name string, to int) *raftlogv1.Command {
	c := l.beginSwitchover(name, to)
	c.GetBeginFailover().Failback = true
	return c
}

// zoneVerb returns a plausible command about zones for the fuzzer.
func (l *log) zoneVerb(name string, x byte) *raftlogv1.Command {
	zone := []string{"east", "west"}[x/16%2]
	return []*raftlogv1.Command{
		setZone(zone, "*.example"), set(name, "home-zone", zone, "failback-after-milliseconds", "1000"),
		l.beginFailback(name, 904), placeNode("a", "10.0.0.1", "west"), drainZone(zone, x > 128),
		maintainForZone(904, zone), suspendFailback(name, "roll", int64(x/32)*100), l.reportZone(name, 2, zone),
	}[x/2%8]
}

// zoned returns a log with the masters m and n in zone west. Their replicas at the ports 901, 902 (m)
// and 903 (n) are in zone east, which is their home.
func zoned(t *testing.T) *log {
	t.Helper()
	l := newLog(t)
	l.ok(setZone("west", "10.0.0.0/24"))
	l.ok(setZone("east", "*.example"))
	l.ok(monitor("m", 1, "home-zone", "east", "failback-after-milliseconds", "1000"))
	l.ok(monitor("n", 2, "home-zone", "east", "failback-after-milliseconds", "1000"))
	l.ok(l.facts("m", 901, 902))
	l.ok(l.facts("n", 903))
	return l
}

// wantZone applies a command, and checks the zone of m's instance at port 901.
func (l *log) wantZone(c *raftlogv1.Command, want string) {
	l.t.Helper()
	l.ok(c)
	if got := l.master("m").ZoneOf(raftfsm.AddrOf(addr(901))); got != want {
		l.t.Errorf("got zone %q, want %q", got, want)
	}
}

// reload replaces the state with one that has been through a snapshot.
func (l *log) reload() *log {
	l.t.Helper()
	state, err := raftfsm.ReadSnapshot(bytes.NewReader(snapshotBytes(l.t, l.state)))
	if err != nil {
		l.t.Fatal(err)
	}
	return &log{t: l.t, state: state, index: l.index}
}

func TestPrecedenceOfZoneSources(t *testing.T) {
	l := newLog(t)
	l.wantZone(monitor("m", 901), "")
	l.wantZone(placeNode("c", "10.1.2.3", "node"), "")
	l.wantZone(l.resolve("m", 901, "10.1.2.3"), "node")
	l.wantZone(placeNode("b", "10.1.2.3", "disputed"), "")
	l.wantZone(placeNode("b", "10.1.2.4", "disputed"), "node")
	l.wantZone(l.reportZone("m", 901, "reported"), "reported")
	l = l.reload()
	l.wantZone(l.facts("m", 901), "reported")
	l.wantZone(setZone("mapped", "10.0.0.0/8"), "mapped")
	l.wantZone(setZone("mapped"), "reported")
	l.wantZone(l.reportZone("m", 901, ""), "node")
	l.servers("a", "b")
	l = l.reload()
	l.wantZone(l.facts("m", 901), "node")
	l.wantZone(placeNode("b", "10.1.2.3", ""), "")
}

func TestMostSpecificZonePatternWins(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 901))
	l.ok(l.resolve("m", 901, "fd00::1"))
	l.wantZone(setZone("other", "0.0.0.0/0", "*.org", "example"), "")
	for i, pattern := range []string{"::/0", "fd00::/64", "*", "redis-9??.*", "FD00:0::1/128", "Redis-901.Example."} {
		zone := fmt.Sprint("z", i)
		l.wantZone(setZone(zone, pattern), zone)
	}
}

func TestInvalidZonesAreRefused(t *testing.T) {
	l := zoned(t)
	for _, pattern := range []string{"", ".", "10.0.1.*", "10.0.1.5/24", "10.0.1.0/33", "10.0.1", "host:6379", "a b", "a,b"} {
		l.refused(raftfsm.InvalidArgument, setZone("north", "10.9.0.0/16", pattern))
	}
	for _, name := range []string{"", "-x", "a b", "10.0.0.0/8"} {
		l.refused(raftfsm.InvalidArgument, setZone(name, "host"))
	}
	l.refused(raftfsm.AddressTaken, setZone("north", "*.EXAMPLE"))
	if l.ok(setZone("east", "*.example", "*.Example")).Changed {
		t.Error("another spelling of the same pattern changed the map")
	}
}

func TestManualCrossZoneFailoverNeedsZones(t *testing.T) {
	l := zoned(t)
	manual := []string{raftfsm.CrossZoneOption, raftfsm.CrossZoneManual}
	l.ok(set("m", manual...))
	l.refused(raftfsm.InvalidArgument, set("m", "quarantine", "no"))
	l.refused(raftfsm.InvalidArgument, set("m", "home-zone", ""))
	l.ok(setZone("east"))
	l.refused(raftfsm.InvalidArgument, set("n", manual...))
	l.refused(raftfsm.InvalidArgument, monitor("o", 905, manual...))
	l.ok(set("m", "quorum", "1"))
	l.ok(l.down("a", "m", 1, raftfsm.CauseTimeout))
	l.refused(raftfsm.BadCandidate, l.begin("m", 901))
	l.ok(setZone("west", "10.0.0.1", "*.example"))
	l.ok(l.begin("m", 901))
}

func TestUndrainEndsOnlyWhatTheZoneDrainBegan(t *testing.T) {
	l := zoned(t)
	l.ok(placeNode("a", "a", "east"))
	l.ok(placeNode("b", "b", "east"))
	l.ok(placeNode("c", "c", "west"))
	l.ok(drain("b", "witness"))
	l.ok(maintain(902, "disk"))
	l.refused(raftfsm.BadCandidate, maintainForZone(901, "east"))
	l.ok(drainZone("east", false))
	l.refused(raftfsm.TooMany, drainZone("west", false))
	l.ok(maintainForZone(901, "east"))
	l.ok(maintainForZone(902, "east"))
	l = l.reload()
	if got := l.state.DrainedNodes(); !slices.Equal(got, []string{"node-a", "node-b"}) {
		t.Errorf("got drained nodes %v, want both in the zone", got)
	}
	l.ok(drainZone("east", true))
	if got := l.state.DrainedNodes(); !slices.Equal(got, []string{"node-b"}) {
		t.Errorf("got drained nodes %v, want only the witness", got)
	}
	if m := l.master("m"); m.InMaintenance(raftfsm.AddrOf(addr(901))) || !m.InMaintenance(raftfsm.AddrOf(addr(902))) {
		t.Errorf("got %+v, want only 902 in maintenance", m.Instances)
	}
}

func TestOneGroupFailsBackAtATime(t *testing.T) {
	l := zoned(t)
	epoch := l.ok(l.beginFailback("m", 901)).Epoch
	l = l.reload()
	l.refused(raftfsm.InProgress, l.beginFailback("n", 903))
	l.ok(end("m", epoch, raftfsm.OutcomeAborted))
	l.ok(l.beginFailback("n", 903))
	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: "n"}}})
	l.ok(l.beginFailback("m", 901))
}

func TestEachSuspensionOfAFailbackEndsSeparately(t *testing.T) {
	l := zoned(t)
	l.ok(suspendFailback("m", "roll", 1e6))
	l.ok(suspendFailback("m", "drill", 1e6))
	l.ok(suspendFailback("m", "roll", 0))
	l.ok(suspendFailback("m", "", 0))
	l = l.reload()
	l.refused(raftfsm.Paused, l.beginFailback("m", 901))
	l.ok(suspendFailback("m", "drill", 0))
	l.ok(l.beginFailback("m", 901))
}

func TestARestoreBringsBackTheZoneMap(t *testing.T) {
	backup := zoned(t).backup()
	l := newLog(t)
	l.ok(setZone("other", "*.example"))
	l.wantZone(restore(backup, "era", false), "east")
	if got := l.state.ZoneNames(); !slices.Equal(got, []string{"east", "west"}) {
		t.Errorf("got zones %v, want those of the backup", got)
	}
}

// A configuration file names its masters before an operator can fill the zone map.
func TestASeededMasterMayBeManualWithoutZones(t *testing.T) {
	l := newLog(t)
	c := monitor("m", 1, raftfsm.CrossZoneOption, raftfsm.CrossZoneManual, "quorum", "1")
	l.refused(raftfsm.InvalidArgument, c)
	c.GetMonitor().Seed = true
	l.ok(c)
	l.ok(l.facts("m", 901))
	l.ok(l.down("a", "m", 1, raftfsm.CauseTimeout))
	l.refused(raftfsm.BadCandidate, l.begin("m", 901))
	l.ok(setZone("east", "10.0.0.1", "*.example"))
	l.ok(l.begin("m", 901))
}
