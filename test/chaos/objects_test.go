package main

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// inSequence gives the operations consecutive times that do not overlap.
func inSequence(ops ...operation) []operation {
	for i := range ops {
		ops[i].called, ops[i].returned = time.Duration(2*i), time.Duration(2*i+1)
	}
	return ops
}

func done(a action, arg, result string) operation {
	return operation{action: a, arg: arg, result: result}
}

func unanswered(a action, arg string) operation { return operation{action: a, arg: arg, unknown: true} }

func TestCheckHistoryAcceptsOnlyLinearizableHistories(t *testing.T) {
	for name, c := range map[string]struct {
		ops   []operation
		legal bool
	}{
		"stale read":        {inSequence(done(set, "a", ""), done(set, "b", ""), done(get, "", "a")), false},
		"late unknown set":  {inSequence(unanswered(set, "a"), done(set, "b", ""), done(get, "", "a")), true},
		"lost unknown set":  {inSequence(unanswered(set, "a"), done(get, "", "")), true},
		"read, then lost":   {inSequence(unanswered(set, "a"), done(get, "", "a"), done(get, "", "")), false},
		"read before call":  {inSequence(done(get, "", "a"), unanswered(set, "a")), false},
		"lost increment":    {inSequence(done(increment, "", "1"), done(increment, "", "1")), false},
		"unknown increment": {inSequence(unanswered(increment, ""), done(increment, "", "1"), done(get, "", "2")), true},
		"double increment":  {inSequence(unanswered(increment, ""), done(get, "", "2")), false},
		"two holders":       {inSequence(done(acquire, "a", ""), done(acquire, "b", "")), false},
		"unknown release":   {inSequence(done(acquire, "a", ""), unanswered(release, "a"), done(acquire, "b", "")), true},
		"wrong release":     {inSequence(done(acquire, "a", ""), unanswered(release, "c"), done(acquire, "b", "")), false},
	} {
		result, detail := checkHistory(c.ops)
		if result == porcupine.Unknown || (result == porcupine.Ok) != c.legal {
			t.Errorf("%s: got %s %s; want legal = %v", name, result, detail, c.legal)
		}
	}
}

// randomHistory runs overlapping operations on an object. A third have an unknown outcome, and half of
// those take effect. With the probability of fault, an operation sees an earlier value.
func randomHistory(r *rand.Rand, o object, length int, fault float64) (ops []operation) {
	values, received := []string{""}, []string{"nobody"}
	for i := range length {
		op := operation{
			action:  [...]action{set, increment, acquire}[o],
			arg:     fmt.Sprint("v", i),
			unknown: r.IntN(3) == 0,
		}
		if r.IntN(3) == 0 {
			op.action = get
		} else if o == lock && r.IntN(2) == 0 {
			op.action, op.arg = release, received[len(received)-1]
		}
		op.called, op.returned = time.Duration(10*i-r.IntN(20)), time.Duration(10*i+r.IntN(20))
		value := values[len(values)-1]
		if r.Float64() < fault {
			value = values[r.IntN(len(values))]
		}
		next, result := op.apply(value)
		if !op.unknown || r.IntN(2) == 0 {
			values = append(values, next)
		}
		if !op.unknown {
			if op.result = result; result != "" {
				received = append(received, result)
			}
		}
		ops = append(ops, op)
	}
	return ops
}

// checkPlainly checks a history by the definition, without the shortcuts of checkHistory.
func checkPlainly(ops []operation) bool {
	var history []porcupine.Operation
	for _, op := range ops {
		if op.unknown {
			op.returned = math.MaxInt64
		}
		history = append(history, porcupine.Operation{Input: op, Call: int64(op.called), Return: int64(op.returned)})
	}
	return porcupine.CheckOperations(porcupine.Model{
		Init: func() any { return "" },
		Step: func(state, input, _ any) (bool, any) {
			op := input.(operation)
			next, result := op.apply(state.(string))
			return op.unknown || result == op.result, next
		},
	}, history)
}

func TestCheckerOptimizationsDoNotChangeTheResult(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for o := range numObjects {
		verdicts := map[bool]int{}
		for range 2000 {
			ops := randomHistory(r, o, 12, 0.2)
			want := checkPlainly(ops)
			if got, _ := checkHistory(ops); (got == porcupine.Ok) != want {
				t.Fatalf("%s: got %s; want legal = %v for %#v", o, got, want, ops)
			}
			verdicts[want]++
		}
		if min(verdicts[true], verdicts[false]) < 100 {
			t.Errorf("%s: got the verdicts %v; want many of both", o, verdicts)
		}
	}
}

// To reject a history, the checker must rule out every order of its unknown operations.
func TestManyUnknownOutcomesAreChecked(t *testing.T) {
	tier.Extended(t)
	for o := range numObjects {
		ops := randomHistory(rand.New(rand.NewPCG(1, 1)), o, 1000, 0)
		if got, detail := checkHistory(ops); got != porcupine.Ok {
			t.Errorf("%s: got %s for a legal history: %s", o, got, detail)
		}
		ops = append(ops, operation{action: get, result: "invented", called: time.Hour, returned: time.Hour})
		got, detail := checkHistory(ops)
		if got != porcupine.Illegal || !strings.Contains(detail, "invented") {
			t.Errorf("%s: got %s %q; want the last read to be rejected", o, got, detail)
		}
	}
}
