package api

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/internal/acl"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

// watch watches the masters until the test ends. next reads a message as one line.
func (r *harness) watch(t *testing.T, req *sentinelv1.WatchMastersRequest) (next func() string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	stream, err := r.app.WatchMasters(ctx, req)
	if err != nil {
		t.Fatal(err)
	}
	return func() string {
		m, err := stream.Recv()
		if err != nil {
			return "error " + status.Code(err).String()
		}
		switch u := m.GetUpdate().(type) {
		case *sentinelv1.WatchMastersResponse_Master:
			return fmt.Sprintf("%s quorum %d", u.Master.GetName(), u.Master.GetOptions().GetQuorum())
		case *sentinelv1.WatchMastersResponse_Removed:
			return "removed " + u.Removed.GetName()
		case *sentinelv1.WatchMastersResponse_Synced:
			return "synced"
		case *sentinelv1.WatchMastersResponse_Progress:
			return progressLine(u.Progress)
		case *sentinelv1.WatchMastersResponse_Reset_:
			return "reset"
		}
		return "empty"
	}
}

func progressLine(p *sentinelv1.WatchProgress) string {
	if p.GetAgeMs() < 0 || p.GetAgeMs() > leaderLostAfter.Milliseconds() {
		return fmt.Sprintf("no leader for %d", p.GetAgeMs())
	}
	return "progress"
}

func (r *harness) quorum(t *testing.T, name string, n int) {
	t.Helper()
	r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_Set{Set: &raftlogv1.Set{
		Name: name, Options: []*raftlogv1.OptionValue{{Name: "quorum", Value: fmt.Sprint(n)}},
	}}})
}

func (r *harness) remove(t *testing.T, name string) {
	t.Helper()
	r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: name}}})
}

func want(t *testing.T, next func() string, lines ...string) {
	t.Helper()
	for i, l := range lines {
		if got := next(); got != l {
			t.Fatalf("message %d: %q, want %q", i, got, l)
		}
	}
}

func TestWatchMastersSendsCurrentStateThenChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t)
		r.monitor(t, "a", "10.0.0.1")
		r.monitor(t, "b", "10.0.0.2")
		r.monitor(t, "gone", "10.0.0.3")
		r.remove(t, "gone")
		next := r.watch(t, &sentinelv1.WatchMastersRequest{})
		only := r.watch(t, &sentinelv1.WatchMastersRequest{Names: []string{"b", "later"}})
		want(t, next, "a quorum 2", "b quorum 2", "synced")
		want(t, only, "b quorum 2", "synced")
		began := time.Now()
		r.quorum(t, "a", 1)
		want(t, next, "a quorum 1")
		r.remove(t, "b")
		want(t, next, "removed b")
		want(t, only, "removed b")
		if waited := time.Since(began); waited != 0 {
			t.Errorf("a change was sent after %v, want it immediately, without waiting for a timer", waited)
		}
		r.monitor(t, "later", "10.0.0.4")
		want(t, only, "later quorum 2")
		want(t, next, "later quorum 2", "progress")
		if waited := time.Since(began); waited != progressInterval {
			t.Errorf("progress after %v; want %v", waited, progressInterval)
		}
	})
}

// TestSlowWatcherCoalesces checks that a slow watcher receives each master once, with its latest
// value, in the order of the last changes.
func TestSlowWatcherCoalesces(t *testing.T) {
	r := newHarness(t)
	r.monitor(t, "a", "10.0.0.1")
	r.monitor(t, "b", "10.0.0.2")
	w := masterWatch{hub: func() *hub { return newHub(acl.NoSecrets) }, stream: &recorder{}}
	if err := w.sendUpdates(r.node.State(), 0); err != nil {
		t.Fatal(err)
	}
	for i := range 100 {
		r.quorum(t, "a", 1+i%2)
		r.quorum(t, "b", 3+i%2)
	}
	r.quorum(t, "a", 9)
	sent := &recorder{}
	w.stream = sent
	if err := w.sendUpdates(r.node.State(), 0); err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(sent.lines, ", "); got != "b 4, a 9" {
		t.Errorf("got masters %q, want b 4, a 9", got)
	}
}

func TestWatchResumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t)
		r.monitor(t, "a", "10.0.0.1")
		r.monitor(t, "b", "10.0.0.2")
		seen := r.node.State().Index()
		r.remove(t, "b")
		r.monitor(t, "c", "10.0.0.3")
		want(t, r.watch(t, &sentinelv1.WatchMastersRequest{AfterClusterId: "c1", AfterRevision: seen}),
			"removed b", "c quorum 2", "synced")
		want(t, r.watch(t, &sentinelv1.WatchMastersRequest{AfterClusterId: "other", AfterRevision: seen}),
			"reset", "a quorum 2", "c quorum 2", "synced")
		// A watcher that has seen a newer revision elsewhere waits until this node has caught up.
		ahead := r.watch(t, &sentinelv1.WatchMastersRequest{
			AfterClusterId: "c1", AfterRevision: r.node.State().Index() + 2,
		})
		synctest.Wait()
		r.quorum(t, "a", 1)
		r.quorum(t, "c", 1)
		want(t, ahead, "synced")
		r.quorum(t, "a", 3)
		want(t, ahead, "a quorum 3")
	})
}

// TestWatchReportsLeaderLossAndRecovery checks that the loss and the return of the leader are reported
// immediately, without a state change.
func TestWatchReportsLeaderLossAndRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t)
		r.monitor(t, "a", "10.0.0.1")
		age := func(d time.Duration) { r.node.Set(func(b *fakenode.Behavior) { b.Age = d }) }
		masters := r.watch(t, &sentinelv1.WatchMastersRequest{})
		events := r.events(t, &sentinelv1.WatchEventsRequest{})
		want(t, masters, "a quorum 2", "synced")
		want(t, events, "synced")
		began := time.Now()
		age(3 * time.Second)
		want(t, masters, "no leader for 3000")
		want(t, events, "no leader for 3000")
		if waited := time.Since(began); waited > healthInterval {
			t.Errorf("the loss of the leader was sent after %v, want at most %v", waited, healthInterval)
		}
		// A new watch receives this before the values. So does a watch that is ahead of this node.
		want(t, r.watch(t, &sentinelv1.WatchMastersRequest{}), "no leader for 3000", "a quorum 2", "synced")
		ahead := r.watch(t, &sentinelv1.WatchMastersRequest{
			AfterClusterId: "c1", AfterRevision: r.node.State().Index() + 1,
		})
		want(t, ahead, "no leader for 3000")
		began = time.Now()
		age(time.Millisecond)
		want(t, masters, "progress")
		want(t, events, "progress")
		want(t, ahead, "progress")
		if waited := time.Since(began); waited > healthInterval {
			t.Errorf("the return of the leader was sent after %v, want at most %v", waited, healthInterval)
		}
		// A change that wakes the watches sends it as well.
		age(-1)
		r.quorum(t, "a", 1)
		want(t, masters, "no leader for -1", "a quorum 1")
		want(t, events, "+set a", "no leader for -1")
	})
}

// TestWatchProgressHasTheCurrentAge checks that a progress message has the age at the time when it
// is sent.
func TestWatchProgressHasTheCurrentAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t)
		stream, err := r.app.WatchMasters(t.Context(), &sentinelv1.WatchMastersRequest{})
		if err != nil {
			t.Fatal(err)
		}
		for {
			m, err := stream.Recv()
			if err != nil {
				t.Fatal(err)
			}
			if m.GetSynced() != nil {
				r.node.Set(func(b *fakenode.Behavior) { b.Age = time.Second })
			}
			if p := m.GetProgress(); p != nil {
				if p.GetAgeMs() != 1000 {
					t.Errorf("age %d; want 1000", p.GetAgeMs())
				}
				return
			}
		}
	})
}

func TestWatchClosesWhenTheNodeCannotServeReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t)
		next := r.watch(t, &sentinelv1.WatchMastersRequest{})
		want(t, next, "synced")
		r.node.Set(func(b *fakenode.Behavior) {
			b.LocalErr = errLoading
		})
		r.node.Publish(r.node.State())
		want(t, next, "error "+codes.Unavailable.String())
	})
}

