package executor

import (
	"container/heap"
	"time"
)

// agenda are the groups that are to be looked at again at their time lookAt, the earliest first. It is a heap because thousands may wait
// while the loop wakes hundreds of times a second. A group's lookAt does not change while it is here.
type agenda struct{ byTime byTime }

// add has a group looked at at its time, if it has one.
func (a *agenda) add(s *group) {
	if !s.wakeAt.IsZero() {
		heap.Push(&a.byTime, s)
	}
}

// remove takes a group off, if it is there.
func (a *agenda) remove(s *group) {
	if s.heapPos != 0 {
		heap.Remove(&a.byTime, s.heapPos-1)
	}
}

// popDue takes off one of the groups whose time has come; nil when there is none.
func (a *agenda) popDue(now time.Time) *group {
	if len(a.byTime) == 0 || now.Before(a.byTime[0].wakeAt) {
		return nil
	}
	return heap.Pop(&a.byTime).(*group)
}

// timeToNext returns how long it is until the next one.
func (a *agenda) timeToNext(now time.Time) time.Duration {
	if len(a.byTime) == 0 {
		return time.Hour
	}
	return max(a.byTime[0].wakeAt.Sub(now), 0)
}

// byTime is the agenda's heap, for package heap alone. A group's place in it is one more than its index.
type byTime []*group

func (b byTime) Len() int           { return len(b) }
func (b byTime) Less(i, j int) bool { return b[i].wakeAt.Before(b[j].wakeAt) }

func (b byTime) Swap(i, j int) {
	b[i], b[j] = b[j], b[i]
	b[i].heapPos, b[j].heapPos = i+1, j+1
}

// Push is [heap.Interface]'s.
func (b *byTime) Push(x any) {
	s := x.(*group)
	*b = append(*b, s)
	s.heapPos = len(*b)
}

// Pop is [heap.Interface]'s.
func (b *byTime) Pop() any {
	last := len(*b) - 1
	s := (*b)[last]
	(*b)[last] = nil
	*b = (*b)[:last]
	s.heapPos = 0
	return s
}
