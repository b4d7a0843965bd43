package failover_test

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

var (
	schedules = flag.Int("schedules", tier.Pick(50, 200), "how many random schedules are played")
	seed      = flag.Uint64("seed", 1, "the seed of the first one; each further one has the next")
)

// TestSchedules plays random schedules of scenario events. The invariants are checked in
// [cluster.lead], [cluster.promote], [cluster.converge], [cluster.rescue] and [cluster.predict]. A
// schedule that violates one is minimized, and printed as a scenario for testdata. To play more
// schedules, run `go test ./failover -run TestSchedules -schedules 10000`.
func TestSchedules(t *testing.T) { playSchedules(t, random) }

// playSchedules plays the schedules that generate returns for the selected seeds.
func playSchedules(t *testing.T, generate func(seed uint64) schedule) {
	name := t.Name()
	var next atomic.Uint64
	var mu sync.Mutex
	flaws := map[string][]uint64{} // the seeds of each kind
	for range 2 {
		t.Run("", func(t *testing.T) {
			t.Parallel()
			for {
				n := next.Add(1) - 1
				if n >= uint64(*schedules) {
					return
				}
				s := generate(*seed + n)
				_, f := s.play()
				if f == nil {
					continue
				}
				mu.Lock()
				flaws[f.kind] = append(flaws[f.kind], *seed+n)
				first := len(flaws[f.kind]) == 1
				mu.Unlock()
				if first {
					s = s.shorten(f.kind)
					c, f := s.play()
					t.Errorf("seed %d: %s\n\n%s\nrerun: go test ./failover -run %s -seed %[1]d -schedules 1",
						*seed+n, f.what, c.scenario(s), name)
				}
			}
		})
	}
	t.Cleanup(func() {
		for kind, seeds := range flaws {
			t.Logf("seeds %v: %s", seeds, kind)
		}
	})
}

// schedule is a group and what happens to it.
type schedule struct {
	options   string
	instances []string
	events    []string
}

// violation is a broken invariant that a schedule has revealed.
type violation struct{ kind, what string }

// panicTB turns a fatal test failure into a panic with a violation.
type panicTB struct{ testing.TB }

func (panicTB) Helper() {}

func (panicTB) Fatalf(format string, args ...any) {
	kind := format
	for _, a := range args {
		if s, is := a.(string); is && len(s) < 200 {
			kind += "; " + digits.ReplaceAllString(s, "")
		} else if !is {
			kind += fmt.Sprintf("; %T", a)
		}
	}
	panic(violation{kind, fmt.Sprintf(format, args...)})
}

var digits = regexp.MustCompile(`[0-9.:]+`)

func (panicTB) Fatal(args ...any) { panic(violation{"fatal", fmt.Sprint(args...)}) }

// chance is an event that may occur in a schedule, with its relative weight and its precondition.
type chance struct {
	weight int
	event  string
	can    func(c *cluster, w eventArgs) bool
	form   *regexp.Regexp
}

func always(*cluster, eventArgs) bool { return true }

func isUp(_ *cluster, w eventArgs) bool { return w.redis(0).up }

func isDown(_ *cluster, w eventArgs) bool { r := w.redis(0); return !r.up && !r.absent }

func isMaster(c *cluster, w eventArgs) bool {
	r := w.redis(0)
	return r.responds() && !r.loads(c.now) && r.role == raftfsm.RoleMaster
}

func hasNoReplica(c *cluster, w eventArgs) bool {
	r := w.redis(0)
	return isMaster(c, w) && r.backlog && !slices.ContainsFunc(c.servers, func(o *redis) bool {
		return o.of == r.addr && (o.link || !o.copyUntil.IsZero())
	})
}

func isQuarantined(c *cluster, w eventArgs) bool { return c.master().Quarantined(w.redis(0).addr) }

func nodeIsUp(_ *cluster, w eventArgs) bool { return w.node(0).up }

func isAnother(_ *cluster, w eventArgs) bool { return w.text[0] != w.text[1] && w.redis(0).up }

func isFree(c *cluster, w eventArgs) bool {
	a, err := raftfsm.ParseAddr(w.text[1])
	return err == nil && c.server(a) == nil
}

