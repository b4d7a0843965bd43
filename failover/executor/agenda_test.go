package executor

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// The agenda returns each group once, in order of the time for which it was last scheduled.
func TestAgendaReturnsDueGroupsInOrder(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	base := time.Now()
	var a agenda
	groups := make([]*group, 50)
	for i := range groups {
		groups[i] = &group{name: string(rune('a' + i))}
	}
	want := map[*group]time.Duration{}
	for range 1000 {
		s := groups[r.IntN(len(groups))]
		a.remove(s)
		delete(want, s)
		switch r.IntN(4) {
		case 0:
		case 1:
			s.wakeAt = time.Time{}
			a.add(s)
		default:
			d := time.Duration(1+r.IntN(1000)) * time.Second
			s.wakeAt = base.Add(d)
			a.add(s)
			want[s] = d
		}
	}
	for now := time.Duration(0); now <= 1000*time.Second; now += 10 * time.Second {
		var got []time.Duration
		for s := a.popDue(base.Add(now)); s != nil; s = a.popDue(base.Add(now)) {
			if d, ok := want[s]; !ok || d > now {
				t.Fatalf("%s is returned at %v; want it at %v (scheduled: %v)", s.name, now, d, ok)
			}
			got = append(got, want[s])
			delete(want, s)
		}
		if !slices.IsSorted(got) {
			t.Errorf("out of order: %v", got)
		}
		next := time.Hour
		for _, d := range want {
			if d <= now {
				t.Errorf("at %v, a group that was due at %v was not returned", now, d)
			}
			next = min(next, d-now)
		}
		if got := a.timeToNext(base.Add(now)); got != next {
			t.Errorf("at %v the next is in %v, want %v", now, got, next)
		}
	}
	if len(want) > 0 {
		t.Errorf("%d groups were never returned; want none", len(want))
	}
}
