package sim

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// stats holds the statistics of one or more runs.
type stats struct {
	mu                         sync.Mutex
	counted, uncounted, failed int
	// sizes counts the runs by their number of nodes.
	sizes   map[int]int
	virtual time.Duration
	// faults counts the faults that took effect, and outages holds the times without a master. Both
	// are keyed by the name of the fault.
	faults  map[string]int
	outages map[string][]time.Duration
	// switched counts the failovers that changed the master, and aborted counts the others.
	switched map[raftfsm.FailoverKind]int
	aborted  int
	// holds counts the holds that an operator resolved.
	holds int
	// damaged counts the nodes with a damaged log, snapshot, term or vote. Of these, repaired counts
	// the nodes that repaired themselves, and foundLive those that found the damage without a restart.
	damaged, repaired, foundLive int
	// losses counts the rollbacks that lost committed entries, and ahead the nodes that had them.
	losses, ahead int
	// refusedClones counts the clones that were seen to refuse lookups.
	refusedClones int
	// commands counts the operator commands by kind and outcome. changes counts the acknowledged
	// commands whose effect is checked in the state.
	commands map[commandKey]int
	changes  int
	// broken counts the runs that violated each invariant.
	broken map[string]int
	// These fields belong to TestHistories. They count all operations, the acknowledged changes,
	// the changes with an unknown outcome, and the events checked in watches.
	operations, changed, unknown, events int
}

type commandKey struct {
	kind    string
	outcome outcome
}

func count[K comparable](m *map[K]int, key K, n int) {
	if *m == nil {
		*m = map[K]int{}
	}
	(*m)[key] += n
}

func total[K comparable](m map[K]int) (sum int) {
	for _, n := range m {
		sum += n
	}
	return sum
}

// addSchedule adds the statistics of one run.
func (f *stats) addSchedule(w *harness, virtual time.Duration, counts bool) {
	w.commands.running.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case w.t.Failed():
		f.failed++
	case counts:
		f.counted++
	default:
		f.uncounted++
	}
	count(&f.sizes, w.size, 1)
	f.virtual += virtual
	f.holds += len(w.holds)
	f.losses += w.losses.count
	f.foundLive += w.stats.foundLive
	f.refusedClones += w.stats.refusedClones
	for _, n := range w.created {
		if n.damaged {
			f.damaged++
		}
		if n.damaged && n.repaired {
			f.repaired++
		}
		if n.wasAhead {
			f.ahead++
		}
	}
	for name, n := range w.stats.faults {
		count(&f.faults, name, n)
	}
	for name, times := range w.stats.outages {
		if f.outages == nil {
			f.outages = map[string][]time.Duration{}
		}
		f.outages[name] = append(f.outages[name], times...)
	}
	for m := range w.state().Masters() {
		for _, past := range m.History {
			if past.Switched {
				count(&f.switched, past.Kind, 1)
			} else {
				f.aborted++
			}
		}
	}
	for _, o := range w.commands.all {
		count(&f.commands, commandKey{o.kind, o.outcome}, 1)
		if o.outcome == acknowledged && o.isApplied != nil {
			f.changes++
		}
	}
	if w.checker.broken != "" {
		count(&f.broken, w.checker.broken, 1)
	}
}

// print writes the summary of TestSchedules.
func (f *stats) print(to io.Writer) {
	out := tabwriter.NewWriter(to, 0, 0, 2, ' ', 0)
	defer func() { _ = out.Flush() }()
	fmt.Fprintf(out, "schedules\t%d counted, %d not counted, %d failed; seeds %d to %d; %d with 3 nodes, %d with 5\n",
		f.counted, f.uncounted, f.failed, *firstSeed, *firstSeed+total(f.sizes)-1, f.sizes[3], f.sizes[5])
	fmt.Fprintf(out, "virtual time\t%.2f hours\n", f.virtual.Hours())
	fmt.Fprintf(out, "faults that took effect\t%d\n", total(f.faults))
	fmt.Fprintf(out, "failovers\t%d automatic, %d forced, %d switchovers; %d more were aborted\n",
		f.switched[raftfsm.KindAutomatic], f.switched[raftfsm.KindForced], f.switched[raftfsm.KindPlanned], f.aborted)
	fmt.Fprintf(out, "holds resolved by an operator\t%d\n", f.holds)
	fmt.Fprintf(out, "damaged nodes\t%d, of which %d repaired themselves\n", f.damaged, f.repaired)
	fmt.Fprintf(out, "damage found during operation\t%d\n", f.foundLive)
	fmt.Fprintf(out, "rollbacks that lost committed changes\t%d, with %d nodes ahead of the log\n", f.losses, f.ahead)
	fmt.Fprintf(out, "clones that refused lookups\t%d\n", f.refusedClones)
	fmt.Fprintf(out, "operator commands\t%d\n", total(f.commands))
	fmt.Fprintf(out, "acknowledged changes\t%d\n", f.changes)
	for _, i := range invariants {
		fmt.Fprintf(out, "%s\t%d\n", i.breach, f.broken[i.breach])
	}

	fmt.Fprint(out, "\nfault\ttook effect\talone\tmedian without a master\tlongest\n")
	for _, kind := range faults {
		fmt.Fprintf(out, "%s\t%d\t", kind.name, f.faults[kind.name])
		times := slices.Sorted(slices.Values(f.outages[kind.name]))
		if len(times) == 0 {
			fmt.Fprint(out, "0\t-\t-\n")
			continue
		}
		fmt.Fprintf(out, "%d\t%.2f s\t%.2f s\n", len(times), times[len(times)/2].Seconds(),
			times[len(times)-1].Seconds())
	}
	fmt.Fprintf(
		out,
		"Injected alone, a Redis fault hits a master. Any other fault hits the leader, "+
			"and a master crashes at the same moment. down-after is %v.\n",
		downAfter,
	)

	fmt.Fprint(out, "\ncommand\tacknowledged\trefused\tunknown outcome\n")
	kinds := map[string]bool{}
	for o := range f.commands {
		kinds[o.kind] = true
	}
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		fmt.Fprintf(out, "%s\t%d\t%d\t%d\n", kind, f.commands[commandKey{kind, acknowledged}],
			f.commands[commandKey{kind, refused}], f.commands[commandKey{kind, unknown}])
	}
	fmt.Fprintln(out)
}

// printHistories writes the summary of TestHistories.
func (f *stats) printHistories(to io.Writer) {
	out := tabwriter.NewWriter(to, 0, 0, 2, ' ', 0)
	defer func() { _ = out.Flush() }()
	fmt.Fprintf(out, "histories\t%d; seeds from %d; %.2f virtual hours, %d faults that took effect\n", total(f.sizes),
		*firstSeed, f.virtual.Hours(), total(f.faults))
	fmt.Fprintf(out, "operations checked\t%d, of them %d acknowledged changes and %d of unknown outcome\n",
		f.operations, f.changed, f.unknown)
	fmt.Fprintf(out, "events checked in watches\t%d\n", f.events)
	fmt.Fprintf(out, "histories not shown to be linearizable\t%d\n\n", f.broken[notLinearizable])
}
