package ctl

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// withPrompts returns a cluster in which every command of these tests asks for confirmation.
func withPrompts() *cluster {
	fake, _, _ := withQuarantine()
	best := addr("10.0.0.2", 6379)
	fake.failovers = planned().failovers
	fake.explain = &sentinelv1.ExplainMasterResponse{
		PlannedWinner:     best,
		PlannedCandidates: []*sentinelv1.Candidate{{Address: best, Harms: []*sentinelv1.Harm{{Detail: "it is full"}}}},
	}
	return fake
}

// answer runs a command at a terminal. It calls meanwhile while the first prompt is open.
func answer(t *testing.T, fake *cluster, line, typed string, meanwhile func()) result {
	t.Helper()
	a := memoryApp(t, fake)
	a.console.In = io.MultiReader(onRead(meanwhile), strings.NewReader(typed))
	a.console.IsTerminal = func(stream any) bool { return stream == a.console.In }
	return execute(t.Context(), a, strings.Fields(line)...)
}

// changes returns the requests that were not dry runs, as JSON.
func (c *cluster) changes() (all string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, asked := range c.asked {
		if isChange(asked) {
			all += string(sentinelv1.JSON(asked))
		}
	}
	return all
}

// applyWithoutQuarantine returns a command that disables the quarantines of the master cache.
func applyWithoutQuarantine(t *testing.T) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "sentinel.conf")
	conf := "sentinel monitor cache 10.0.0.1 6379 2\nsentinel quarantine cache no\n"
	if err := os.WriteFile(file, []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}
	return "apply " + file
}

func TestConfirmedRequestNamesItsPreview(t *testing.T) {
	const master, replica = `"expected_master":{"host":"10.0.0.1"`, `"to":{"host":"10.0.0.2"`
	for line, wants := range map[string][]string{
		"failover cache --force":        {master, replica, `"eligible_only":true`},
		"switchover cache":              {master, replica},
		"resume cache --enforce":        {`"expected_revision":41`},
		"set cache quarantine=no":       {`"expected_revision":41`},
		"set cache replicate-users=yes": {`"expected_revision":41`},
		applyWithoutQuarantine(t):       {`"expected_revision":41`},
	} {
		fake := withPrompts()
		r := answer(t, fake, line, "y\n", func() { fake.masters[0].Revision++ })
		for _, want := range wants {
			if r.status != exit.OK || !strings.Contains(fake.changes(), want) {
				t.Errorf("%s: got exit %d and %s; want 0 and %s\n%s", line, r.status, fake.changes(), want, r.stderr)
			}
		}
	}
}

func TestOutdatedPreviewIsShownAgain(t *testing.T) {
	failOver := func(m *sentinelv1.Master) { m.Address = addr("fe80::1", 6380) }
	quarantineAnother := func(m *sentinelv1.Master) { m.Instances[2].Quarantine = &sentinelv1.Quarantine{} }
	for _, c := range []struct {
		line      string
		meanwhile func(*sentinelv1.Master)
	}{
		{"failover cache --force", failOver},
		{"switchover cache", failOver},
		{"resume cache --enforce", failOver},
		{"lost-writes copy cache 10.0.0.2:6379", failOver},
		{"set cache replicate-users=yes", failOver},
		{"set cache quarantine=no", quarantineAnother},
		{applyWithoutQuarantine(t), quarantineAnother},
	} {
		fake := withPrompts()
		r := answer(t, fake, c.line, "y\nn\n", func() { c.meanwhile(fake.masters[0]) })
		if strings.Count(r.stderr, "[y/N]") != 2 || !strings.Contains(r.stderr, "[fe80::1]:6380") ||
			fake.changes() != "" {
			t.Errorf("%s: got the changes %q; want none, and a second prompt:\n%s", c.line, fake.changes(), r.stderr)
		}
	}
}

func TestRefusalOfAPreviewIsFollowedByANewOne(t *testing.T) {
	ineligible := refusalFor(t, codes.FailedPrecondition, "NO_GOOD_REPLICA", "gone", nil)
	changed := refusalFor(t, codes.Aborted, "REVISION_MISMATCH", "gone", nil)
	for line, refused := range map[string]error{
		"failover cache --force":                 ineligible,
		"quarantine discard cache 10.0.0.2:6379": changed,
		"quarantine discard cache --all":         changed,
	} {
		fake := withPrompts()
		fake.failConfirmed = refused
		r := answer(t, fake, line, "y\nn\n", func() {})
		if strings.Count(r.stderr, "[y/N]") != 2 || !strings.Contains(r.stderr, "gone") {
			t.Errorf("%s: want the refusal and a second prompt:\n%s", line, r.stderr)
		}
		if r := answer(t, fake, line+" --yes", "", func() {}); r.status != exit.Refused {
			t.Errorf("%s --yes: got exit %d; want %d", line, r.status, exit.Refused)
		}
	}
}
