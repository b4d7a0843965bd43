package executor

import (
	"container/heap"
	"time"
)

// agenda holds the groups that must be evaluated again at their wakeAt time, earliest first. It is
// a heap because thousands of groups may be waiting while the loop wakes hundreds of times a
// second. A group's wakeAt must not change while it is on the agenda.
type agenda struct{ byTime byTime }

// add schedules a group for its wakeAt time, unless that is zero.
func (a *agenda) add(s *group) {
	if !s.wakeAt.IsZero() {
		heap.Push(&a.byTime, s)
	}
}

// remove takes a group off the agenda, if it is on it.
func (a *agenda) remove(s *group) {
	if s.heapPos != 0 {
		heap.Remove(&a.byTime, s.heapPos-1)
	}
}

// popDue removes and returns the earliest group whose time has come, or nil if there is none.
func (a *agenda) popDue(now time.Time) *group {
	if len(a.byTime) == 0 || now.Before(a.byTime[0].wakeAt) {
		return nil
	}
	return heap.Pop(&a.byTime).(*group)
}

// timeToNext returns the time until the next group is due, or an hour if the agenda is empty.
func (a *agenda) timeToNext(now time.Time) time.Duration {
	if len(a.byTime) == 0 {
		return time.Hour
	}
	return max(a.byTime[0].wakeAt.Sub(now), 0)
}

// byTime implements [heap.Interface] for the agenda. It keeps each group's heapPos at its index
// plus one.
type byTime []*group

func (b byTime) Len() int           { return len(b) }
func (b byTime) Less(i, j int) bool { return b[i].wakeAt.Before(b[j].wakeAt) }

func (b byTime) Swap(i, j int) {
	b[i], b[j] = b[j], b[i]
	b[i].heapPos, b[j].heapPos = i+1, j+1
}

// Push implements [heap.Interface].
func (b *byTime) Push(x any) {
	s := x.(*group)
	*b = append(*b, s)
	s.heapPos = len(*b)
}

// Pop implements [heap.Interface].
func (b *byTime) Pop() any {
	last := len(*b) - 1
	s := (*b)[last]
	(*b)[last] = nil
	*b = (*b)[:last]
	s.heapPos = 0
	return s
}
