package failover_test

import (
	"flag"
	"fmt"
	"maps"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

var (
	schedules = flag.Int("schedules", tier.PickOfThree(50, 300, 2000), "how many random schedules are played")
	restores  = flag.Int("restores", 25, "the percentage of schedules with a data restore; it must be below 100")
	seed      = flag.Uint64("seed", 1, "the seed of the first schedule; it is incremented for each further one")

	fixedOption = flag.String("option", "", "an option that every schedule begins with, as NAME=VALUE")
	shorten     = flag.Bool("shorten", true, "minimize a schedule that fails")
)

// TestSchedules plays random schedules of scenario events. Safety is checked in [cluster.checkRepoint],
// [cluster.checkPromotion] and [cluster.checkPromise], progress in [cluster.checkProgress], and the recovery
// in [cluster.converge], [cluster.rescue] and [cluster.predict]. A schedule that violates an invariant
// is minimized, and printed as a scenario for testdata. With -v, the test also prints how often each [exception]
// has applied. To play more schedules, run
// `go test ./failover -run TestSchedules -schedules 10000`.
func TestSchedules(t *testing.T) {
	var next atomic.Uint64
	var mu sync.Mutex
	flaws := map[string][]uint64{} // the seeds of each kind
	exceptions := map[exception]int{}
	failFast := flag.Lookup("test.failfast").Value.String() == "true"
	for range 2 {
		t.Run("", func(t *testing.T) {
			t.Parallel()
			for {
				n := next.Add(1) - 1
				if n >= uint64(*schedules) {
					return
				}
				s := withUsers(withInterruptions(random(*seed+n), *seed+n), *seed+n)
				s = withBlockedMaster(s, *seed+n)
				s = withFaultAfterRestore(s, *seed+n)
				s = withConfigRewrite(s, *seed+n)
				s = withRevocations(s, *seed+n)
				s = withLongPartition(s, *seed+n)
				s = withLateReadings(s, *seed+n)
				if name, _, given := strings.Cut(*fixedOption, "="); given {
					s = s.withoutOptions(name)
					s.options = append(s.options, *fixedOption)
				}
				c, f := s.play()
				if f == nil {
					mu.Lock()
					for x, count := range c.ledger.exceptions {
						exceptions[x] += count
					}
					mu.Unlock()
					continue
				}
				mu.Lock()
				flaws[f.kind] = append(flaws[f.kind], *seed+n)
				first := len(flaws[f.kind]) == 1
				mu.Unlock()
				if failFast {
					next.Store(uint64(*schedules))
				}
				if first {
					if f.kind != panicked && *shorten { // A shorter schedule can panic for another reason.
						s = s.shorten(f.kind)
					}
					c, f := s.play()
					t.Errorf("seed %d: %s\n\n%s\nrerun: go test ./failover -run TestSchedules -seed %[1]d -schedules 1",
						*seed+n, f.what, c.scenario(s))
				}
			}
		})
	}
	t.Cleanup(func() {
		for _, x := range slices.Sorted(maps.Keys(exceptions)) {
			t.Logf("%5d last copies overwritten; %s", exceptions[x], x)
		}
		for kind, seeds := range flaws {
			t.Logf("seeds %v: %s", seeds, kind)
		}
	})
}

// schedule is a group and what happens to it.
type schedule struct {
	options   []string
	instances []string
	events    []string
	// lasting is set if the group must make progress before the faults are repaired.
	lasting bool
	// ordinary is set if the events must cause no quarantine.
	ordinary bool
}

// violation is a broken invariant that a schedule has revealed.
type violation struct{ kind, what string }

// panicked is the kind of violation for a panic that no check has caused.
const panicked = "panic"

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

// play applies the events of a schedule that are possible, and then ends all faults. It returns the
// cluster that played them, and any violation.
func (s schedule) play() (c *cluster, f *violation) {
	defer func() {
		switch e := recover().(type) {
		case nil:
		case violation:
			f = &e
		default:
			f = &violation{panicked, fmt.Sprintf("%v\n%s", e, debug.Stack())}
		}
	}()
	_, args, err := datadriven.ParseLine("group " + strings.Join(s.options, " "))
	if err != nil {
		panic(err)
	}
	c = group(panicTB{}, args, strings.Join(s.instances, "\n"))
	defer c.restore.close()
	c.playedUntil, c.ledger.ordinary = c.now, s.ordinary
	for _, line := range s.events {
		switch {
		case s.ordinary:
			c.playOrdinary(line)
		case c.can(line):
			c.perturb(line)
		}
	}
	c.endLatency()
	if s.lasting {
		c.checkProgress()
	}
	c.repairAll()
	c.checkProgress()
	c.liftRestrictions()
	c.converge()
	c.checkSuitableMembers()
	c.checkUsersConverge()
	c.rescue()
	c.predict()
	c.checkAcknowledgedWrites()
	return c, nil
}

// perturb plays an event of a schedule, and records it for [cluster.scenario], together with any
// time that the checks have let pass since the previous event.
func (c *cluster) perturb(line string) {
	if gap := c.now.Sub(c.playedUntil).Round(time.Second); gap > 0 {
		c.played = append(c.played, gap.String()+" later")
	}
	c.played = append(c.played, line)
	c.overruled = c.overruled || overrulesPromise(line)
	if strings.Contains(line, "forgets") || strings.Contains(line, "into maintenance") {
		c.lastMembers = nil // An operator may remove the last member.
	}
	c.play(line)
	c.playedUntil = c.now
}

// overrulesPromise reports whether an operator chooses a master or discards data with an event, so that
// the promise of synchronous mode no longer applies.
func overrulesPromise(event string) bool {
	return slices.ContainsFunc([]string{"manually", "--adopt", "--enforce", "removes the group", "from the backup"},
		func(part string) bool { return strings.Contains(event, part) })
}

// scenario formats the played events as a scenario for testdata.
func (c *cluster) scenario(s schedule) string {
	if c.wait != "" {
		c.logf("waiting: %s", c.wait)
	}
	log := strings.SplitAfter(c.named(c.log.String()), "\n")
	return fmt.Sprintf(
		"group %s\n%s\n----\n\nnext %v\n%s\n----\n%s\ninstances\n----\n%s",
		strings.Join(s.options, " "),
		strings.Join(s.instances, "\n"),
		max(
			c.now.Sub(c.playedUntil).Round(time.Second),
			time.Second,
		),
		strings.Join(c.played, "\n"),
		strings.Join(log[:min(len(log), 40)], ""),
		c.named(c.instances()),
	)
}

// shorten removes the events from a schedule that are not needed to reproduce its violation.
func (s schedule) shorten(kind string) schedule {
	fails := func(s schedule) bool {
		c, f := s.play()
		return c != nil && f != nil && f.kind == kind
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
	for i := range slices.Backward(s.options) {
		without := s
		without.options = slices.Delete(slices.Clone(s.options), i, i+1)
		if fails(without) {
			s = without
		}
	}
	return s
}
