package scale

import (
	"fmt"
	"slices"
)

// target is the limit of a figure. The zero value means that the figure has no target.
type target struct {
	kind  targetKind
	limit float64
	// peer makes the limit a multiple of that subject's median in the same runs.
	peer subject
}

type targetKind int

const (
	noTarget targetKind = iota
	maximum
	minimum
	// zeroInEveryRun is for events that must not happen. A median would hide a rare one.
	zeroInEveryRun
)

func atMost(limit float64) target  { return target{kind: maximum, limit: limit} }
func atLeast(limit float64) target { return target{kind: minimum, limit: limit} }
func never() target                { return target{kind: zeroInEveryRun} }

func atMostTimes(factor float64, peer subject) target {
	return target{kind: maximum, limit: factor, peer: peer}
}

// verdict is the result of comparing a figure with its target.
type verdict string

const (
	met    verdict = "met"
	missed verdict = "**missed**"
	// unchecked means that the peer of a relative target was not measured.
	unchecked verdict = "not checked"
)

// judge compares the runs of this build with the target.
func (t target) judge(r runs) verdict {
	limit := t.limit
	if t.peer != "" {
		if len(r[t.peer]) == 0 {
			return unchecked
		}
		limit *= median(r[t.peer])
	}
	ours := r[thisBuild]
	switch {
	case t.kind == maximum && median(ours) > limit,
		t.kind == minimum && median(ours) < limit,
		t.kind == zeroInEveryRun && slices.Max(ours) > 0:
		return missed
	}
	return met
}

func (t target) String() string {
	switch {
	case t.kind == noTarget:
		return ""
	case t.kind == zeroInEveryRun:
		return "0 in every run"
	case t.kind == minimum:
		return fmt.Sprintf("≥ %g", t.limit)
	case t.peer != "":
		return fmt.Sprintf("≤ %g × %s", t.limit, t.peer)
	}
	return fmt.Sprintf("≤ %g", t.limit)
}
