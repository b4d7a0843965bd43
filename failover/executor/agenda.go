package executor

import (
	"container/heap"
	"time"
)

// agenda are the groups that are to be looked at again at their time lookAt, the earliest first. It is a heap because thousands may wait
// while the loop wakes hundreds of times a second. A group's lookAt does not change while it is here.
type agenda struct{ byTime byTime }

// put has a group looked at at its time, if it has one.
func (a *agenda) put(s *group) {
	if !s.lookAt.IsZero() {
		heap.Push(&a.byTime, s)
	}
}

// drop takes a group off, if it is there.
func (a *agenda) drop(s *group) {
	if s.place != 0 {
		heap.Remove(&a.byTime, s.place-1)
	}
}

// take takes off one of the groups whose time has come; nil when there is none.
func (a *agenda) take(now time.Time) *group {
	if len(a.byTime) == 0 || now.Before(a.byTime[0].lookAt) {
		return nil
	}
	return heap.Pop(&a.byTime).(*group)
}

// wait returns how long it is until the next one.
func (a *agenda) wait(now time.Time) time.Duration {
	if len(a.byTime) == 0 {
		return time.Hour
	}
	return max(a.byTime[0].lookAt.Sub(now), 0)
}

// byTime is the agenda's heap, for package heap alone. A group's place in it is one more than its index.
type byTime []*group

func (b byTime) Len() int           { return len(b) }
func (b byTime) Less(i, j int) bool { return b[i].lookAt.Before(b[j].lookAt) }

func (b byTime) Swap(i, j int) {
	b[i], b[j] = b[j], b[i]
	b[i].place, b[j].place = i+1, j+1
}

// Push is [heap.Interface]'s.
func (b *byTime) Push(x any) {
	s := x.(*group)
	*b = append(*b, s)
	s.place = len(*b)
}

// Pop is [heap.Interface]'s.
func (b *byTime) Pop() any {
	last := len(*b) - 1
	s := (*b)[last]
	(*b)[last] = nil
	*b = (*b)[:last]
	s.place = 0
	return s
}
