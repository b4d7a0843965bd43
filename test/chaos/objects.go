package main

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/anishathalye/porcupine"
)

// This file models the objects whose histories are checked for linearizability. It has no effects.

// object is a key with one of three usage patterns.
type object int

const (
	register object = iota
	counter
	lock
	numObjects
)

func (o object) String() string { return [...]string{"register", "counter", "lock"}[o] }

// action is a command on an object.
type action int

const (
	// get returns the value of any object.
	get action = iota
	// set stores a unique argument in a register.
	set
	// increment adds 1 to a counter, and returns the sum.
	increment
	// acquire stores a unique argument in a free lock, and release frees a lock that holds the argument.
	// Both return the previous value.
	acquire
	release
	// finish follows all other operations of a history. No client sends it.
	finish
)

func (a action) String() string {
	return [...]string{"GET", "SET", "INCR", "SET NX", "release", "finish"}[a]
}

// operation is one command of a history. An absent key has the empty value.
type operation struct {
	action      action
	arg, result string
	// unknown is true if the client got no reply. The command may take effect at any time after its
	// call, even after the client has given up, or never.
	unknown bool
	// called and returned are times since the history began.
	called, returned time.Duration
	through          string
	// rank is the position of an unknown increment among those of its history.
	rank int
}

func (op operation) String() string {
	return fmt.Sprintf("%s %s through %s returned %q (%v to %v)", op.action, op.arg, op.through, op.result,
		op.called.Round(time.Microsecond), op.returned.Round(time.Microsecond))
}

// apply returns the value of an object after the operation, and the operation's correct result.
func (op operation) apply(value string) (next, result string) {
	switch {
	case op.action == set:
		return op.arg, ""
	case op.action == increment:
		n, _ := strconv.Atoi(value) // An absent counter is 0.
		return strconv.Itoa(n + 1), strconv.Itoa(n + 1)
	case op.action == acquire && value == "":
		return op.arg, value
	case op.action == release && value == op.arg:
		return "", value
	}
	return value, value
}

// objectState is the state of the model.
type objectState struct {
	value string
	// unknownIncrements counts those that have taken effect.
	unknownIncrements int
	finished          bool
}

// objectModel is the sequential specification of all objects. An operation with an unknown outcome
// that has no effect is placed after finish. Unknown increments are interchangeable, so they take effect
// in the order of their calls. Both rules only spare the checker from trying equivalent orders.
var objectModel = porcupine.Model{
	Init: func() any { return objectState{} },
	Step: func(state, input, _ any) (bool, any) {
		s, op := state.(objectState), input.(operation)
		if s.finished || op.action == finish {
			return true, objectState{finished: true}
		}
		next, result := op.apply(s.value)
		legal := result == op.result
		if op.unknown {
			legal = next != s.value
		}
		if op.unknown && op.action == increment {
			legal = op.rank == s.unknownIncrements
			s.unknownIncrements++
		}
		s.value = next
		return legal, s
	},
}

// simplify returns a history that is linearizable if and only if ops is, and has few operations with an
// unknown outcome. Each of them could otherwise double the checker's work.
//
// An unknown read constrains nothing. Neither does an unknown set or acquire whose unique argument no
// client has received. Of several unknown releases of one holder, the first can stand for all.
func simplify(ops []operation) (kept []operation) {
	received, released, increments := map[string]bool{}, map[string]bool{}, 0
	for _, op := range ops {
		if !op.unknown {
			received[op.result] = true
		}
	}
	byCall := func(a, b operation) int { return cmp.Compare(a.called, b.called) }
	for _, op := range slices.SortedFunc(slices.Values(ops), byCall) {
		switch {
		case !op.unknown:
		case op.action == increment:
			op.rank = increments
			increments++
		case op.action == release && !released[op.arg]:
			released[op.arg] = true
		case op.action == get, op.action == release, !received[op.arg]:
			continue
		}
		kept = append(kept, op)
	}
	return kept
}

// checkHistory checks the operations on one object. The result is porcupine.Unknown if the check takes
// longer than checkerLimit. For an illegal history, it also describes where the checker got stuck.
func checkHistory(ops []operation) (result porcupine.CheckResult, detail string) {
	const never = math.MaxInt64
	ops = simplify(ops)
	history := make([]porcupine.Operation, 0, len(ops)+1)
	for _, op := range ops {
		entry := porcupine.Operation{Input: op, Call: int64(op.called), Return: int64(op.returned)}
		if op.unknown {
			entry.Return = never
		}
		history = append(history, entry)
	}
	history = append(history, porcupine.Operation{Input: operation{action: finish}, Call: never - 1, Return: never - 1})
	result, info := porcupine.CheckOperationsVerbose(objectModel, history, checkerLimit)
	if result == porcupine.Illegal {
		detail = describeDeadEnd(ops, info.PartialLinearizations()[0])
	}
	return result, detail
}

// describeDeadEnd names the first operation that the longest legal order could not include. Each order
// lists indexes of ops.
func describeDeadEnd(ops []operation, orders [][]int) string {
	var longest []int
	for _, order := range orders {
		if len(order) > len(longest) {
			longest = order
		}
	}
	value, placed := "", map[int]bool{}
	for _, i := range longest {
		value, _ = ops[i].apply(value)
		placed[i] = true
	}
	var stuck *operation
	for i, op := range ops {
		if !placed[i] && !op.unknown && (stuck == nil || op.returned < stuck.returned) {
			stuck = &ops[i]
		}
	}
	return fmt.Sprintf("the longest legal order ends with the value %q, but %v", value, stuck)
}