var chances = withPatterns([]chance{
	{60, "T later", always, nil},
	{8, "I receives N writes", isMaster, nil},
	{4, "I receives N writes with a TTL of T", isMaster, nil},
	{2, "I receives N writes with a TTL of 1h", isMaster, nil},
	{3, "I receives N updates to existing keys", isMaster, nil},
	{2, "I deletes most keys", isMaster, nil},
	{2, "I frees its replication backlog", hasNoReplica, nil},
	{10, "I crashes", isUp, nil},
	{3, "I shuts down", isUp, nil},
	{2, "all instances and nodes lose power", always, nil},
	{10, "I starts", isDown, nil},
	{4, "I restarts", always, nil},
	{2, "I restarts and loads its data for T", always, nil},
	{3, "I restarts without its data", always, nil},
	{2, "I restarts as a master", always, nil},
	{2, "I restarts as a replica of I", isAnother, nil},
	{2, "I restarts at address W", isFree, nil},
	{5, "I hangs", isUp, nil},
	{5, "I stops hanging", isUp, nil},
	{4, "I is partitioned", isUp, nil},
	{4, "I is no longer partitioned", isUp, nil},
	{2, "I saves an RDB file", isUp, nil},
	{2, "I cannot connect to its master", always, nil},
	{2, "I can connect to its master again", always, nil},
	{2, "replication to I stalls", always, nil},
	{2, "replication to I resumes", always, nil},
	{2, "full resyncs take T", always, nil},
	{1, "I receives FLUSHALL", isMaster, nil},
	{1, "I publishes a message", isMaster, nil},
	{1, "I rejects REPLICAOF NO ONE", always, nil},
	{2, "I is manually promoted", isUp, nil},
	{2, "I is manually repointed to I", isAnother, nil},
	{3, "the leader will crash after promoting a replica", always, nil},
	{3, "the leader will crash after demoting the old master", always, nil},
	{3, "the leader changes after every step", always, nil},
	{2, "there is no leader for T", always, nil},
	{3, "node n crashes", nodeIsUp, nil},
	{5, "node n starts", func(_ *cluster, w eventArgs) bool { return !w.node(0).up }, nil},
	{3, "node n becomes the leader", nodeIsUp, nil},
	{2, "node n cannot reach I", nodeIsUp, nil},
	{2, "node n can reach I again", nodeIsUp, nil},
	{3, "an operator forces a failover", always, nil},
	{3, "an operator forces a failover to I", always, nil},
	{3, "an operator requests a switchover", always, nil},
	{3, "an operator requests a switchover to I", always, nil},
	{2, "an operator pauses the group", always, nil},
	{2, "an operator pauses the group for T", always, nil},
	{4, "an operator resumes the group", always, nil},
	{1, "an operator resumes the group with --enforce", always, nil},
	{1, "an operator resumes the group with --adopt I", isMaster, nil},
	{2, "an operator puts I into maintenance", always, nil},
	{2, "an operator puts I into maintenance for T", always, nil},
	{4, "an operator takes I out of maintenance", always, nil},
	{2, "an operator discards the data of I", isQuarantined, nil},
	{2, "an operator resets the group", always, nil},
	{1, "an operator removes the group and monitors I", always, nil},
})

func withPatterns(all []chance) []chance {
	for i := range all {
		all[i].form = form(all[i].event)
	}
	return all
}

const crashAfter = "crash-after-milliseconds=500 down-after-milliseconds=4000"

