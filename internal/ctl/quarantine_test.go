package ctl

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/ctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func (c *cluster) DiscardQuarantine(
	ctx context.Context,
	q *sentinelv1.DiscardQuarantineRequest,
) (*sentinelv1.DiscardQuarantineResponse, error) {
	return &sentinelv1.DiscardQuarantineResponse{Changed: true},
		c.note(ctx, q, sentinelv1.Consistency_CONSISTENCY_UNSPECIFIED)
}

// discarded returns the instances whose quarantine the node was asked to end.
func (c *cluster) discarded() (instances []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, asked := range c.asked {
		if q, ok := asked.(*sentinelv1.DiscardQuarantineRequest); ok && !q.GetValidateOnly() {
			instances = append(instances, client.HostPort(q.GetInstance()))
		}
	}
	return instances
}

// withQuarantine returns the sample cluster, in which one replica of the first master is
// quarantined.
func withQuarantine() (fake *cluster, m *sentinelv1.Master, in *sentinelv1.Instance) {
	fake = sample()
	m = fake.masters[0]
	in = m.GetInstances()[1]
	in.Quarantine, in.Observation.Keys = &sentinelv1.Quarantine{Keys: 1000, MasterKeys: 7, Since: at(0)},
		new(int64(1000))
	return fake, m, in
}

func TestCommandsAskBeforeTheyEndAQuarantine(t *testing.T) {
	fake, m, in := withQuarantine()
	endpoint, name, instance := fake.serve(t), m.GetName(), client.HostPort(in.GetAddress())
	file := filepath.Join(t.TempDir(), "sentinel.conf")
	conf := "sentinel monitor " + name + " " + strings.Replace(client.HostPort(m.GetAddress()), ":", " ", 1) +
		" 2\nsentinel quarantine " + name + " no\n"
	if err := os.WriteFile(file, []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args []string
		want string
	}{
		{
			[]string{"quarantine", "discard", name, instance},
			"permanently deletes the data that only " + instance + " has",
		},
		{[]string{"failover", name, "--force", "--to", instance}, "Its data replaces the data of the current master"},
		{[]string{"lost-writes", "copy", name, instance}, "Keys that were deleted on the master will come back"},
		{[]string{"set", name, "quarantine=no"}, "permanently delete the quarantined data"},
		{[]string{"apply", file}, "permanently delete the quarantined data"},
	} {
		r := ctl(t.Context(), t, endpoint, nil, c.args...)
		if r.status != exit.Usage || !strings.Contains(r.stderr, c.want) ||
			!strings.Contains(r.stderr, instance+" (1000 keys)") {
			t.Errorf("%v: got exit %d, %q; want a question with the key count and %q", c.args, r.status,
				r.stderr, c.want)
		}
	}
	for _, args := range [][]string{
		{"set", name, "quarantine=yes"},
		{"set", name, "quarantine=no", "--yes"},
		{"quarantine", "discard", name, instance, "--yes"},
	} {
		if r := ctl(t.Context(), t, endpoint, nil, args...); r.status != exit.OK {
			t.Errorf("%v: got exit %d, %q; want 0", args, r.status, r.stderr)
		}
	}
}

func TestQuarantineIsShown(t *testing.T) {
	fake, m, in := withQuarantine()
	fake.events = []*sentinelv1.Event{
		{
			Kind: raftfsm.EventGuess, Master: m.GetName(), Instance: m.GetAddress(), At: at(0),
			Cursor: &sentinelv1.EventCursor{Index: 1},
		},
	}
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
}
