package dashboard

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api/inventory"
	"github.com/raftsentinel/raftsentinel/config/options"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

const (
	// maxWatches limits the open pages, because each makes its node query the leader every second.
	maxWatches = 200
	// pollInterval is how often a page gets the data that changes without a state change, such as
	// lag, links and unreachable nodes. A state change triggers a poll immediately, but no sooner
	// than minPollPause after the previous one.
	pollInterval = time.Second
	minPollPause = 100 * time.Millisecond
	// After a slow query, the next periodic one waits for pollBackoffFactor times its duration, so that a page cannot
	// keep a large cluster busy. maxPollBackoff is well below the time after which a page reports a lost connection.
	pollBackoffFactor = 10
	maxPollBackoff    = 3 * time.Second
	// leaderTimeout is how long to wait for the leader before falling back to this node's own data.
	leaderTimeout = 1500 * time.Millisecond
	// sendTimeout is how long a browser may take to receive a message.
	sendTimeout = 10 * time.Second
	// initialBatchSize is the number of masters per message until the page is synced.
	initialBatchSize = 500
	// These limit the recent failovers that are shown for one master and in the overview.
	maxMasterFailovers   = 20
	maxOverviewFailovers = 5
	// maxFindings limits the findings in the overview.
	maxFindings = 100
)

// masterRow is one entry in the list of all masters.
type masterRow struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	Zone    string `json:"zone,omitempty"`
	// Status is the name of the [sentinelv1.MasterStatus], in lower case.
	Status   string `json:"status"`
	Votes    uint32 `json:"votes"`
	Quorum   int32  `json:"quorum"`
	Replicas uint32 `json:"replicas"`
	// Down counts the replicas that at least one node has voted down. Maintenance counts those in maintenance mode.
	// They get no votes, so a watch does not show whether they are down.
	Down        int    `json:"down"`
	Maintenance int    `json:"maintenance"`
	Epoch       uint64 `json:"epoch"`
	// Paused describes who paused the master, when and why. Held is the reason for a hold. Moving
	// is the address that a failover in progress promotes. Each is null if it does not apply.
	Paused json.RawMessage `json:"paused"`
	Held   *string         `json:"held"`
	Moving *string         `json:"moving"`
}

// rowOf summarizes a master and its replicas as one row of the dashboard's list of masters.
func rowOf(m *sentinelv1.Master) masterRow {
	r := masterRow{
		Name: m.GetName(), Address: hostPort(m.GetAddress()), Zone: m.GetZone(), Votes: m.GetDownVotes(),
		Quorum: m.GetOptions().GetQuorum(), Replicas: m.GetReplicaCount(),
		Epoch: m.GetEpoch(), Status: strings.ToLower(strings.TrimPrefix(m.GetStatus().String(), "MASTER_STATUS_")),
	}
	for _, in := range m.GetInstances() {
		switch {
		case in.GetRole() != sentinelv1.Role_ROLE_REPLICA:
		case in.GetState() == inventory.StateDown:
			r.Down++
		case in.GetMaintenance() != nil:
			r.Maintenance++
		}
	}
	if m.GetPause() != nil {
		r.Paused = sentinelv1.JSON(m.GetPause())
	}
	if m.GetHold() != nil {
		r.Held = new(m.GetHold().GetReason())
	}
	if f := m.GetFailover(); f != nil {
		r.Moving = new(hostPort(f.GetTo()))
	}
	return r
}

func hostPort(a *sentinelv1.Address) string {
	return net.JoinHostPort(a.GetHost(), strconv.FormatUint(uint64(a.GetPort()), 10))
}

// pageStream is the event stream of one open page.
type pageStream struct {
	*Dashboard
	session  session
	request  *http.Request
	master   string        // The master that is shown in detail, or "".
	revision atomic.Uint64 // The revision up to which masters were sent.
	// These channels wake the goroutines that poll overview, detail and explain.
	wakeOverview, wakeDetail, wakeExplain chan struct{}

	mu  sync.Mutex
	out http.ResponseWriter
}

