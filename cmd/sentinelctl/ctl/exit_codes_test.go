package ctl

import (
	"context"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
)

// TestExitCodeDependsOnKindOfError checks the exit code for each kind of error.
func TestExitCodeDependsOnKindOfError(t *testing.T) {
	refused := func(c codes.Code) error { return status.Error(c, "because of "+c.String()) }
	for _, c := range []struct {
		err          error
		read, change int
	}{
		{nil, 0, 0},
		{refused(codes.InvalidArgument), 2, 2},
		{refused(codes.Unavailable), 3, 3},
		{refused(codes.NotFound), 4, 4},
		{refused(codes.AlreadyExists), 4, 4},
		{refused(codes.FailedPrecondition), 4, 4},
		{refused(codes.Aborted), 4, 4},
		{refused(codes.Unauthenticated), 7, 7},
		{refused(codes.PermissionDenied), 7, 7},
		{refused(codes.DeadlineExceeded), 3, 6},
		{context.DeadlineExceeded, 3, 6},
		{refused(codes.Canceled), 130, 130},
		{context.Canceled, 130, 130},
		{refused(codes.Unimplemented), 1, 1},
		{refused(codes.Internal), 1, 1},
		{refused(codes.Unknown), 1, 1},
		{exit.Usagef("bad"), 2, 2},
		{exit.Checkf("bad"), 5, 5},
		{exit.Failedf("bad"), 1, 1},
		{os.ErrClosed, 1, 1},
	} {
		if got := exit.Code(c.err, false, false); got != c.read {
			t.Errorf("read, %v: %d, want %d", c.err, got, c.read)
		}
		if got := exit.Code(c.err, true, false); got != c.change {
			t.Errorf("change, %v: %d, want %d", c.err, got, c.change)
		}
	}
}

// TestExitStatusOfCommands provokes each exit code through the whole program.
func TestExitStatusOfCommands(t *testing.T) {
	for _, c := range []struct {
		name string
		with func(*cluster)
		args []string
		want int
		says string
	}{
		{"no command", nil, nil, 2, "a command is required"},
		{"unknown command", nil, []string{"mastrs"}, 2, "did you mean masters"},
		{"another word for a command", nil, []string{"list"}, 2, "did you mean masters?"},
		{"a truncated flag", nil, []string{"masters", "--endpoint", "h"}, 2, "did you mean --endpoints?"},
		{"another flag for JSON", nil, []string{"masters", "--json"}, 2, "did you mean -o json?"},
		{"unknown subcommand", nil, []string{"node", "eat"}, 2, "unknown command"},
		{"unknown flag", nil, []string{"masters", "--nonsense"}, 2, "unknown flag"},
		{"too few arguments", nil, []string{"master"}, 2, "usage: sentinelctl master NAME"},
		{"too many arguments", nil, []string{"masters", "x"}, 2, "usage"},
		{"bad output", nil, []string{"masters", "-o", "yaml"}, 2, "must be table or json"},
		{"bad timeout", nil, []string{"masters", "--timeout", "0s"}, 2, "must be greater than 0"},
		{"bad endpoint", nil, []string{"masters", "--endpoints", "host:0"}, 2, "port from 1 to 65535"},
		{"bad option", nil, []string{"set", "cache", "colour=red"}, 2, "unknown option"},
		{"bad value", nil, []string{"set", "cache", "quorum=two"}, 2, "expected a whole number"},
		{"no value", nil, []string{"set", "cache", "quorum"}, 2, "OPTION=VALUE"},
		{
			"given twice", nil,
			[]string{"set", "cache", "quorum=1", "auth-user=a", "quorum=2"},
			2,
			"option quorum is specified twice",
		},
		{
			"given twice by monitor", nil,
			[]string{"monitor", "m", "h", "1", "2", "--set", "quorum=2"},
			2,
			"option quorum is specified twice",
		},
		{
			"negative", nil,
			[]string{"monitor", "m", "10.0.0.9", "6379", "-1"},
			2,
			"-1: arguments cannot be negative; usage: sentinelctl monitor NAME",
		},
		{"not text", nil, []string{"master", "a\xff"}, 2, "is not valid UTF-8"},
		{"not text in a flag", nil, []string{"pause", "cache", "--reason", "\xfe"}, 2, "is not valid UTF-8"},
		{"too large", nil, []string{"set", "cache", "quorum=99999999999"}, 2, "at most 2147483647"},
		{"missing file", nil, []string{"set", "cache", "auth-pass=@/nonexistent"}, 2, "no such file"},
		{"bad address", nil, []string{"forget", "host"}, 2, "HOST:PORT"},
		{"bad port", nil, []string{"monitor", "m", "h", "70000", "2"}, 2, "between 1 and 65535"},
		{"bad since", nil, []string{"events", "--since", "yesterday"}, 2, "--since"},
		{"all and a name", nil, []string{"ckquorum", "--all", "cache"}, 2, "name or --all"},
		{
			"adopt and enforce", nil,
			[]string{"resume", "cache", "--adopt", "h:1", "--enforce"},
			2,
			"cannot be combined with --enforce",
		},
		{"bad shell", nil, []string{"completion", "tcsh"}, 2, "bash, zsh or fish"},
		{"unconfirmed remove", nil, []string{"remove", "cache"}, 2, "use --yes to confirm"},
		{"unconfirmed failover", nil, []string{"failover", "cache"}, 2, "use --yes to confirm"},
		{"unconfirmed node remove", nil, []string{"node", "remove", "n1"}, 2, "use --yes to confirm"},
		{"unconfirmed enforce", nil, []string{"resume", "cache", "--enforce"}, 2, "use --yes to confirm"},
		{"no node", nil, []string{"masters", "--endpoints", "127.0.0.1:1"}, 3, "no node reachable: 127.0.0.1:1"},
		{"no node for events", nil, []string{"events", "--endpoints", "127.0.0.1:1"}, 3, "no node reachable"},
		{"no leader for a change", func(c *cluster) {
			c.fail = refusal(t, codes.Unavailable, "no leader")
		}, []string{"reset", "*"}, 3, "no leader"},
		{"not found", nil, []string{"master", "none"}, 4, `no master named "none"`},
		{"refused", func(c *cluster) {
			c.fail = status.Error(codes.FailedPrecondition, "paused")
		}, []string{"failover", "cache", "--yes"}, 4, "paused"},
		{"no other leader", func(c *cluster) {
			c.fail = refusal(t, codes.FailedPrecondition, "no voter other than")
		}, []string{"node", "drain", "n1"}, 4, "no voter other than"},
		{"drain without a node", nil, []string{"node", "drain"}, 2, "usage"},
		{"no quorum", func(c *cluster) {
			c.quorumOK = false
		}, []string{"ckquorum", "cache"}, 5, "a failover would not succeed now for 1 of 1 master"},
		{"no failover", func(c *cluster) {
			c.explain.CanFailover = false
		}, []string{"explain", "cache"}, 5, "an automatic failover of cache is not possible"},
		{
			"not healthy", nil,
			[]string{"status", "--wait", "healthy", "--max-wait", "1ms"},
			5,
			"did not become healthy within",
		},
		{"forbidden", func(c *cluster) {
			c.fail = status.Error(codes.PermissionDenied, "protected mode")
		}, []string{"reset", "*"}, 7, "protected mode"},
		{"unimplemented", func(c *cluster) {
			c.fail = status.Error(codes.Unimplemented, "unknown method Reset")
		}, []string{"reset", "*"}, 1, "unknown method Reset"},
	} {
		t.Run(c.name, func(t *testing.T) {
			fake := sample()
			if c.with != nil {
				c.with(fake)
			}
			r := ctl(t.Context(), t, fake.serve(t), nil, c.args...)
			if r.status != c.want || !strings.Contains(r.stderr, c.says) {
				t.Errorf("exit %d, stderr %q; want %d, %q", r.status, r.stderr, c.want, c.says)
			}
		})
	}
}

