package detector

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestKeyWatchTellsLossFromNormalUse(t *testing.T) {
	// A step changes the previous reading. Each one takes ten seconds.
	type step func(i *Info)
	keys := func(n, commands int64) step { return func(i *Info) { i.Keys, i.Commands = n, i.Commands+commands } }
	// oneByOne adds or deletes each key with its own command.
	oneByOne := func(counts ...int64) (steps []step) {
		for _, n := range counts {
			steps = append(steps, func(i *Info) { i.Keys, i.Commands = n, i.Commands+max(n-i.Keys, i.Keys-n)+5 })
		}
		return steps
	}
	streams := func(n, bytes int64) step {
		return func(i *Info) { i.Keys, i.Commands, i.Offset, i.BacklogSize = n, i.Commands+50_000, i.Offset+bytes, 1 }
	}
	steady := slices.Repeat(oneByOne(1000), 9)
	after := func(steps ...step) []step { return slices.Concat(steady, steps) }
	withTTL := func(i *Info) { i.Expiring = i.Keys }
	resetStat := func(i *Info) { i.Keys, i.Expiring, i.Removed, i.Commands = 0, 0, 0, 1 }
	restart := func(keys, expired int64) step {
		return func(i *Info) { *i = Info{RunID: "second", Keys: keys, Removed: expired} }
	}
	for _, c := range []struct {
		name  string
		steps []step
		want  string
	}{
		{"FLUSHALL of new keys", []step{keys(1000, 1000), keys(0, 5)}, "1000 of 1000 in 10s;"},
		{"FLUSHALL on a busy master", after(keys(150, 50_000), keys(300, 50_000)), "850 of 1000 in 10s;"},
		{"FLUSHALL among many reads", []step{streams(1000, 40_000), streams(0, 32)}, "1000 of 1000 in 10s;"},
		{"a queue among many reads", []step{streams(1000, 40_000), streams(0, 30_000)}, ""},
		{"a mass deletion", after(oneByOne(700, 400, 100, 0)...), "600 of 1000 in 40s;"},
		{"less than half", after(keys(500, 5)), ""},
		{"a small dataset", []step{keys(99, 99), keys(0, 5)}, ""},
		{"expiry or eviction", after(func(i *Info) { i.Keys, i.Removed = 0, 1000 }), ""},
		{"expiry and CONFIG RESETSTAT", after(withTTL, resetStat), ""},
		{"FLUSHALL and CONFIG RESETSTAT", after(resetStat), "1000 of 1000 in 10s;"},
		{"a burst of jobs", after(oneByOne(9000, 9000, 1000)...), ""},
		{"a queue that drains slowly", oneByOne(9000, 8000, 7000, 6000, 5000, 4000, 3000, 2000, 1000, 400, 0), ""},
		{"a queue that fills every 30 seconds", slices.Repeat(oneByOne(9000, 3000, 200), 10), ""},
		{"an empty restart", after(restart(0, 0)), "1000 of 1000 in 10s as second;"},
		{"a restart with the data", after(restart(990, 0)), ""},
		{"a restart after the keys have expired", after(restart(0, 1000)), ""},
		{"no key count", after(keys(-1, 5), keys(1000, 5)), ""},
	} {
		var watch *KeyWatch
		var loss *KeyLoss
		info, at, got := Info{RunID: "first"}, time.Unix(1_800_000_000, 0), ""
		for _, change := range c.steps {
			change(&info)
			at = at.Add(10 * time.Second)
			if watch, loss = watch.Next(&info, at); loss == nil {
				continue
			}
			got += fmt.Sprintf("%d of %d in %v", loss.Lost, loss.Had, loss.To.Sub(loss.From))
			if loss.RestartedAs != "" {
				got += " as " + loss.RestartedAs
			}
			got += ";"
		}
		if got != c.want {
			t.Errorf("%s: got %q; want %q", c.name, got, c.want)
		}
	}
}
