package timing

import (
	"testing"
	"time"
)

// The documented limits, such as 1.5 s for a change without a majority, must stay exact on a LAN with fast disks.
func TestShortDelaysExtendNoLimit(t *testing.T) {
	if d := NewDelays(9*time.Millisecond, 99*time.Millisecond); d.ForChange(Query) != Query {
		t.Errorf("%+v extends %v to %v", d, Query, d.ForChange(Query))
	}
}

// A disk that has hung once must not keep callers waiting for many times as long.
func TestUnsupportedWriteTimeExtendsNoFurther(t *testing.T) {
	if got, want := NewDelays(0, time.Hour), NewDelays(0, Write); got != want {
		t.Errorf("got %+v; want %+v", got, want)
	}
}