// watch sends server-sent events until the browser disconnects, the session expires or an API call
// fails. If the request has the after and cluster values of an earlier message, masters that have
// not changed since are omitted. An error is sent as a final "refused" event with status 200,
// because a page cannot read the error response to an event stream request.
func (d *Dashboard) watch(out http.ResponseWriter, r *http.Request) {
	ctx, s := d.callerContext(r)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	w := &pageStream{
		Dashboard: d, session: s, request: r, master: r.FormValue("master"), out: out,
		wakeOverview: make(chan struct{}, 1), wakeDetail: make(chan struct{}, 1), wakeExplain: make(chan struct{}, 1),
	}
	out.Header().Set("Content-Type", "text/event-stream")
	out.Header().Set("X-Accel-Buffering", "no") // Otherwise nginx would buffer the events.
	if r.Method == http.MethodHead {
		return
	}
	// The stream must outlive the server's read timeout, and nothing more is read.
	_ = http.NewResponseController(out).SetReadDeadline(time.Time{})
	select {
	case d.watchSlots <- struct{}{}:
		defer func() { <-d.watchSlots }()
	default:
		cancel(status.Errorf(codes.ResourceExhausted,
			"this node has reached its limit of %d open dashboard pages; use the dashboard of another node",
			maxWatches))
	}
	after, err := strconv.ParseUint(cmp.Or(r.FormValue("after"), "0"), 10, 64)
	if err != nil {
		cancel(status.Errorf(codes.InvalidArgument, "after: %v", err))
	}
	var parts sync.WaitGroup
	part := func(run func() error) {
		if ctx.Err() == nil {
			parts.Go(func() { cancel(run()) }) // The first part that returns stops the others.
		}
	}
	part(func() error {
		return w.streamMasters(ctx,
			&sentinelv1.WatchMastersRequest{AfterClusterId: r.FormValue("cluster"), AfterRevision: after})
	})
	part(func() error { return w.poll(ctx, "overview", w.wakeOverview, w.overview) })
	if w.master != "" {
		part(func() error { return w.poll(ctx, "master", w.wakeDetail, w.detail) })
		// This is a separate part, because it waits for unresponsive instances.
		part(func() error { return w.poll(ctx, "explain", w.wakeExplain, w.explain) })
	}
	if r.FormValue("instances") != "" {
		part(func() error { return w.streamInstances(ctx) })
	}
	parts.Wait()
	if r.Context().Err() == nil {
		_ = w.send("refused", errorJSON(w.withPendingRepair(ctx, context.Cause(ctx))))
	}
}

// withPendingRepair returns err, or an error with the cause if this node is unavailable because it
// is diverged or damaged. ctx may be done.
func (w *pageStream) withPendingRepair(ctx context.Context, err error) error {
	if status.Code(err) != codes.Unavailable {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaderTimeout)
	defer cancel()
	s, _ := w.cluster.GetStatus(ctx,
		&sentinelv1.GetStatusRequest{Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL})
	if cause := sentinelv1.PendingRepair(s); cause != "" {
		return status.Error(codes.Unavailable, cause+". Use the dashboard of another node")
	}
	return err
}

// send writes and flushes one event, and blocks for at most sendTimeout doing so. It is safe for
// concurrent use. data must not contain a line break.
func (w *pageStream) send(event string, data []byte) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	c := http.NewResponseController(w.out)
	_ = c.SetWriteDeadline(time.Now().Add(sendTimeout))
	if _, err := fmt.Fprintf(w.out, "event: %s\ndata: %s\n\n", event, data); err != nil {
		return err
	}
	return c.Flush()
}

