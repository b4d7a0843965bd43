package ctl

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// TestDrainDryRunShowsPlannedSwitchovers checks that a dry run shows the planned switchovers.
func TestDrainDryRunShowsPlannedSwitchovers(t *testing.T) {
	y := newDrainingNode()
	y.drained[0].Switchover.Switched = false // As in a dry run.
	r := ctl(t.Context(), t, serveNode(t, y), nil, "host", "drain", "10.0.0.1", "--dry-run")
	if want := "master moves to 10.0.0.2:6379"; !strings.Contains(r.stdout, want) {
		t.Errorf("got %q, want it to contain %q", r.stdout, want)
	}
}

// TestRefusedFailoverDoesNotPrompt checks that the refusal comes before the prompt, which
// would need a terminal.
func TestRefusedFailoverDoesNotPrompt(t *testing.T) {
	c := sample()
	c.fail = refusal(t, codes.FailedPrecondition, "use a switchover to move it")
	r := ctl(t.Context(), t, c.serve(t), nil, "failover", "cache")
	if r.status != exit.Refused || !strings.Contains(r.stderr, "use a switchover to move it") ||
		strings.Contains(r.stderr, "--yes") {
		t.Errorf("got exit %d, %q; want %d and only the refusal", r.status, r.stderr, exit.Refused)
	}
}

// TestSetAcceptsSentinelStyleOptionPairs checks that OPTION VALUE is equivalent to OPTION=VALUE.
func TestSetAcceptsSentinelStyleOptionPairs(t *testing.T) {
	for _, tt := range []struct{ given, want []string }{
		{
			[]string{"quorum", "3", "Down-After-Milliseconds", "5000"},
			[]string{"quorum=3", "down-after-milliseconds=5000"},
		},
		{[]string{"auth-pass", "a=b", "quorum=2"}, []string{"auth-pass=a=b", "quorum=2"}},
		{[]string{"rename-command", "CONFIG", "hidden"}, []string{`rename-command="CONFIG" "hidden"`}},
		{[]string{"quorum"}, []string{"quorum"}},
		{[]string{"qourum", "3"}, []string{"qourum", "3"}},
	} {
		if got := optionPairs(tt.given); !slices.Equal(got, tt.want) {
			t.Errorf("%q: got %q, want %q", tt.given, got, tt.want)
		}
	}
	o := &sentinelv1.MasterOptions{}
	_, err := setOptions(t.Context(), nil, o, []string{`rename-command=CONFIG ""`})
	if err == nil || len(o.GetRenameCommand()) > 0 {
		t.Errorf("an empty new name gives %v, %v; want an error", o.GetRenameCommand(), err)
	}
}

func TestOnlyOptionsInMillisecondsAcceptDurations(t *testing.T) {
	for _, tt := range []struct{ name, given, want string }{
		{"down-after-milliseconds", "5s", "5000"},
		{"down-after-milliseconds", "5", "5"},
		{"down-after-milliseconds", "1500us", "1500us"},
		{"failover-timeout", "1m30s", "90000"},
		{"quorum", "2ms", "2ms"},
		{"auth-pass", "5s", "5s"},
	} {
		if got := inMilliseconds(tt.name, tt.given); got != tt.want {
			t.Errorf("%s=%s: got %s, want %s", tt.name, tt.given, got, tt.want)
		}
	}
}

func TestSettingsCommandValidatesUpdatesAndListsSettings(t *testing.T) {
	k := newStatefulNode()
	endpoint := serveNode(t, k)
	if r := ctl(t.Context(), t, endpoint, nil, "settings", "failover-brake=30",
		"Resolve-Hostnames=YES"); r.status != exit.OK {
		t.Fatalf("got exit %d, %q; want %d", r.status, r.stderr, exit.OK)
	}
	r := ctl(t.Context(), t, endpoint, nil, "settings")
	for _, want := range []string{
		"failover-brake           30\n", "resolve-hostnames        yes\n", "announce-hostnames       no\n",
	} {
		if !strings.Contains(r.stdout, want) {
			t.Errorf("got\n%swant it to contain %q", r.stdout, want)
		}
	}
	for _, wrong := range []string{"failover-brake=101", "failover-brake", "port=1", "resolve-hostnames=perhaps"} {
		if r := ctl(t.Context(), t, endpoint, nil, "settings", wrong); r.status != exit.Usage {
			t.Errorf("%s: exit %d, %q; want %d", wrong, r.status, r.stderr, exit.Usage)
		}
	}
}

// TestProxyCommandsListProxiesAndRejectInvalidArguments checks that the list shows the source and state of
// each proxy, and that an invalid proxy is rejected without a request.
func TestProxyCommandsListProxiesAndRejectInvalidArguments(t *testing.T) {
	c := sample()
	endpoint := c.serve(t)
	r := ctl(t.Context(), t, endpoint, nil, "proxy", "list")
	want := "" +
		"MASTER  PORT           TO        SOURCE             CLIENTS  STATE\n" +
		"cache   6379           master    cluster            12       open\n" +
		"cache   10.0.0.1:6380  replicas  config file of n1  0        port 10.0.0.1:6380 is in use\n"
	if r.status != exit.OK || r.stdout != want {
		t.Errorf("got exit %d,\n%swant\n%s", r.status, r.stdout, want)
	}
	asked := len(c.asked)
	for _, wrong := range []string{
		"add cache", "add cache 0", "add cache 6379 slaves", "add cache x:6379:1", "remove 70000", "remove cache",
	} {
		if r := ctl(t.Context(), t, endpoint, nil,
			append([]string{"proxy"}, strings.Fields(wrong)...)...); r.status != exit.Usage || len(c.asked) > asked {
			t.Errorf("%s: exit %d, %q, requests %v; want %d and no request", wrong, r.status, r.stderr,
				c.asked[asked:], exit.Usage)
		}
	}
}

// TestEventsFollowShowsRecentEventsOnlyOnATerminal checks that --follow starts with the last ten
// events on a terminal, and with new events in a pipe.
func TestEventsFollowShowsRecentEventsOnlyOnATerminal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sample()
		c.events = nil
		for i := range 12 {
			c.events = append(c.events,
				&sentinelv1.Event{Cursor: &sentinelv1.EventCursor{Index: uint64(i + 1)}, Kind: fmt.Sprintf("+e%d", i)})
		}
		for terminal, want := range map[bool]int{true: recentEventCount, false: 0} {
			a := memoryApp(t, c)
			a.console.IsTerminal = func(any) bool { return terminal }
			out := execute(interruptAfter(t, time.Second), a, "events", "-f").stdout
			if got := strings.Count(out, "+e"); got != want || want > 0 && strings.Contains(out, "+e1 ") {
				t.Errorf("at a terminal %v: got %d events, want the last %d:\n%s", terminal, got, want, out)
			}
		}
	})
}

// TestTopRequiresATerminal checks that top writes no control characters to a pipe, and suggests
// other commands.
func TestTopRequiresATerminal(t *testing.T) {
	r := ctl(t.Context(), t, sample().serve(t), nil, "top")
	if r.status != exit.Usage || r.stdout != "" || !strings.Contains(r.stderr, "requires a terminal") ||
		!strings.Contains(r.stderr, "status") {
		t.Errorf("got exit %d, %q, %q; want %d and a suggested alternative", r.status, r.stdout, r.stderr, exit.Usage)
	}
}