// TestTimedOutChangeIsReportedAsOutcomeUnknown checks that a change without a response is reported
// as possibly applied.
func TestTimedOutChangeIsReportedAsOutcomeUnknown(t *testing.T) {
	for _, c := range []struct {
		args []string
		says string
	}{
		{[]string{"remove", "cache", "--yes"}, "outcome unknown: timed out waiting for a response"},
		// The user must know which nodes to check.
		{[]string{"reset", "*"}, "endpoints: ENDPOINT; check the result"},
		{
			[]string{"failover", "cache", "--yes"},
			"the operation ID is [0-9a-f]{32}; to check the outcome, run: sentinelctl operation ",
		},
		{[]string{"switchover", "cache"}, "operation [0-9a-f]{32} --wait\nsentinelctl: outcome unknown: timed out"},
	} {
		t.Run(c.args[0], func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := sample()
				fake.hang = true
				r := execute(t.Context(), memoryApp(t, fake), append(c.args, "--timeout", "50ms")...)
				if !fake.askedToChange() {
					t.Fatalf("the node received no change: exit %d, stderr %q", r.status, r.stderr)
				}
				says := regexp.MustCompile(strings.ReplaceAll(c.says, "ENDPOINT", regexp.QuoteMeta(memoryEndpoint)))
				if r.status != exit.Unknown || !says.MatchString(r.stderr) {
					t.Errorf("exit %d, stderr %q; want %q", r.status, r.stderr, says)
				}
			})
		})
	}
}

func TestInterruptReportsThatTheOperationContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := sample()
		fake.hang = true
		r := execute(interruptAfter(t, 50*time.Millisecond), memoryApp(t, fake), "reset", "*")
		if r.status != exit.Interrupted || !strings.Contains(r.stderr, "the operation continues in the cluster") {
			t.Errorf("got exit %d, %q; want exit %d and output that contains %q",
				r.status, r.stderr, exit.Interrupted, "the operation continues in the cluster")
		}
	})
}
