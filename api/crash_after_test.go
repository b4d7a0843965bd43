package api

import (
	"slices"
	"testing"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// TestDefaultCrashAfterOfANewMaster checks the default of a new master, and that repeating the request
// changes nothing.
func TestDefaultCrashAfterOfANewMaster(t *testing.T) {
	for _, c := range []struct {
		name        string
		down, crash *int64
		epoch       uint64
		want        int64
	}{
		{name: "no options", want: 2000},
		{name: "down-after of 30 s", down: new(int64(30000)), want: 2000},
		{name: "longer down-after", down: new(int64(30001))},
		{name: "explicit value", down: new(int64(30001)), crash: new(int64(500)), want: 500},
		{name: "turned off", crash: new(int64(0))},
		{name: "from another control plane", epoch: 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newHarness(t)
			q := &sentinelv1.MonitorMasterRequest{
				Name: "m", Address: addr("10.0.0.1", 6379), Epoch: c.epoch,
				Options: &sentinelv1.MasterOptions{Quorum: new(int32(2)), DownAfterMs: c.down, CrashAfterMs: c.crash},
			}
			for i := range 2 {
				answer, err := r.admin.MonitorMaster(t.Context(), q)
				if got := answer.GetMaster().GetOptions().GetCrashAfterMs(); err != nil || got != c.want ||
					answer.GetChanged() != (i == 0) {
					t.Errorf("call %d: got %d, changed %v, %v; want %d", i+1, got, answer.GetChanged(), err, c.want)
				}
			}
		})
	}
}

func TestLongDownAfterWarnsAboutCrashAfter(t *testing.T) {
	r := newHarness(t)
	r.monitor(t, "m", "10.0.0.1")
	for _, c := range []struct {
		down int64
		want []string
	}{
		{5000, nil},
		{
			60000, []string{
				"if m crashes, it is still considered down after only 2000 ms; to apply down-after-milliseconds to crashes too, run: sentinelctl set m 'crash-after-milliseconds=0'",
			},
		},
		{70000, nil},
	} {
		answer, err := r.admin.UpdateMaster(t.Context(),
			&sentinelv1.UpdateMasterRequest{Name: "m", Options: &sentinelv1.MasterOptions{DownAfterMs: &c.down}})
		if err != nil || !slices.Equal(answer.GetWarnings(), c.want) ||
			answer.GetMaster().GetOptions().GetCrashAfterMs() != 2000 {
			t.Errorf("%d: got %v, %v; want 2000 and the warnings %q", c.down, answer, err, c.want)
		}
	}
}
