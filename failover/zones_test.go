package failover_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// mapZone commits the addresses of the servers that a scenario puts into a zone.
func (c *cluster) mapZone(zone string) {
	set := &raftlogv1.SetZone{Name: zone}
	for _, r := range c.servers {
		if r.zone == zone {
			set.Patterns = append(set.Patterns, r.addr.Host)
		}
	}
	c.submit(&raftlogv1.Command{Op: &raftlogv1.Command_SetZone{SetZone: set}})
}

// placeNodes gives each node the zone at its index.
func (c *cluster) placeNodes(zones []string) {
	for i, n := range c.nodes {
		c.nodeZones[n.id] = zones[i]
		c.apply(&raftlogv1.Command{Op: &raftlogv1.Command_RegisterNode{
			RegisterNode: &raftlogv1.RegisterNode{RaftId: n.id, NodeId: n.id, MaxLevel: raftfsm.Level, Zone: zones[i]},
		}})
	}
}

// loseZone kills all servers and nodes in a zone.
func (c *cluster) loseZone(zone string) {
	for _, r := range c.servers {
		r.up = r.up && r.zone != zone
	}
	for _, n := range c.nodes {
		if c.nodeZones[n.id] == zone {
			c.dies(n)
		}
	}
}

func (c *cluster) drainZone(zone string, end bool) {
	c.submit(
		&raftlogv1.Command{Op: &raftlogv1.Command_DrainZone{DrainZone: &raftlogv1.DrainZone{Zone: zone, End: end}}},
	)
}

func (c *cluster) suspendFailback(command *raftlogv1.SuspendFailback) {
	command.Master = "m"
	c.apply(&raftlogv1.Command{Op: &raftlogv1.Command_SuspendFailback{SuspendFailback: command}})
}

// withoutZone describes what the loss of a zone would do.
func (c *cluster) withoutZone(zone string) string {
	c.measure()
	loss := failover.WithoutZone(c.view(), zone)
	var b strings.Builder
	fmt.Fprintf(&b, "majority: %t, quorum: %t\n", loss.Quorum.MajorityOK, loss.Quorum.QuorumOK)
	if !loss.Promoted.IsZero() {
		fmt.Fprintf(&b, "%s would be promoted\n", loss.Promoted)
	}
	if loss.MayRejectWrites {
		b.WriteString("the master may have too few replicas to accept writes\n")
	}
	for _, x := range loss.Blockers {
		fmt.Fprintf(&b, "blocker (%s): %s\n", x.Code, x.Detail)
	}
	return b.String()
}

func TestReadyNamesTheRejectionOfAFailback(t *testing.T) {
	c := group(t, nil, "A master, 1000 keys, zone west\nB replica, zone east\nC replica, zone east")
	c.set("home-zone", "east", "failback-after-milliseconds", "600000")
	rejection := func() string {
		c.pass(time.Second)
		c.measure()
		return c.named(failover.Ready(c.view()).FailbackRejection)
	}
	c.play("B is set to priority 0")
	if got := rejection(); got != "" {
		t.Errorf("C is eligible, but got %q", got)
	}
	c.play("C is set to priority 0")
	if got, want := rejection(), "B cannot be promoted: replica-priority is 0"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	c.play("B is set to priority 100")
	distant := c.view()
	distant.Observe = func(a raftfsm.Addr) (*detector.Observation, bool) {
		o, ok := c.leader.obs[a]
		o.RoundTrip = 2 * time.Second
		return &o, ok
	}
	c.measure()
	if got := failover.Ready(distant).FailbackRejection; !strings.Contains(got, "writes would pause") {
		t.Errorf("B is too far away, but got %q", got)
	}
}

// ODOWN is committed late if the nodes have no quorum when the master fails.
func TestLateODownDoesNotBlockFailoverWithinTheZone(t *testing.T) {
	c := group(t, nil, "A master, 1000 keys, zone east\nB replica, zone west\nC replica, zone east")
	c.set("cross-zone-failover", "manual")
	c.play("C cannot connect to its master")
	c.play("A receives 5 updates to existing keys")
	c.play("A crashes")
	c.pass(300 * time.Millisecond)
	c.measure()

	v := c.view()
	late := *v.Master
	late.ODown, late.ODownAtMs = v.State.Index(), v.Now.Add(time.Minute).UnixMilli()
	v.Master = &late
	if sel := candidates.Select(v, raftfsm.Addr{}); !sel.OK {
		t.Errorf("no replica is eligible: %+v", sel.Candidates)
	}
}