// random returns the schedule for a seed.
func random(seed uint64) schedule {
	rnd := rand.New(rand.NewPCG(seed, 0))
	pick := func(all ...string) string { return all[rnd.IntN(len(all))] }
	s := schedule{
		options: pick("", "", "fence=on", "failover-cooldown=0", "parallel-syncs=2", "quarantine=no", crashAfter,
			crashAfter) + " failover-timeout=" + pick("10000", "20000"),
	}
	names := []string{"A", "B", "C"}[:2+rnd.IntN(2)]
	kept := pick("", ", AOF", ", save points")
	for i, name := range names {
		line := name + pick(" replica", " replica", " replica, priority 10", " replica, priority 0")
		if i == 0 {
			line = name + " master, " + pick("1000", "1000", "1000", "1000", "1000", "0") + " keys"
		}
		if rnd.IntN(8) == 0 {
			kept = pick("", ", AOF", ", save points")
		}
		s.instances = append(s.instances,
			line+kept+pick("", ", leftover RDB file")+pick("", "", ", read-only config file", ", Redis 6.0.16"))
	}
	total := 0
	for _, x := range chances {
		total += x.weight
	}
	fill := func(word string) string {
		switch word {
		case "I":
			return pick(names...)
		case "n":
			return pick("a", "b", "c")
		case "N":
			return pick("1", "20", "3000")
		case "W":
			return fmt.Sprintf("10.0.1.%d:6379", 1+rnd.IntN(9))
		}
		return pick("10ms", "100ms", "300ms", "1s", "1s", "2s", "5s", "12s", "30s")
	}
	for range 4 + rnd.IntN(30) {
		n := rnd.IntN(total)
		for _, x := range chances {
			if n -= x.weight; n < 0 {
				s.events = append(s.events, blanks.ReplaceAllStringFunc(x.event, fill))
				break
			}
		}
	}
	return s
}

// blanks matches the placeholders in the pattern of an event.
var blanks = regexp.MustCompile(`\b[INTWn]\b`)

// play applies the events of a schedule that are possible, and then ends all faults. It returns the
// cluster that played them, and any violation.
func (s schedule) play() (c *cluster, f *violation) {
	defer func() {
		switch e := recover().(type) {
		case nil:
		case violation:
			f = &e
		default:
			f = &violation{fmt.Sprint("panic: ", e), fmt.Sprintf("%v\n%s", e, debug.Stack())}
		}
	}()
	_, args, err := datadriven.ParseLine("group " + s.options)
	if err != nil {
		panic(err)
	}
	c = group(panicTB{}, args, strings.Join(s.instances, "\n"))
	for _, line := range s.events {
		if c.can(line) {
			c.played = append(c.played, line)
			c.play(line)
		}
	}
	c.repairAll()
	c.converge()
	c.rescue()
	c.predict()
	c.checkAcknowledgedWrites()
	return c, nil
}

// can reports whether an event of a schedule makes sense at this moment.
func (c *cluster) can(line string) bool {
	for _, x := range chances {
		if m := x.form.FindStringSubmatch(line); m != nil {
			return x.can(c, eventArgs{c, m[1:]})
		}
	}
	return true
}

// repairAll ends all faults.
func (c *cluster) repairAll() {
	var lines []string
	say := func(is bool, format string, args ...any) {
		if is {
			lines = append(lines, fmt.Sprintf(format, args...))
		}
	}
	say(c.master().Options.CrossZoneFailover == raftfsm.CrossZoneManual, "an operator sets cross-zone-failover to auto")
	say(c.master().Options.FailbackAfter > 0, "an operator sets failback-after-milliseconds to 0")
	say(c.restless, "the leader stops changing")
	for _, n := range c.nodes {
		say(!n.up, "node %s starts", n.id)
		for _, r := range c.servers {
			say(n.up && n.unreached[r.addr], "node %s can reach %s again", n.id, r.name)
		}
	}
	for _, r := range c.servers {
		if r.absent {
			continue
		}
		say(!r.up, "%s starts", r.name)
		say(r.up && r.hangs, "%s stops hanging", r.name)
		say(r.cut, "%s is no longer partitioned", r.name)
		say(r.barred, "%s can connect to its master again", r.name)
		say(r.deaf, "replication to %s resumes", r.name)
		say(r.unfit, "%s accepts REPLICAOF NO ONE again", r.name)
		say(r.copying > 5*time.Second, "a full resync of %s takes 5s", r.name)
		say(c.master().InMaintenance(r.addr), "an operator takes %s out of maintenance", r.name)
	}
	say(c.master().Pause != nil && c.master().Hold == nil, "an operator resumes the group")
	for _, line := range lines {
		c.played = append(c.played, line)
		c.play(line)
	}
}