// streamMasters forwards a watch of the masters to the page until the watch or a send fails. It
// sends the initial list in batches, and wakes the pollers after each message.
func (w *pageStream) streamMasters(ctx context.Context, q *sentinelv1.WatchMastersRequest) error {
	stream, err := w.app.WatchMasters(ctx, q)
	if err != nil {
		return err
	}
	message := struct {
		Cluster  string      `json:"cluster"`
		Revision uint64      `json:"revision"`
		Reset    bool        `json:"reset"` // The page must discard what it was sent before.
		Synced   bool        `json:"synced"`
		Masters  []masterRow `json:"masters"`
		Removed  []string    `json:"removed"`
	}{Reset: q.GetAfterRevision() == 0}
	for {
		m, err := stream.Recv()
		if err != nil {
			return err
		}
		message.Cluster, message.Revision = m.GetClusterId(), m.GetRevision()
		switch u := m.GetUpdate().(type) {
		case *sentinelv1.WatchMastersResponse_Master:
			message.Masters = append(message.Masters, rowOf(u.Master))
			if !message.Synced && len(message.Masters) < initialBatchSize {
				continue
			}
		case *sentinelv1.WatchMastersResponse_Removed:
			message.Removed = append(message.Removed, u.Removed.GetName())
		case *sentinelv1.WatchMastersResponse_Synced:
			message.Synced = true
		case *sentinelv1.WatchMastersResponse_Reset_:
			message.Reset, message.Synced, message.Masters, message.Removed = true, false, nil, nil
			continue
		default:
			continue
		}
		data, err := json.Marshal(message)
		if err != nil {
			return err
		}
		if err := w.send("masters", data); err != nil {
			return err
		}
		message.Reset, message.Masters, message.Removed = false, message.Masters[:0], nil
		w.revision.Store(message.Revision)
		for _, c := range []chan struct{}{w.wakeOverview, w.wakeDetail, w.wakeExplain} {
			select {
			case c <- struct{}{}:
			default:
			}
		}
	}
}

