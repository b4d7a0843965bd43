package doctor

import (
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
)

// stallFindings returns the faults of a group whose master has stalled three times.
func stallFindings(change func(g *Group)) []Finding {
	f := healthyFacts()
	master := &f.Groups[0].Instances[0]
	for _, minutes := range []time.Duration{3, 2, 1} {
		master.Stalls = master.Stalls.Next(minutes*time.Second, now.Add(-minutes*time.Minute))
	}
	change(&f.Groups[0])
	return FindingsToRemember(CheckGroups(f))
}

func TestRepeatedStallsAreAProblem(t *testing.T) {
	const counted = "master m stalled 3 times in the last 10 minutes, most recently at 11:59:00 UTC. " +
		"The longest stall delayed a reply to node a by 3s"
	for name, c := range map[string]struct {
		change func(g *Group)
		want   string
	}{
		"without SLOWLOG": {func(*Group) {}, counted},
		"with SLOWLOG": {func(g *Group) {
			g.Instances[0].Slow = []Call{
				{"KEYS", "", "web", time.Second, now},
				{"EVAL", `"k"`, "job", 4 * time.Second, now},
				{"SORT", "", "old", time.Minute, now.Add(-time.Hour)},
			}
			g.Instances[1].Slow = []Call{{"DEL", "", "the master", time.Minute, now}}
		}, counted + `. Slowest command in SLOWLOG: EVAL "k" from client job took 4s`},
		"before and after a switchover": {func(g *Group) {
			all := g.Instances[0].Stalls
			g.Instances[1].Stalls, g.Instances[0].Stalls = all[:2], all[2:]
		}, counted},
		"one is too old": {func(g *Group) { g.Instances[0].Stalls[0].End = now.Add(-detector.StallWindow - 1) }, ""},
	} {
		var got []string
		for _, f := range stallFindings(c.change) {
			got = append(got, f.Text)
			if f.Severity != Problem || f.Unhealthy || f.service() != NotJudged {
				t.Errorf("%s: got %+v; want a problem that affects neither health nor the verdict", name, f)
			}
		}
		if strings.Join(got, "\n") != c.want {
			t.Errorf("%s: got %q; want %q", name, got, c.want)
		}
	}
}
