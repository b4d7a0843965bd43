package rollplan

import (
	"strings"
	"testing"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func harmful(addresses ...string) map[string]string {
	harms := map[string]string{}
	for _, at := range addresses {
		harms[at] = "it is full"
	}
	return harms
}

func TestPlanAvoidsSuccessorsThatWouldHarmClients(t *testing.T) {
	for _, c := range []struct {
		name, want string
		o          Options
	}{
		{"another successor", "1 b1; 2 c1; 3 a1>c1 a1", Options{Harms: harmful("b:1")}},
		{"a restart may fix it", "1 b1; 2 c1; 3 a1>b1 a1", Options{Harms: harmful("b:1", "c:1")}},
		{"one host", "1 a1>c1 a1", Options{Host: []string{"a"}, Harms: harmful("b:1")}},
		{
			"no restart can fix it", "promoting replica b:1 of m would harm clients: it is full",
			Options{Host: []string{"a"}, Harms: harmful("b:1", "c:1")},
		},
	} {
		c.o.Parallel = 1
		plan, err := New([]*sentinelv1.Master{master("m a1 b1 c1")}, c.o, now)
		if got := formatPlan(plan); got != c.want && (err == nil || !strings.HasPrefix(err.Error(), c.want)) {
			t.Errorf("%s: got %q, %v; want %q", c.name, got, err, c.want)
		}
	}
}

func TestTargetIsChosenAgainAfterTheRestarts(t *testing.T) {
	plan, err := New([]*sentinelv1.Master{master("m a1 b1 c1")}, Options{Parallel: 1}, now)
	if err != nil {
		t.Fatal(err)
	}
	w := plan.Steps[2].Switchovers[0]
	for want, harms := range map[string]map[string]string{"b:1": nil, "c:1": harmful("b:1"), "": harmful("b:1", "c:1")} {
		if got, err := w.Target(harms); got != want || (err != nil) != (want == "") {
			t.Errorf("with the harms %v: got %q, %v; want %q", harms, got, err, want)
		}
	}
}

// A replica that restarts in a later step cannot become the master without a new plan.
func TestReplicaThatRestartsLaterIsNotAnAlternative(t *testing.T) {
	masters := []*sentinelv1.Master{master("m a1 b1 c1"), master("n b2 a2 c2"), master("o c3 a3 b3")}
	plan, err := New(masters, Options{Parallel: 1}, now)
	if err != nil {
		t.Fatal(err)
	}
	if got := plan.Steps[0].Switchovers[0].Alternatives; len(got) > 0 {
		t.Errorf("got the alternatives %v in the first step of %s", got, formatPlan(plan))
	}
}

func TestUnsuitableReplicaRestartsFirst(t *testing.T) {
	for _, byInstance := range []bool{false, true} {
		m := master("m a1 b1 c1")
		m.GetInstances()[2].Unsuitability = &sentinelv1.Unsuitability{Code: "release"}
		plan, err := New([]*sentinelv1.Master{m}, Options{Parallel: 1, ByInstance: byInstance}, now)
		if got := formatPlan(plan); !strings.HasPrefix(got, "1 c1; 2 b1; 3 a1>") {
			t.Errorf("by instance %v: got %q, %v", byInstance, got, err)
		}
	}
}
