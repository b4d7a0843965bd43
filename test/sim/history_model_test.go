package sim

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

// checkTimeout limits Porcupine's search in the history of one master.
const checkTimeout = time.Minute

// call is an operator's request. The value of a master is its failover-timeout, which is unique for
// each call. The value 0 means that the master does not exist.
type call struct {
	verb, name string
	value      int64
}

// answer is the response to a call: the value or epoch that was read, and whether a change was
// made. If unknown is true, the change may take effect at any later time, or never.
type answer struct {
	value            int64
	changed, unknown bool
	// turn is the position of the call among interchangeable calls, or 0. See limitSearch.
	turn int
}

// modelState is the state of one master in the model.
type modelState struct {
	// value is the master's value or, for "m", the highest epoch returned so far.
	value int64
	// monitors and removes count the interchangeable calls that have had their turn.
	monitors, removes int
}

// takeTurn counts an interchangeable call, and reports whether it was the next one.
func (s *modelState) takeTurn(verb string, turn int) bool {
	taken := &s.monitors
	if verb == "remove" {
		taken = &s.removes
	}
	*taken++
	return *taken == turn
}

// model is the sequential specification of one master.
var model = porcupine.Model{
	Partition: func(all []porcupine.Operation) [][]porcupine.Operation {
		of := map[string][]porcupine.Operation{}
		for _, o := range all {
			of[o.Input.(call).name] = append(of[o.Input.(call).name], o)
		}
		return slices.Collect(maps.Values(of))
	},
	Init: func() any { return modelState{} },
	Step: func(state, input, output any) (bool, any) {
		s, c, a := state.(modelState), input.(call), output.(answer)
		if a.turn > 0 && !s.takeTurn(c.verb, a.turn) {
			return false, s
		}
		was := s.value
		switch {
		case c.verb == "epoch":
			s.value = a.value
			return a.value >= was, s
		case c.verb == "get":
			return a.value == was, s
		case c.verb == "monitor" && was == 0, c.verb == "set" && was != 0:
			s.value = c.value
		case c.verb == "remove":
			s.value = 0
		}
		return a.unknown || a.changed == (s.value != was), s
	},
}

// limitSearch returns an equivalent history with fewer orderings. Otherwise, each call with an
// unknown outcome whose value was never read would double the search.
//
// Only those calls are affected. A "set" fits at the end of any ordering, so it is dropped. The
// "monitor" calls of a master are interchangeable, and so are its "remove" calls. Because they never
// return, the order in which they were sent fits if any order does, so they take turns in that order.
func limitSearch(all []porcupine.Operation) []porcupine.Operation {
	read := map[int64]bool{}
	for _, o := range all {
		if o.Input.(call).verb == "get" {
			read[o.Output.(answer).value] = true
		}
	}
	sent := slices.Clone(all)
	slices.SortStableFunc(sent, func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) })

	var limited []porcupine.Operation
	turns := map[call]int{}
	for _, o := range sent {
		c, a := o.Input.(call), o.Output.(answer)
		if a.unknown && !read[c.value] {
			if c.verb == "set" {
				continue
			}
			kind := call{verb: c.verb, name: c.name}
			turns[kind]++
			a.turn = turns[kind]
			o.Output = a
		}
		limited = append(limited, o)
	}
	return limited
}

// The model must reject the anomalies that TestHistories is meant to detect.
func TestLinearizabilityModelRejectsAnomalies(t *testing.T) {
	monitor := porcupine.Operation{Input: call{"monitor", "a", 7}, Output: answer{changed: true}, Call: 1, Return: 2}
	for name, tt := range map[string]struct {
		call   call
		answer answer
		at     int64
		want   bool
	}{
		"a fresh read":              {call{"get", "a", 0}, answer{value: 7}, 3, true},
		"a concurrent stale read":   {call{"get", "a", 0}, answer{}, 1, true},
		"a later stale read":        {call{"get", "a", 0}, answer{}, 3, false},
		"a master is added twice":   {call{"monitor", "a", 8}, answer{changed: true}, 3, false},
		"a change finds no master":  {call{"set", "a", 8}, answer{}, 3, false},
		"a removal finds no master": {call{"remove", "a", 0}, answer{}, 3, false},
	} {
		next := porcupine.Operation{Input: tt.call, Output: tt.answer, Call: tt.at, Return: 4}
		if got := porcupine.CheckOperations(model, []porcupine.Operation{monitor, next}); got != tt.want {
			t.Errorf("%s: got linearizable %t; want %t", name, got, tt.want)
		}
	}
}

// A history with many unknown outcomes must get a verdict, and each of those calls may explain only
// one change.
func TestLinearizabilityIsDecidedDespiteManyUnknownOutcomes(t *testing.T) {
	const unknownPairs = 20
	for changes, want := range map[int]porcupine.CheckResult{
		unknownPairs:     porcupine.Ok,
		unknownPairs + 1: porcupine.Illegal,
	} {
		var all []porcupine.Operation
		add := func(verb string, a answer) {
			at := int64(2 * len(all))
			o := porcupine.Operation{Input: call{verb, "a", 1000 + at}, Output: a, Call: at, Return: at + 1}
			if a.unknown {
				o.Return = math.MaxInt64
			}
			all = append(all, o)
		}
		for range unknownPairs {
			add("monitor", answer{unknown: true})
			add("remove", answer{unknown: true})
		}
		// The master appears and disappears, which only the calls above can have caused.
		for range changes {
			add("set", answer{changed: true})
			add("get", answer{})
		}
		if got := porcupine.CheckOperationsTimeout(model, limitSearch(all), checkTimeout); got != want {
			t.Errorf("the master appeared %d times: got %v; want %v", changes, got, want)
		}
	}
}

func TestLimitedSearchAcceptsLinearizableHistories(t *testing.T) {
	done := func(at int64, verb string, value int64, a answer) porcupine.Operation {
		return porcupine.Operation{Input: call{verb, "a", value}, Output: a, Call: at, Return: at + 1}
	}
	unknown := func(at int64, verb string, value int64) porcupine.Operation {
		o := done(at, verb, value, answer{unknown: true})
		o.Return = math.MaxInt64
		return o
	}
	for name, all := range map[string][]porcupine.Operation{
		"calls are recorded out of order": {
			unknown(4, "monitor", 9), done(2, "set", 8, answer{changed: true}), unknown(0, "monitor", 7),
		},
		"only the second monitor takes effect": {
			unknown(0, "monitor", 7), unknown(2, "monitor", 8), done(4, "get", 9, answer{value: 8}),
		},
		"the value of a set is read": {
			done(0, "monitor", 7, answer{changed: true}), unknown(2, "set", 8), done(4, "get", 9, answer{value: 8}),
		},
	} {
		if !porcupine.CheckOperations(model, limitSearch(all)) {
			t.Errorf("%s: the history was rejected; want it accepted", name)
		}
	}
}