// events watches the events. next reads a message as one line.
func (r *harness) events(t *testing.T, req *sentinelv1.WatchEventsRequest) (next func() string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	stream, err := r.app.WatchEvents(ctx, req)
	if err != nil {
		t.Fatal(err)
	}
	return func() string {
		m, err := stream.Recv()
		if err != nil {
			return "error " + status.Code(err).String()
		}
		switch u := m.GetUpdate().(type) {
		case *sentinelv1.WatchEventsResponse_Batch:
			var kinds []string
			for _, e := range u.Batch.GetEvents() {
				if e.GetCursor().GetIndex() != m.GetRevision() || e.GetCursor().GetClusterId() != m.GetClusterId() {
					return "an event of another entry"
				}
				kinds = append(kinds, strings.TrimSpace(e.GetKind()+" "+e.GetMaster()))
			}
			return strings.Join(kinds, ", ")
		case *sentinelv1.WatchEventsResponse_Synced:
			return "synced"
		case *sentinelv1.WatchEventsResponse_Progress:
			return progressLine(u.Progress)
		case *sentinelv1.WatchEventsResponse_Reset_:
			return "reset"
		case *sentinelv1.WatchEventsResponse_Compacted:
			return "compacted"
		}
		return "empty"
	}
}

func TestWatchEventsStartsAtCursorAndFiltersByMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t)
		r.monitor(t, "a", "10.0.0.1")
		r.monitor(t, "b", "10.0.0.2")
		seen := r.node.State().Index()
		all := r.events(t, &sentinelv1.WatchEventsRequest{After: &sentinelv1.EventCursor{}})
		want(t, all, "+founded", "+feature-level", "+sentinel", "+sentinel", "+sentinel",
			"+monitor a", "+monitor b", "synced")
		fresh := r.events(t, &sentinelv1.WatchEventsRequest{})
		synctest.Wait()
		onlyB := r.events(t, &sentinelv1.WatchEventsRequest{
			Master: "b", After: &sentinelv1.EventCursor{ClusterId: "c1", Index: seen - 1},
		})
		foreign := r.events(t,
			&sentinelv1.WatchEventsRequest{Master: "a", After: &sentinelv1.EventCursor{ClusterId: "c0", Index: seen}})
		want(t, fresh, "synced")
		want(t, onlyB, "+monitor b", "synced")
		want(t, foreign, "reset", "+monitor a", "synced")
		r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_Reset_{Reset_: &raftlogv1.Reset{Pattern: "*"}}})
		want(t, all, "+reset-master a, +reset-master b")
		want(t, fresh, "+reset-master a, +reset-master b")
		want(t, onlyB, "+reset-master b", "progress")
	})
}

// TestWatchEventsReportsCompactionAndResumesAtOldestEvent checks that a watch whose cursor is no longer
// retained receives compacted, and continues with the oldest retained event.
func TestWatchEventsReportsCompactionAndResumesAtOldestEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t)
		r.monitor(t, "a", "10.0.0.1")
		seen := r.node.State().Index()
		r.quorum(t, "a", 1)
		for i := range raftfsm.RingSize {
			r.quorum(t, "a", 1+(i+1)%2)
		}
		next := r.events(t, &sentinelv1.WatchEventsRequest{
			After: &sentinelv1.EventCursor{ClusterId: "c1", Index: seen},
		})
		want(t, next, "compacted", "+set a")
		for range raftfsm.RingSize - 1 {
			if got := next(); got != "+set a" {
				t.Fatalf("got %v; want +set a", got)
			}
		}
		want(t, next, "synced")
	})
}

// TestEventWatchResumesInsideALogEntry checks that a watch that resumes inside an entry receives
// the remaining events, while other watches receive all of them.
func TestEventWatchResumesInsideALogEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t)
		r.monitor(t, "a", "10.0.0.1")
		r.monitor(t, "b", "10.0.0.2")
		r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_Reset_{Reset_: &raftlogv1.Reset{Pattern: "*"}}})
		at := r.node.State().Index()
		want(t, r.events(t, &sentinelv1.WatchEventsRequest{After: &sentinelv1.EventCursor{Index: at}}),
			"+reset-master b", "synced")
		want(t, r.events(t, &sentinelv1.WatchEventsRequest{After: &sentinelv1.EventCursor{Index: at - 1, Ordinal: 9}}),
			"+reset-master a, +reset-master b", "synced")
	})
}

