package sim

import (
	"context"
	"fmt"
	"math"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/client"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Operators change and read masters through any node, and watch events, under the faults and
// commands of TestSchedules. The responses must be linearizable, and each watch must deliver every
// event once and in order.
func TestHistories(t *testing.T) {
	var sum stats
	defer func() { sum.printHistories(os.Stdout) }()
	runSeeds(t, "TestHistories", *firstSeed, *histories, &sum, runHistory)
}

func runHistory(t *testing.T, seed int, brief bool, sum *stats) {
	t.Helper()
	h := &history{}
	simulate(t, nodesFor(seed), func(t *testing.T, w *harness) {
		w.brief, w.keepsCommits = brief, true
		began := time.Now()
		defer func() { sum.addSchedule(w, time.Since(began), true) }()
		// Forking yields different faults than the schedule with the same seed.
		r := newRNG(uint64(seed)).fork()
		w.setUp(r)
		ctx, stop := context.WithCancel(t.Context())
		var operators sync.WaitGroup
		defer operators.Wait()
		defer stop()
		h.began = time.Now()
		watched := w.watchEvents(t.Context())
		defer watched.stop()
		for id := range 4 {
			own := r.fork()
			operators.Go(func() { h.operate(ctx, w, id, own) })
		}
		races := r.fork()
		operators.Go(func() { h.race(ctx, w, races) })
		w.runFaultPhase(r)
		h.events = watched.check()
	})
	h.check(t, brief, sum) // This runs outside the bubble because its timeout is in real time.
	h.checkRaces(t, sum)
}

// history records all calls and their responses.
type history struct {
	began  time.Time
	values atomic.Int64
	mu     sync.Mutex
	all    []porcupine.Operation
	// races has one history for each record that was edited concurrently.
	races []*record
	// events counts the events checked in the watches.
	events int
}

// operate makes random calls until ctx is done. Each call goes to one node and is not retried.
func (h *history) operate(ctx context.Context, w *harness, id int, r rng) {
	var conns []*grpc.ClientConn
	for i := range w.size + spareHosts {
		conn, err := w.connect(nodeHost(i + 1))
		if err != nil {
			w.t.Error(err)
			return
		}
		defer conn.Close()
		conns = append(conns, conn)
	}
	verbs := []string{"epoch", "epoch", "get", "get", "get", "get", "set", "set", "set", "monitor", "monitor", "remove"}
	for ; ctx.Err() == nil; time.Sleep(r.Duration(100 * time.Millisecond)) {
		conn := conns[r.IntN(len(conns))]
		if conn.GetState() != connectivity.Ready {
			conn.Connect()
			conn.ResetConnectBackoff()
			continue
		}
		// The name changes every 5 s, so that calls with an unknown outcome do not accumulate for
		// one master. Each such call adds to the orderings that Porcupine must try.
		c := call{
			verbs[r.IntN(len(verbs))], fmt.Sprint("h", int(time.Since(h.began)/(5*time.Second))),
			1000 + h.values.Add(1),
		}
		if c.verb == "epoch" {
			c.name = "m"
		}
		o := porcupine.Operation{ClientId: id, Input: c, Call: int64(time.Since(h.began))}
		a, err := sendCall(ctx, conn, c)
		o.Return = int64(time.Since(h.began))
		switch reason := apierror.ReasonOf(err); {
		case err == nil, reason == sentinelv1.ErrorReason_ERROR_REASON_MASTER_NOT_FOUND,
			reason == sentinelv1.ErrorReason_ERROR_REASON_DUPLICATE_MASTER:
		case c.verb == "get" || c.verb == "epoch" || slices.Contains(noChangeReasons, reason):
			continue
		default:
			a, o.Return = answer{unknown: true}, math.MaxInt64
		}
		o.Output = a
		h.mu.Lock()
		h.all = append(h.all, o)
		h.mu.Unlock()
	}
}

// noChangeReasons lists the errors that guarantee that nothing was changed. Such calls are omitted
// from the history, so a change that was made anyway shows up as a violation.
var noChangeReasons = []sentinelv1.ErrorReason{
	sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER, sentinelv1.ErrorReason_ERROR_REASON_LOADING,
	sentinelv1.ErrorReason_ERROR_REASON_TIMEOUT,
	sentinelv1.ErrorReason_ERROR_REASON_CONFLICT, sentinelv1.ErrorReason_ERROR_REASON_REVISION_MISMATCH,
}

func sendCall(ctx context.Context, conn *grpc.ClientConn, c call) (answer, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	admin, options := sentinelv1.NewAdminServiceClient(conn), &sentinelv1.MasterOptions{FailoverTimeoutMs: &c.value}
	switch c.verb {
	case "monitor":
		options.Quorum = new(int32(2))
		r, err := admin.MonitorMaster(ctx, &sentinelv1.MonitorMasterRequest{
			Name: c.name, Address: &sentinelv1.Address{Host: "10.8.0." + c.name[1:], Port: 6379}, Options: options,
			PausedReason: "no Redis is there", Force: true,
		})
		return answer{changed: r.GetChanged()}, err
	case "set":
		r, err := admin.UpdateMaster(ctx, &sentinelv1.UpdateMasterRequest{Name: c.name, Options: options})
		return answer{changed: r.GetChanged()}, err
	case "remove":
		r, err := admin.RemoveMaster(ctx, &sentinelv1.RemoveMasterRequest{Name: c.name})
		return answer{changed: r.GetChanged()}, err
	}
	r, err := sentinelv1.NewSentinelServiceClient(conn).GetMaster(ctx, &sentinelv1.GetMasterRequest{Name: c.name})
	if c.verb == "epoch" {
		return answer{value: int64(r.GetMaster().GetEpoch())}, err
	}
	return answer{value: r.GetMaster().GetOptions().GetFailoverTimeoutMs()}, err
}

const notLinearizable = "not linearizable"

// check verifies with Porcupine that the history is linearizable, and adds its statistics to sum.
func (h *history) check(t *testing.T, brief bool, sum *stats) {
	t.Helper()
	changes, unknown := 0, 0
	for _, o := range h.all {
		switch a := o.Output.(answer); {
		case a.unknown:
			unknown++
		case a.changed:
			changes++
		}
	}
	if changes < 10 {
		t.Errorf("%d changes were acknowledged; want many", changes)
	}
	linearizable := true
	for _, part := range model.Partition(limitSearch(h.all)) {
		if result := porcupine.CheckOperationsTimeout(model, part, checkTimeout); result != porcupine.Ok {
			linearizable = false
			t.Errorf("got %v; want a linearizable history", result)
			for i := 0; i < len(part) && !brief; i++ {
				t.Logf("%v to %v: %+v: %+v", time.Duration(part[i].Call), time.Duration(part[i].Return), part[i].Input,
					part[i].Output)
			}
		}
	}
	sum.mu.Lock()
	defer sum.mu.Unlock()
	sum.operations += len(h.all)
	sum.changed += changes
	sum.unknown += unknown
	sum.events += h.events
	if !linearizable {
		count(&sum.broken, notLinearizable, 1)
	}
}

// watches holds one event watch per node. Each watch starts at its node and reconnects to other
// nodes automatically.
type watches struct {
	w    *harness
	stop func()
	mu   sync.Mutex
	seen [][]*sentinelv1.Event
}

func (w *harness) watchEvents(ctx context.Context) *watches {
	ctx, cancel := context.WithCancel(ctx)
	var each sync.WaitGroup
	s := &watches{w: w, seen: make([][]*sentinelv1.Event, len(w.nodes)), stop: func() { cancel(); each.Wait() }}
	for i := range w.nodes {
		var endpoints []string
		for k := range w.size + spareHosts {
			endpoints = append(endpoints, nodeHost(1+(i+k)%(w.size+spareHosts)))
		}
		c, err := client.Dial(endpoints, w.dialOption())
		if err != nil {
			w.t.Fatal(err)
		}
		each.Go(func() {
			defer c.Close()
			for r, err := range c.WatchEvents(ctx, &sentinelv1.EventCursor{}, "") {
				if ctx.Err() == nil && (err != nil || r.GetCompacted() != nil || r.GetReset_() != nil) {
					w.t.Errorf("watch %d: got %v, %v; want events", i+1, r, err)
				}
				s.mu.Lock()
				s.seen[i] = append(s.seen[i], r.GetBatch().GetEvents()...)
				s.mu.Unlock()
			}
		})
	}
	return s
}

// check compares each watch with the events that the state currently retains, and returns the
// number of comparisons.
func (s *watches) check() int {
	s.w.t.Helper()
	kept := s.w.events(s.w.freshest(), "")
	last := kept[len(kept)-1].Cursor
	s.w.until("every watch has the last event", time.Minute, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return !slices.ContainsFunc(s.seen, func(seen []*sentinelv1.Event) bool {
			return len(seen) == 0 || seen[len(seen)-1].GetCursor().GetIndex() < last.Index
		})
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, seen := range s.seen {
		from := slices.IndexFunc(seen, func(e *sentinelv1.Event) bool {
			return e.GetCursor().GetIndex() == kept[0].Cursor.Index &&
				e.GetCursor().GetOrdinal() == kept[0].Cursor.Ordinal
		})
		if from < 0 || len(seen)-from < len(kept) {
			s.w.t.Fatalf("watch %d is missing events: it has %d; want, from position %d, all %d retained events",
				i+1, len(seen), from, len(kept))
		}
		for k, want := range kept {
			got := seen[from+k]
			if at := got.GetCursor(); !proto.Equal(at,
				&sentinelv1.EventCursor{
					ClusterId: at.GetClusterId(), Index: want.Cursor.Index, Ordinal: want.Cursor.Ordinal,
				}) || got.GetKind() != want.Kind {
				s.w.t.Fatalf("watch %d: got %v; want %+v", i+1, got, want)
			}
		}
	}
	return len(kept) * len(s.seen)
}
