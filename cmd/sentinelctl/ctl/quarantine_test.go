package ctl

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func (c *cluster) DiscardQuarantine(
	ctx context.Context,
	q *sentinelv1.DiscardQuarantineRequest,
) (*sentinelv1.DiscardQuarantineResponse, error) {
	if !q.GetValidateOnly() && client.HostPort(q.GetInstance()) == c.failDiscardOf {
		return nil, status.Error(codes.FailedPrecondition, "the master is down")
	}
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

// withTwoQuarantines returns the sample cluster, in which two replicas of the master cache are
// quarantined, and the addresses of those replicas.
func withTwoQuarantines() (fake *cluster, first, second string) {
	fake, m, in := withQuarantine()
	other := &sentinelv1.Instance{
		Address: addr("10.0.0.99", 6379), Quarantine: &sentinelv1.Quarantine{},
		Observation: &sentinelv1.Observation{Keys: new(int64(5))},
	}
	m.Instances = append(m.Instances, other)
	return fake, client.HostPort(in.GetAddress()), client.HostPort(other.GetAddress())
}

func TestDiscardAllDiscardsEveryQuarantineAfterConfirmation(t *testing.T) {
	fake, first, second := withTwoQuarantines()
	endpoint := fake.serve(t)
	expect := func(line string, code int, want string) {
		t.Helper()
		r := ctl(t.Context(), t, endpoint, nil, strings.Split(line, " ")...)
		out := strings.Join(strings.Fields(r.stdout+r.stderr), " ")
		if r.status != code || !strings.Contains(out, want) {
			t.Errorf("%s: got exit %d, %q; want %d and %q", line, r.status, out, code, want)
		}
	}
	expect("quarantine discard cache --all", exit.Usage, "resync "+first+" (1000 keys), "+second+" (5 keys) from")
	expect("quarantine discard cache --yes", exit.Usage, "or use --all")
	expect("quarantine discard cache "+first+" --all --yes", exit.Usage, "cannot be used with HOST:PORT")
	expect("quarantine discard --all --yes", exit.Usage, "usage:")
	expect("quarantine discard queue-with-a-longer-name --all", exit.OK, "has no quarantined instance")
	expect("__complete quarantine discard cache ", exit.OK, second)
	expect("__complete quarantine discard --all ", exit.OK, "cache")
	r := ctl(t.Context(), t, endpoint, nil, "__complete", "quarantine", "discard", "cache", "--all", "")
	if r.stdout != ":4\n" {
		t.Errorf("got the completions %q after --all, want none", r.stdout)
	}
	if got := fake.discarded(); len(got) > 0 {
		t.Fatalf("discarded %v without confirmation", got)
	}
	expect("quarantine discard cache --all --yes -o json", exit.OK,
		`{ "changed": true, "discarded": [ "`+first+`", "`+second+`" ], "remaining": [] }`)
	if got := fake.discarded(); !slices.Equal(got, []string{first, second}) {
		t.Errorf("discarded %v, want %s and %s", got, first, second)
	}
}

func TestDiscardAllReportsAPartialResult(t *testing.T) {
	fake, first, second := withTwoQuarantines()
	fake.failDiscardOf = second
	r := ctl(t.Context(), t, fake.serve(t), nil, "quarantine", "discard", "cache", "--all", "--yes")
	if r.status != exit.Refused || !strings.Contains(r.stdout, first+" has ended") ||
		!strings.Contains(r.stdout, "remaining instances: "+second+"\n") {
		t.Errorf("got exit %d, %q, %q; want a refusal that names both instances", r.status, r.stdout, r.stderr)
	}
}

func TestQuarantineIsShown(t *testing.T) {
	fake, m, in := withQuarantine()
	in.State = "quarantined"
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

func TestFailoverDryRunWarnsAboutAQuarantinedTarget(t *testing.T) {
	fake, m, in := withQuarantine()
	r := ctl(t.Context(), t, fake.serve(t), nil,
		"failover", m.GetName(), "--force", "--dry-run", "--to", client.HostPort(in.GetAddress()))
	if r.status != exit.OK || !strings.Contains(r.stderr, "Its data replaces the data of the current master") {
		t.Errorf("got exit %d, %q; want a warning about the master's data", r.status, r.stderr)
	}
}