// converge checks the state that a group must reach once no fault is left: it has a master, and all
// other instances replicate from it.
func (c *cluster) converge() {
	timeout := c.master().Options.FailoverTimeout
	for began := c.now; ; c.pass(time.Second) {
		c.faultless = c.now.Sub(began).Round(time.Second)
		wrong := c.healthProblem()
		if wrong == "" {
			return
		}
		if c.faultless > 2*timeout+time.Minute {
			c.t.Fatalf("%v after the last fault ended, %s", c.faultless, wrong)
		}
	}
}

// rescue forces a failover to the replica with the most keys if the cluster promotes none
// automatically. The group must then have a master with those keys.
func (c *cluster) rescue() {
	if len(c.leftToOperator()) > 0 {
		// the cluster may still recover, and all instances finish loading
		c.pass(2*c.master().Options.FailoverTimeout + 30*time.Second)
	}
	all := c.leftToOperator()
	if len(all) == 0 {
		return
	}
	r := slices.MaxFunc(all, func(a, b *redis) int { return cmp.Compare(a.keys, b.keys) })
	c.played = append(c.played, "an operator forces a failover to "+r.name, "5s later")
	c.play(c.played[len(c.played)-2])
	c.pass(5 * time.Second)
	if c.master().Address != r.addr || r.role != raftfsm.RoleMaster || r.keys == 0 && !r.flushed {
		c.t.Fatalf("the group has no master, and a forced failover does not promote %s", r.addr)
	}
}

// leftToOperator returns the replicas with keys in a group that has no master and will not get one
// automatically.
func (c *cluster) leftToOperator() []*redis {
	m := c.master()
	if head := c.server(m.Address); head.up && head.role == raftfsm.RoleMaster || m.Hold != nil || m.Unverified ||
		!c.unpromotable() {
		return nil
	}
	var out []*redis
	for _, in := range m.Replicas() {
		if r := c.server(in.Addr); r.up && r.role == raftfsm.RoleReplica && r.keys > 0 && !r.link {
			out = append(out, r)
		}
	}
	return out
}

// predict checks the prediction of [failover.Explain] by killing the master. The predicted replica
// must take over, or none if there was a blocker.
func (c *cluster) predict() {
	c.pass(10 * time.Second) // until all changes have been read
	m := c.master()
	for _, in := range m.Instances {
		// it is about to be repointed
		if r := c.server(in.Addr); !r.up && in.Addr == m.Address ||
			r.up && !r.link && in.Addr != m.Address && in.Quarantine == nil {
			return
		}
	}
	c.measure()
	e := failover.Explain(c.view())
	for _, b := range e.Failover {
		// these blockers are temporary
		if slices.Contains([]string{
			failover.BlockInProgress, failover.BlockBackoff, failover.BlockCooldown, failover.BlockSyncing,
			failover.BlockMasterRole, failover.BlockUnverified,
		}, b.Code) {
			return
		}
		e.Choice.Best = m.Address
	}
	c.played = append(c.played, c.named(m.Address.String())+" crashes")
	c.play(c.played[len(c.played)-1])
	c.pass(m.Options.DownAfter + 5*time.Second)
	if got := c.master().Address; got != e.Choice.Best {
		c.t.Fatalf("the master is %s, but explain predicted %s: %v", got, e.Choice.Best, e.Failover)
	}
}

// healthProblem describes what is wrong with a group that is not held, or returns "".
func (c *cluster) healthProblem() string {
	m := c.master()
	head := c.server(m.Address)
	switch {
	case slices.ContainsFunc(m.Instances, func(in raftfsm.Instance) bool {
		r := c.server(in.Addr)
		_, member := m.Instance(r.of)
		return r.link && !member
	}): // it replicates from a master outside the group
		return ""
	case m.Hold != nil, m.Unverified, c.unpromotable():
		return "" // only an operator can resolve it
	case !head.up:
		return "the master is down"
	case head.role != raftfsm.RoleMaster:
		return "the master is a replica"
	}
	for _, in := range m.Replicas() {
		r := c.server(in.Addr)
		followed, _ := m.Instance(r.of)
		if r.up && in.Quarantine != nil && (r.role != raftfsm.RoleReplica || r.of != raftfsm.QuarantineAddr) {
			return "a quarantined instance is not isolated"
		}
		// a reset makes the cluster forget it
		if r.absent || in.Quarantine != nil || in.Maintenance != nil ||
			in.Unconfirmed && (r.role == raftfsm.RoleMaster || r.link && followed.Unconfirmed) {
			continue
		}
		if r.role != raftfsm.RoleReplica || r.of != head.addr || !r.link || r.id != head.id {
			return "an instance does not replicate from the master"
		}
	}
	return ""
}

