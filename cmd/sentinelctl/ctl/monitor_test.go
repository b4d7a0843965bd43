package ctl

import (
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// The cluster treats a request with replicas as an import, which has no crash detection by default.
func TestMonitorWithReplicasKeepsCrashDetection(t *testing.T) {
	for _, c := range []struct {
		what string
		args []string
		want int64 // -1 if the request must not set the option
	}{
		{"a new master", []string{"new"}, 2000},
		{"a long down-after", []string{"new", "--set", "down-after-milliseconds=60000"}, 0},
		{"an explicit value", []string{"new", "--set", "crash-after-milliseconds=300"}, 300},
		{"a master that is already monitored", []string{"cache"}, -1},
	} {
		fake := sample()
		args := []string{"monitor", c.args[0], "10.0.0.1", "6379", "2", "--replica", "10.0.0.2:6379"}
		r := ctl(t.Context(), t, fake.serve(t), nil, append(args, c.args[1:]...)...)
		got := int64(-1)
		for _, q := range fake.asked {
			if monitor, ok := q.(*sentinelv1.MonitorMasterRequest); ok && monitor.GetOptions().CrashAfterMs != nil {
				got = monitor.GetOptions().GetCrashAfterMs()
			}
		}
		if r.status != exit.OK || got != c.want {
			t.Errorf("%s: got exit %d and crash-after-milliseconds %d, want %d and %d", c.what, r.status, got,
				exit.OK, c.want)
		}
	}
}

func TestMonitorReportsUnusableReplicas(t *testing.T) {
	fake := sample()
	fake.masters[0].Instances = append(fake.masters[0].Instances, &sentinelv1.Instance{
		Address: addr("10.0.0.7", 6379), Unconfirmed: true, Observation: &sentinelv1.Observation{InfoAgeMs: -1},
	}, &sentinelv1.Instance{
		Address: addr("10.0.0.9", 6379), Unconfirmed: true, Observation: &sentinelv1.Observation{InfoAgeMs: 10},
	}, &sentinelv1.Instance{
		Address: addr("redis-1", 6379), Unconfirmed: true, Observation: &sentinelv1.Observation{RunId: "run-1"},
	})
	fake.masters[0].Instances[0].Observation = &sentinelv1.Observation{RunId: "run-1"}
	at := fake.serve(t)
	for _, c := range []struct {
		replica string
		status  int
		want    string
	}{
		{"10.0.0.1:6379", exit.Usage, "--replica 10.0.0.1:6379 is the address of the master"},
		{"10.0.0.2:6379", exit.OK, ""},
		{"10.0.0.7:6379", exit.OK, "warning: replica 10.0.0.7:6379 has not responded yet"},
		{"10.0.0.8:6379", exit.OK, "warning: 10.0.0.8:6379 was not added to cache"},
		{"10.0.0.9:6379", exit.OK, "warning: 10.0.0.9:6379 is a master"},
		{"redis-1:6379", exit.OK, "warning: redis-1:6379 is another address of the master"},
	} {
		r := ctl(t.Context(), t, at, nil, "monitor", "cache", "10.0.0.1", "6379", "2", "--replica", c.replica)
		namesAddress := strings.Contains(r.stderr, ":63")
		if r.status != c.status || !strings.Contains(r.stderr, c.want) || namesAddress != (c.want != "") {
			t.Errorf("%s: got exit %d and %q, want %d and %q", c.replica, r.status, r.stderr, c.status, c.want)
		}
	}
}
