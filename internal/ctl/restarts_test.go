package ctl

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func TestUnreplaced(t *testing.T) {
	const automatic, planned = sentinelv1.FailoverKind_FAILOVER_KIND_AUTOMATIC,
		sentinelv1.FailoverKind_FAILOVER_KIND_PLANNED
	at := func(second int64) *timestamppb.Timestamp { return timestamppb.New(time.Unix(second, 0)) }
	restart := &sentinelv1.Event{At: at(100), Kind: "+reboot", Master: "a", Role: sentinelv1.Role_ROLE_MASTER}
	ofReplica := &sentinelv1.Event{At: at(100), Kind: "+reboot", Master: "a", Role: sentinelv1.Role_ROLE_REPLICA}
	for name, c := range map[string]struct {
		failover *sentinelv1.Failover
		stays    bool
	}{
		"it is replaced at once": {
			&sentinelv1.Failover{Master: "a", Kind: automatic, SwitchedAt: at(101)}, false,
		},
		"it is switched over at once": {&sentinelv1.Failover{Master: "a", Kind: planned, SwitchedAt: at(107)}, true},
		"it was down, and is replaced": {
			&sentinelv1.Failover{Master: "a", Kind: automatic, OdownAt: at(99), SwitchedAt: at(101)}, false,
		},
		"it crashes again": {
			&sentinelv1.Failover{Master: "a", Kind: automatic, OdownAt: at(110), SwitchedAt: at(110)}, true,
		},
		"it is replaced later":       {&sentinelv1.Failover{Master: "a", Kind: automatic, SwitchedAt: at(200)}, true},
		"its failover is given up":   {&sentinelv1.Failover{Master: "a", Kind: automatic}, true},
		"another master is replaced": {&sentinelv1.Failover{Master: "b", Kind: automatic, SwitchedAt: at(101)}, true},
	} {
		var want []*sentinelv1.Event
		if c.stays {
			want = append(want, restart)
		}
		if got := restartsWithoutFailover([]*sentinelv1.Event{restart, ofReplica},
			[]*sentinelv1.Failover{c.failover}); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
	again := &sentinelv1.Event{At: at(110), Kind: "+reboot", Master: "a", Role: sentinelv1.Role_ROLE_MASTER}
	got := restartsWithoutFailover([]*sentinelv1.Event{restart, again},
		[]*sentinelv1.Failover{{Master: "a", Kind: automatic, SwitchedAt: at(111)}})
	if !slices.Equal(got, []*sentinelv1.Event{restart}) {
		t.Errorf("the second of two restarts is replaced: got %v, want the first", got)
	}
}
