package scale

import "testing"

func TestJudgeReportsTargetAsMetMissedOrUnchecked(t *testing.T) {
	for _, tc := range []struct {
		target target
		runs   runs
		want   verdict
	}{
		{atMost(60), runs{thisBuild: {1, 60, 900}}, met},
		{atMost(60), runs{thisBuild: {1, 60.1, 900}}, missed},
		{atLeast(400), runs{thisBuild: {400}}, met},
		{atLeast(400), runs{thisBuild: {399}}, missed},
		{never(), runs{thisBuild: {0, 0, 0}}, met},
		{never(), runs{thisBuild: {0, 1, 0}}, missed},
		{atMostTimes(1.5, previous), runs{thisBuild: {150}, previous: {10, 100, 110}, redisSentinel: {1}}, met},
		{atMostTimes(1.5, previous), runs{thisBuild: {151}, previous: {10, 100, 110}, redisSentinel: {900}}, missed},
		{atMostTimes(1.5, previous), runs{thisBuild: {151}, redisSentinel: {1}}, unchecked},
	} {
		if got := tc.target.judge(tc.runs); got != tc.want {
			t.Errorf("target %q with %v: got %s; want %s", tc.target, tc.runs, got, tc.want)
		}
	}
}
