package ctl

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/ctl/render"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func (c *cluster) DiscardQuarantine(ctx context.Context, q *sentinelv1.DiscardQuarantineRequest) (*sentinelv1.DiscardQuarantineResponse, error) {
	return &sentinelv1.DiscardQuarantineResponse{Changed: true}, c.note(ctx, q, sentinelv1.Consistency_CONSISTENCY_UNSPECIFIED)
}

// withQuarantine returns the sample cluster, in which one replica of the first master is quarantined.
func withQuarantine() (fake *cluster, m *sentinelv1.Master, in *sentinelv1.Instance) {
	fake = sample()
	m = fake.masters[0]
	in = m.GetInstances()[1]
	in.Quarantine, in.Observation.Keys = &sentinelv1.Quarantine{Keys: 1000, MasterKeys: 7, Since: at(0)}, new(int64(1000))
	return fake, m, in
}

func TestCommandsAskBeforeTheyEndAQuarantine(t *testing.T) {
	fake, m, in := withQuarantine()
	endpoint, name, instance := fake.serve(t), m.GetName(), client.HostPort(in.GetAddress())
	file := filepath.Join(t.TempDir(), "sentinel.conf")
	conf := "sentinel monitor " + name + " " + strings.Replace(client.HostPort(m.GetAddress()), ":", " ", 1) + " 2\nsentinel quarantine " + name + " no\n"
	if err := os.WriteFile(file, []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"quarantine", "discard", name, instance}, "permanently deletes the data that only " + instance + " has"},
		{[]string{"failover", name, "--force", "--to", instance}, "Its data replaces the data of the current master"},
		{[]string{"lost-writes", "copy", name, instance}, "Keys that were deleted on the master will come back"},
		{[]string{"set", name, "quarantine=no"}, "permanently delete the quarantined data"},
		{[]string{"apply", file}, "permanently delete the quarantined data"},
	} {
		r := ctl(t.Context(), t, endpoint, nil, c.args...)
		if r.status != exitUsage || !strings.Contains(r.stderr, c.want) || !strings.Contains(r.stderr, instance+" (1000 keys)") {
			t.Errorf("%v: got exit %d, %q; want a question with the key count and %q", c.args, r.status, r.stderr, c.want)
		}
	}
	for _, args := range [][]string{{"set", name, "quarantine=yes"}, {"set", name, "quarantine=no", "--yes"}, {"quarantine", "discard", name, instance, "--yes"}} {
		if r := ctl(t.Context(), t, endpoint, nil, args...); r.status != exitDone {
			t.Errorf("%v: got exit %d, %q; want 0", args, r.status, r.stderr)
		}
	}
}

func TestQuarantineIsShown(t *testing.T) {
	fake, m, in := withQuarantine()
	fake.events = []*sentinelv1.Event{{Kind: raftfsm.EventGuess, Master: m.GetName(), Instance: m.GetAddress(), At: at(0), Cursor: &sentinelv1.EventCursor{Index: 1}}}
	endpoint := fake.serve(t)
	for want, args := range map[string][]string{
		client.HostPort(in.GetAddress()) + " quarantined since": {"masters"},
		"  quarantined  ":                {"replicas", m.GetName()},
		"by key count. This was a guess": {"history"},
	} {
		if r := ctl(t.Context(), t, endpoint, nil, args...); !strings.Contains(r.stdout+r.stderr, want) {
			t.Errorf("%v: got %s%s, want %q", args, r.stdout, r.stderr, want)
		}
	}
	in.Observation.LinkUp = false
	if left := notFollowing(fake.masters, []*sentinelv1.Address{in.GetAddress()}); len(left) > 0 {
		t.Errorf("undrain waits for %v", left)
	}
}

func TestProbeKeepsAVolumeWithMoreKeys(t *testing.T) {
	for _, c := range []struct {
		name       string
		keyspace   map[string]string
		loading    string
		masterKeys *int64
		resync     bool
	}{
		{"new pod", nil, "0", nil, true},
		{"loading", nil, "1", new(int64(5)), false},
		{"master not read", map[string]string{"db0": "keys=1,expires=0"}, "0", nil, false},
		{"empty master", map[string]string{"db0": "keys=1,expires=0"}, "0", new(int64(0)), false},
		{"99 more", map[string]string{"db0": "keys=104,expires=0"}, "0", new(int64(5)), true},
		{"100 more in two databases", map[string]string{"db0": "keys=100,expires=0", "db3": "keys=5,expires=1"}, "0", new(int64(5)), false},
		{"under 10% more", map[string]string{"db0": "keys=10999,expires=0"}, "0", new(int64(10000)), true},
	} {
		m := sample().masters[0]
		render.InstanceAt(m, m.GetAddress()).Observation = &sentinelv1.Observation{Keys: c.masterKeys}
		err := podMayResync("pod:6379", map[string]map[string]string{"Keyspace": c.keyspace, "Persistence": {"loading": c.loading}}, m)
		if (err == nil) != c.resync {
			t.Errorf("%s: got %v, want resync %t", c.name, err, c.resync)
		}
	}
}