// poll sends the result of ask as the named event: immediately, after each signal on changed, and
// at each multiple of [pollInterval], so that pages can share queries. After each query, it pauses
// for at least as long as the query took. If the master does not exist, poll sends a "missing"
// event and continues. It returns on any other error, if the session has expired, or if ctx is
// done.
func (w *pageStream) poll(
	ctx context.Context,
	event string,
	changed <-chan struct{},
	ask func(context.Context) ([]byte, error),
) error {
	for {
		if s, _ := w.sessions.lookup(w.request); s != w.session {
			return status.Error(codes.Unauthenticated, "the session has expired")
		}
		began := time.Now()
		data, err := w.sharedQuery(ctx, event, ask)
		if isMissingMaster(err) {
			err = w.send("missing", errorJSON(err))
		} else if err == nil {
			err = w.send(event, data)
		}
		if err != nil {
			return err
		}
		took := time.Since(began)
		next := began.Add(min(pollBackoffFactor*took, maxPollBackoff)).Truncate(pollInterval).Add(pollInterval)
		for _, wait := range []struct {
			until time.Time
			early <-chan struct{}
		}{{time.Now().Add(max(minPollPause, took)), nil}, {next, changed}} {
			select {
			case <-time.After(time.Until(wait.until)):
			case <-wait.early:
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
	}
}

// sharedQuery calls ask, or waits for a running query with the same event, master, credentials and
// revision from another page. With 10,000 masters, each query costs the leader tens of
// milliseconds. Canceling ctx stops the wait, but not the query.
func (w *pageStream) sharedQuery(
	ctx context.Context,
	event string,
	ask func(context.Context) ([]byte, error),
) ([]byte, error) {
	question := fmt.Sprintf("%s\n%s\n%s\n%d", event, w.master, w.session.authorization, w.revision.Load())
	asked := w.sharedQueries.DoChan(question, func() (any, error) { return ask(context.WithoutCancel(ctx)) })
	select {
	case r := <-asked:
		data, _ := r.Val.([]byte)
		return data, r.Err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// overview returns JSON with the status of the cluster and its nodes, the recent failovers, and the
// user's permitted actions.
func (w *pageStream) overview(ctx context.Context) ([]byte, error) {
	s, err := sentinelv1.StatusWithAllProblems(ctx, w.cluster, &sentinelv1.GetStatusRequest{})
	if err != nil {
		return nil, err
	}
	nodes, err := leaderOrLocal(ctx,
		func(ctx context.Context, c sentinelv1.Consistency) (*sentinelv1.ListNodesResponse, error) {
			return w.cluster.ListNodes(ctx, &sentinelv1.ListNodesRequest{Consistency: c})
		})
	if err != nil {
		return nil, err
	}
	last, err := w.admin.ListFailovers(ctx,
		&sentinelv1.ListFailoversRequest{
			Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL, PageSize: maxOverviewFailovers,
		})
	if err != nil {
		return nil, err
	}
	for _, f := range last.GetFailovers() {
		f.Votes, f.Candidates, f.Steps = nil, nil, nil // Only the master's own page shows these.
	}
	users := w.access.Users()
	login := false
	for _, name := range users.Names() {
		u, _ := users.Get(name)
		login = login || u.On && !u.Open()
	}
	who, err := json.Marshal(map[string]any{
		"user": w.session.user, "may": w.permittedActions(w.session), "login": login,
	})
	if err != nil {
		return nil, err
	}
	incidents := incidentsJSON(s.GetVerdict())
	worst, err := json.Marshal(trimFindings(s.GetVerdict(), w.master))
	if err != nil {
		return nil, err
	}
	return fmt.Appendf(nil, `{"who":%s,"status":%s,"incidents":%s,"worst":%s,"nodes":%s,"failovers":%s}`, who,
		sentinelv1.JSON(s), incidents, worst, sentinelv1.JSON(nodes), sentinelv1.JSON(last)), nil
}

// detail returns JSON with the page's master, its options and its recent failovers.
func (w *pageStream) detail(ctx context.Context) ([]byte, error) {
	m, err := w.app.GetMaster(ctx,
		&sentinelv1.GetMasterRequest{Name: w.master, Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL})
	if err != nil {
		return nil, err
	}
	now := time.Now().UnixMilli() // The page computes ages from it.
	f, err := w.admin.ListFailovers(ctx, &sentinelv1.ListFailoversRequest{
		Name: w.master, Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL, PageSize: maxMasterFailovers,
	})
	if err != nil {
		return nil, err
	}
	shownOptions, err := json.Marshal(options.Shown(m.GetMaster().GetOptions()))
	if err != nil {
		return nil, err
	}
	return fmt.Appendf(nil, `{"now_ms":%d,"master":%s,"options":%s,"failovers":%s}`, now,
		sentinelv1.JSON(m.GetMaster()), shownOptions, sentinelv1.JSON(f)), nil
}

// explain returns JSON that reports which replica a failover of the page's master would promote,
// and why the others would not be chosen.
func (w *pageStream) explain(ctx context.Context) ([]byte, error) {
	x, err := leaderOrLocal(ctx,
		func(ctx context.Context, c sentinelv1.Consistency) (*sentinelv1.ExplainMasterResponse, error) {
			return w.admin.ExplainMaster(ctx, &sentinelv1.ExplainMasterRequest{Name: w.master, Consistency: c})
		})
	if err != nil {
		return nil, err
	}
	return sentinelv1.JSON(x), nil
}

// isMissingMaster reports whether err is NotFound or InvalidArgument, which both count as a master
// that does not exist. The page then shows the master as missing, and keeps waiting for it.
func isMissingMaster(err error) bool {
	return status.Code(err) == codes.NotFound || status.Code(err) == codes.InvalidArgument
}

// leaderOrLocal queries the leader, and falls back to this node if no leader responds within
// leaderTimeout.
func leaderOrLocal[A any](
	ctx context.Context,
	ask func(context.Context, sentinelv1.Consistency) (A, error),
) (A, error) {
	soon, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	answer, err := ask(soon, sentinelv1.Consistency_CONSISTENCY_UNSPECIFIED)
	if code := status.Code(err); code == codes.Unavailable || code == codes.DeadlineExceeded {
		return ask(ctx, sentinelv1.Consistency_CONSISTENCY_LOCAL)
	}
	return answer, err
}
