package observed

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestRespondedRecentlyAllowsForLongerProbePeriods(t *testing.T) {
	now := time.Now()
	master := &raftfsm.Master{Options: raftfsm.Options{DownAfter: 30 * time.Second}}
	for _, c := range []struct {
		period, replyAge time.Duration
		want             bool
	}{
		{2 * time.Second, 3 * time.Second, true},
		{2 * time.Second, 5 * time.Second, false},
		{6 * time.Second, 5 * time.Second, true},
		{6 * time.Second, 13 * time.Second, false},
	} {
		v := View{Master: master, Now: now, Observe: func(raftfsm.Addr) (*detector.Observation, bool) {
			return &detector.Observation{ProbePeriod: c.period, LastReply: now.Add(-c.replyAge)}, true
		}}
		if got := v.RespondedRecently(raftfsm.Addr{}); got != c.want {
			t.Errorf("period %v, last reply %v ago: got %t, want %t", c.period, c.replyAge, got, c.want)
		}
	}
}