// TestWatchesAtTheSameIndexShareMessages checks that watches at the same index share messages, and
// never receive those of another index or state.
func TestWatchesAtTheSameIndexShareMessages(t *testing.T) {
	r := newHarness(t)
	r.monitor(t, "a", "10.0.0.1")
	r.monitor(t, "b", "10.0.0.2")
	old := r.node.State()
	r.quorum(t, "b", 1)
	r.remove(t, "a")
	st := r.node.State()
	h := newHub(acl.NoSecrets)
	updates := func(st *raftfsm.State, after uint64, names ...string) (frames []frame, got string) {
		t.Helper()
		frames, err := h.masterUpdatesSince(st, after, names)
		if err != nil {
			t.Fatal(err)
		}
		var lines []string
		for _, f := range frames {
			var m sentinelv1.WatchMastersResponse
			if err := proto.Unmarshal(f[0].ReadOnlyData(), &m); err != nil {
				t.Fatal(err)
			}
			if gone := m.GetRemoved(); gone != nil {
				lines = append(lines, fmt.Sprintf("%s removed at %d", gone.GetName(), m.GetRevision()-old.Index()))
			} else {
				lines = append(lines,
					fmt.Sprintf("%s %d", m.GetMaster().GetName(), m.GetMaster().GetOptions().GetQuorum()))
			}
		}
		return frames, strings.Join(lines, ", ")
	}
	for _, c := range []struct {
		name  string
		st    *raftfsm.State
		after uint64
		names []string
		want  string
	}{
		{"new watcher", st, 0, nil, "b 1"},
		{"watcher at the old state", st, old.Index(), nil, "b 1, a removed at 2"},
		{"up-to-date watcher", st, st.Index(), nil, ""},
		{"watcher of one master", st, old.Index(), []string{"a"}, "a removed at 2"},
		{"read from an older state", old, 0, nil, "a 2, b 2"},
	} {
		first, got := updates(c.st, c.after, c.names...)
		if got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
		again, got := updates(c.st, c.after, c.names...)
		if got != c.want {
			t.Errorf("%s, second call: got %q; want %v", c.name, got, c.want)
		}
		if shares := c.st == st && c.names == nil; shares && len(first) > 0 && &first[0] != &again[0] {
			t.Errorf("%s: the messages were built twice, want them shared", c.name)
		}
	}
}

// TestWatchMessageCacheIsLimited checks that the cache does not grow without limit if watchers
// resume from many different indexes of the same state.
func TestWatchMessageCacheIsLimited(t *testing.T) {
	h, st := newHub(acl.NoSecrets), raftfsm.New()
	for after := range uint64(3 * maxCachedUpdates) {
		if _, err := h.masterUpdatesSince(st, after, nil); err != nil {
			t.Fatal(err)
		}
		if len(h.updates) > maxCachedUpdates {
			t.Fatalf("got %d cache entries, want at most %d", len(h.updates), maxCachedUpdates)
		}
	}
}

// TestMessagesAreEncodedOnceForAllWatchers checks that an entry is encoded once for all watchers.
func TestMessagesAreEncodedOnceForAllWatchers(t *testing.T) {
	r := newHarness(t)
	r.monitor(t, "a", "10.0.0.1")
	st := r.node.State()
	m, _ := st.Master("a")
	h := newHub(acl.NoSecrets)
	f, err := h.masterFrame(st, m)
	g, _ := h.masterFrame(st, m)
	if err != nil || &f[0] != &g[0] {
		t.Errorf("masters: got %v; want the shared frame %v", err, &g[0])
	}
	seq, _ := st.EventsSince(raftfsm.Cursor{})
	events := slices.Collect(seq)[:1]
	f, err = h.eventFrame(st, events, true)
	g, _ = h.eventFrame(st, events, true)
	if err != nil || &f[0] != &g[0] {
		t.Errorf("events: got %v; want the shared frame %v", err, &g[0])
	}
}
