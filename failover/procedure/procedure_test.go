package procedure

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

// Whole steps are tested with their callers: the scenarios of package failover, and package executor.

func addr(n int) raftfsm.Addr { return raftfsm.Addr{Host: fmt.Sprintf("10.0.0.%d", n), Port: 6379} }

// soleNode is a cluster of one node, which always leads.
type soleNode struct{ *fakenode.Node[struct{}] }

func (n soleNode) ProposeIn(ctx context.Context, _ uint64, c *raftlogv1.Command) (raftfsm.Result, error) {
	return n.Propose(ctx, c)
}

func (soleNode) Verify(context.Context, uint64) error { return nil }

func (soleNode) Heard() []string { return nil }

func (soleNode) Behind(uint64) []string { return nil }

// deadlinesOnly is an [Instances] for tests that bring their own connection.
type deadlinesOnly struct{ Instances }

func (deadlinesOnly) Deadline(raftfsm.Addr) time.Duration { return time.Minute }

type stoppedClock struct{}

func (stoppedClock) Now() time.Time { return time.Unix(1, 0) }

func (stoppedClock) Stalled() time.Duration { return 0 }

func (stoppedClock) Sleep(time.Duration) {}

func (stoppedClock) WithTimeout(ctx context.Context, _ time.Duration) (context.Context, context.CancelFunc) {
	return context.WithCancel(ctx)
}

// newLeader returns the leader of a cluster with the group m, whose master has the run ID "recorded".
func newLeader(t *testing.T) *Leader {
	n := fakenode.New[struct{}](t, "test", fakenode.Behavior{})
	n.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_Monitor{Monitor: &raftlogv1.Monitor{
		Name: "m", Address: addr(1).Proto(), Options: []*raftlogv1.OptionValue{{Name: "quorum", Value: "1"}},
	}}})
	n.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_StateFacts{StateFacts: &raftlogv1.StateFacts{
		Master: "m", Generation: n.Master(t, "m").Generation,
		Instances: []*raftlogv1.InstanceFacts{{Address: addr(1).Proto(), RunId: "recorded", Role: raftfsm.RoleMaster}},
	}}})
	return NewLeader(soleNode{n}, deadlinesOnly{}, stoppedClock{}, slog.New(slog.DiscardHandler),
		Options{OnPoint: func(Point) {}})
}

// stopping is a connection that triggers a shutdown in the middle of an exchange.
type stopping struct {
	Conn
	stop context.CancelFunc
}

func (c stopping) Promote(ctx context.Context) (*detector.Info, error) {
	c.stop()
	return &detector.Info{}, ctx.Err()
}

func TestPromotionInFlightFinishesDuringShutdown(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	x := newLeader(t).NewGroup("m").newExecution()
	if info, err := x.sendPromote(ctx, addr(1), stopping{stop: stop}); info == nil || err != nil {
		t.Errorf("the promotion was interrupted: %v; want it to finish", err)
	}
	if info, err := x.sendPromote(ctx, addr(1), stopping{stop: stop}); info != nil || err == nil {
		t.Error("a promotion began after the shutdown")
	}
}

// A step that arrives after its failover has closed is not a failure, but any other refusal is.
func TestRecordingAStepOfAClosedFailoverIsNotAnError(t *testing.T) {
	l := newLeader(t)
	f := &raftfsm.Failover{Epoch: 99}
	step := &raftlogv1.Step{Name: raftfsm.StepRepoint}
	if err := l.NewGroup("m").newExecution().recordStep(t.Context(), f, step); err != nil {
		t.Error(err)
	}
	if err := l.NewGroup("unknown").newExecution().recordStep(t.Context(), f, step); err == nil {
		t.Error("recorded for a group that does not exist")
	}
}

// process is a connection to a process without other clients.
type process struct {
	Conn
	runID string
}

func (process) AllowConfigRewrite(bool) {}

func (process) SetName(context.Context, string) error { return nil }

func (process) ControlClients(context.Context, string) (map[int64]string, error) { return nil, nil }

func (p process) Info(context.Context) (*detector.Info, error) {
	return &detector.Info{RunID: p.runID}, nil
}

// The probe of an instance may be connected to a process that has lost its address to another.
func TestBorrowedConnectionToAnotherProcessIsRejected(t *testing.T) {
	for runID, want := range map[string]error{"recorded": nil, "other": errOtherProcess} {
		x, c := newLeader(t).NewGroup("m").newExecution(), &borrowedConn{Conn: process{runID: runID}}
		if _, err := x.establishControl(t.Context(), addr(1), c); !errors.Is(err, want) {
			t.Errorf("run ID %s: got %v, want %v", runID, err, want)
		}
	}
}

func TestSanitizeTruncatesAndRepairsUTF8(t *testing.T) {
	long := sanitize(strings.Repeat("ä", 1000))
	if len(long) > maxText || !utf8.ValidString(long) || len(long) < maxText-4 {
		t.Errorf("got %d bytes; want valid UTF-8 of %d bytes, or up to 4 fewer", len(long), maxText)
	}
	if got := sanitize("ERR \xff\xfe of " + "x"); got != "ERR ? of x" || !utf8.ValidString(got) {
		t.Errorf("got %q; want %q", got, "ERR ? of x")
	}
}

// A master's name stays recognizable in the file name, in any language.
func TestLostWritesFileName(t *testing.T) {
	for name, want := range map[string]string{
		"캐시-7": "캐시-7.resp", "a/b:c": "a_b_c.resp",
		"é" + strings.Repeat("x", maxFileName-1): strings.Repeat("x", maxFileName-1) + ".resp",
	} {
		if got := fileName(name); got != want {
			t.Errorf("%q: got %q, want %q", name, got, want)
		}
	}
}

func TestUnknownStepFailsAndDelaysTheGroup(t *testing.T) {
	type unknown struct{ steps.Step }
	g := newLeader(t).NewGroup("m")
	if err := g.Perform(t.Context(), unknown{}); !errors.Is(err, ErrUnknownStep) {
		t.Errorf("got %v, want %v", err, ErrUnknownStep)
	}
	if !g.NotBefore().After(stoppedClock{}.Now()) {
		t.Error("the step would be repeated without a delay")
	}
}
