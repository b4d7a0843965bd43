package failover_test

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// acceptsWrites reports whether a client on the host of r can write to it, even during a partition.
func (c *cluster) acceptsWrites(r *redis) bool {
	return r.up && !r.hangs && r.role == raftfsm.RoleMaster && !r.loads(c.now) && !r.isPaused(c.now) && !r.cannotSave &&
		!r.refuses(c.servers, c.now)
}

// writeSteadily sends so many updates to r every second, and lets the time pass.
func (c *cluster) writeSteadily(r *redis, updates int64, d time.Duration) {
	for range d / time.Second {
		if c.acceptsWrites(r) {
			r.update(updates)
		}
		c.pass(time.Second)
	}
}

// partitions are the faults that separate the master A from the group, each with the event that ends it.
var partitions = [][2]string{
	{"A is partitioned", "A is no longer partitioned"},
	{"A is partitioned", "A is no longer partitioned"},
	{"the link between the hosts of A and B breaks", "all links are repaired"},
	{"no node can reach A", "node a can reach A again\nnode b can reach A again\nnode c can reach A again"},
}

// partitionComplications are events that may happen during a long partition. Each line is one event.
var partitionComplications = []string{
	"A denies the nodes the ACL permission for PSYNC",
	"A denies the nodes the ACL permission for PSYNC",
	"A receives 2000000 updates every second for 1s", // This overflows the backlog.
	"A frees its replication backlog",
	"A restarts",
	"A shuts down\nA starts",
	"A hangs\nT later\nA stops hanging",
	"node n becomes the leader",
	"an operator requests a switchover",
	"B restarts",
}

// withLongPartition begins one schedule in four with a steady writer on a second master. Most of these schedules
// get the default options for lost writes. It has its own random stream, so that the other draws of a seed do not
// depend on it.
func withLongPartition(s schedule, seed uint64) schedule {
	d := dice{Rand: rand.New(rand.NewPCG(seed, 120)), nodes: nodeIDs[:3]}
	if s.ordinary || d.IntN(4) > 0 {
		return s
	}
	if d.IntN(5) > 0 {
		s = s.withoutOptions("sync-replication", "quarantine", "fence", raftfsm.KeepLostWritesOption)
	}
	draw := d.longPartition
	if d.IntN(6) == 0 {
		draw = d.manualPromotion
	}
	rate := d.pick("20", "200", "3000")
	events := draw(func(instance string, durations ...string) string {
		return instance + " receives " + rate + " updates every second for " + d.pick(durations...)
	})
	text := blanks.ReplaceAllStringFunc(strings.Join(append(events, "12s later"), "\n"), d.fill)
	earliest := slices.IndexFunc(s.events, func(line string) bool { return !isPlacement(line) })
	s.events = slices.Insert(s.events, earliest+d.IntN(2)*d.IntN(4), strings.Split(text, "\n")...)
	return s
}

// steadyWriter returns the event of a client that writes to an instance for one of the durations.
type steadyWriter func(instance string, durations ...string) string

// longPartition draws a partition during which the master keeps accepting writes.
func (d dice) longPartition(writes steadyWriter) []string {
	partition := partitions[d.IntN(len(partitions))]
	during := []string{writes("A", "2s", "12s", "20s"), writes("A", "2s", "6s", "25s")}
	for range d.IntN(3) {
		during = slices.Insert(during, 1+d.IntN(len(during)), d.pick(partitionComplications...))
	}
	return slices.Concat([]string{writes("A", "1s", "12s", "25s", "25s"), partition[0]}, during, partition[1:])
}

// manualPromotion draws writes to a replica that an operator has promoted while the nodes cannot reach it.
func (d dice) manualPromotion(writes steadyWriter) []string {
	return []string{
		writes("A", "1s", "25s"), "B is partitioned", "B is manually promoted", writes("B", "2s", "20s", "40s"),
		d.pick("1s later", "B denies the nodes the ACL permission for PSYNC"), "B is no longer partitioned",
	}
}

// withoutOptions returns the schedule with the defaults of the given options.
func (s schedule) withoutOptions(names ...string) schedule {
	s.options = slices.DeleteFunc(slices.Clone(s.options), func(option string) bool {
		name, _, _ := strings.Cut(option, "=")
		return slices.Contains(names, name)
	})
	return s
}