// unpromotable reports whether the cluster will promote no instance automatically. That is the case
// if the master has resynced from a server outside the group. It is also the case if all instances,
// or all with keys, are ineligible: they may never be the master, the fence or the in-sync set does
// not count them, they are permanently gone, or they have moved to a new address and never finished
// a resync there.
func (c *cluster) unpromotable() bool {
	m := c.master()
	head := c.server(m.Address)
	if _, member := m.Instance(head.of); head.up && head.role == raftfsm.RoleReplica && !member && !head.lost.IsZero() {
		return true
	}
	memberGone := slices.ContainsFunc(
		m.Sync.Members(),
		func(r raftfsm.SyncReplica) bool { return c.server(r.Addr).absent },
	)
	if memberGone && head.runID != m.Sync.MasterRunID {
		return true // the restarted master waits for that member
	}
	lost, anyFit := false, false
	for _, in := range m.Instances {
		r := c.server(in.Addr)
		able := r.priority > 0 && m.IsMember(in.Addr) && in.Quarantine == nil
		fit := able && (in.Addr == m.Address || m.Fence == nil || m.Fence.Includes(in.Addr))
		member, _ := m.Sync.Replica(in.Addr)
		fit = fit && (in.Addr == m.Address || m.Sync == nil || member.RunID == r.runID && !member.Joining)
		if r.keys > 0 && fit {
			return false
		}
		lost, anyFit = lost || r.absent || r.keys > 0 && !able, anyFit || fit
	}
	return lost || !anyFit
}

// scenario formats the played events as a scenario for testdata.
func (c *cluster) scenario(s schedule) string {
	if c.wait != "" {
		c.logf("waiting: %s", c.wait)
	}
	log := strings.SplitAfter(c.named(c.log.String()), "\n")
	return fmt.Sprintf("group %s\n%s\n----\n\nnext %v\n%s\n----\n%s\ninstances\n----\n%s", s.options,
		strings.Join(s.instances, "\n"),
		max(c.faultless, time.Second), strings.Join(c.played, "\n"), strings.Join(log[:min(len(log), 40)], ""),
		c.named(c.instances()))
}

// shorten removes the events from a schedule that are not needed to reproduce its violation.
func (s schedule) shorten(kind string) schedule {
	fails := func(s schedule) bool {
		_, f := s.play()
		return f != nil && f.kind == kind
	}
	for n := max(len(s.events)/2, 1); ; n = max(n/2, 1) {
		found := false
		for i := 0; i < len(s.events); {
			without := s
			without.events = slices.Delete(slices.Clone(s.events), i, min(i+n, len(s.events)))
			if fails(without) {
				s, found = without, true
			} else {
				i += n
			}
		}
		if n == 1 && !found {
			break
		}
	}
	for i := len(s.instances) - 1; i > 0; i-- {
		without := s
		without.instances = slices.Delete(slices.Clone(s.instances), i, i+1)
		if name := s.instances[i][:1]; !slices.ContainsFunc(s.events, func(e string) bool {
			return slices.Contains(strings.Fields(e), name)
		}) && fails(without) {
			s = without
		}
	}
	for i := range s.instances {
		for _, trait := range strings.Split(s.instances[i], ", ")[1:] {
			without := s
			without.instances = slices.Clone(s.instances)
			without.instances[i] = strings.Replace(s.instances[i], ", "+trait, "", 1)
			if !strings.HasSuffix(trait, "keys") && fails(without) {
				s = without
			}
		}
	}
	if _, plain, found := strings.Cut(s.options, " "); found {
		if without := (schedule{plain, s.instances, s.events}); fails(without) {
			s = without
		}
	}
	return s
}
