package dashboard

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/internal/options"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

const (
	// maxWatches bounds the open pages: each has its node ask the leader every second.
	maxWatches = 200
	// pollInterval is how often that is shown which no change of the state tells: lag, links, nodes that are not heard. A change has it asked at once,
	// and no sooner than askPause after the last time.
	pollInterval = time.Second
	minPollPause = 100 * time.Millisecond
	// leaderTimeout is how long the leader may take for an answer that this node can give, too.
	leaderTimeout = 1500 * time.Millisecond
	// sendTimeout is how long a browser may take for a message.
	sendTimeout = 10 * time.Second
	// initialBatchSize masters are sent in one message at first.
	initialBatchSize = 500
	// maxMasterFailovers are the last of a master, failoversTold the last of all.
	maxMasterFailovers   = 20
	maxOverviewFailovers = 5
	// maxFindings are the first of all.
	maxFindings = 100
)

// masterRow is a master in the list of all masters.
type masterRow struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	// Status is that of [sentinelv1.MasterStatus], in lower case.
	Status   string `json:"status"`
	Votes    uint32 `json:"votes"`
	Quorum   int32  `json:"quorum"`
	Replicas uint32 `json:"replicas"`
	// Down are the replicas that a node holds down.
	Down  int    `json:"down"`
	Epoch uint64 `json:"epoch"`
	// Paused is by whom, since when and why, Held is why, Moving the address that an open failover promotes; null for none.
	Paused json.RawMessage `json:"paused"`
	Held   *string         `json:"held"`
	Moving *string         `json:"moving"`
}

func rowOf(m *sentinelv1.Master) masterRow {
	r := masterRow{
		Name: m.GetName(), Address: hostPort(m.GetAddress()), Votes: m.GetDownVotes(), Quorum: m.GetOptions().GetQuorum(), Replicas: m.GetReplicaCount(),
		Epoch: m.GetEpoch(), Status: strings.ToLower(strings.TrimPrefix(m.GetStatus().String(), "MASTER_STATUS_")),
	}
	for _, in := range m.GetInstances() {
		if slices.ContainsFunc(in.GetVotes(), (*sentinelv1.Vote).GetCounts) && hostPort(in.GetAddress()) != r.Address {
			r.Down++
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

// pageStream is one open page.
type pageStream struct {
	*Dashboard
	session  session
	request  *http.Request
	master   string        // that is shown with all its instances; "" for none
	revision atomic.Uint64 // up to which the masters were sent
	// These wake who asks for the overview, for the master, and for who would win its failover.
	wakeOverview, wakeDetail, wakeExplain chan struct{}

	mu  sync.Mutex
	out http.ResponseWriter
}

// watch sends server-sent events until the browser leaves or a call is refused. With after and cluster, which the last message had, masters that
// have not changed since are left out. A refusal is an event too: a browser does not tell a page what else a request for events was answered.
func (d *Dashboard) watch(out http.ResponseWriter, r *http.Request) {
	ctx, s := d.callerContext(r)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	w := &pageStream{
		Dashboard: d, session: s, request: r, master: r.FormValue("master"), out: out, wakeOverview: make(chan struct{}, 1), wakeDetail: make(chan struct{}, 1), wakeExplain: make(chan struct{}, 1),
	}
	out.Header().Set("Content-Type", "text/event-stream")
	out.Header().Set("X-Accel-Buffering", "no") // nginx would keep events back
	if r.Method == http.MethodHead {
		return
	}
	_ = http.NewResponseController(out).SetReadDeadline(time.Time{}) // nothing more is read, and the connection has to outlive the bound on a request
	select {
	case d.watchSlots <- struct{}{}:
		defer func() { <-d.watchSlots }()
	default:
		cancel(status.Errorf(codes.ResourceExhausted, "this node has reached its limit of %d open dashboard pages; use the dashboard of another node", maxWatches))
	}
	after, err := strconv.ParseUint(cmp.Or(r.FormValue("after"), "0"), 10, 64)
	if err != nil {
		cancel(status.Errorf(codes.InvalidArgument, "after: %v", err))
	}
	var parts sync.WaitGroup
	part := func(run func() error) {
		if ctx.Err() == nil {
			parts.Go(func() { cancel(run()) }) // the first that ends has all end
		}
	}
	part(func() error {
		return w.streamMasters(ctx, &sentinelv1.WatchMastersRequest{AfterClusterId: r.FormValue("cluster"), AfterRevision: after})
	})
	part(func() error { return w.poll(ctx, "overview", w.wakeOverview, w.overview) })
	if w.master != "" {
		part(func() error { return w.poll(ctx, "master", w.wakeDetail, w.detail) })
		part(func() error { return w.poll(ctx, "explain", w.wakeExplain, w.explain) }) // alone, because it waits for instances that do not answer
	}
	parts.Wait()
	if r.Context().Err() == nil {
		_ = w.send("refused", errorJSON(context.Cause(ctx)))
	}
}

// send writes an event. data has no line break.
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

// streamMasters follows the state.
func (w *pageStream) streamMasters(ctx context.Context, q *sentinelv1.WatchMastersRequest) error {
	stream, err := w.app.WatchMasters(ctx, q)
	if err != nil {
		return err
	}
	message := struct {
		Cluster  string      `json:"cluster"`
		Revision uint64      `json:"revision"`
		Reset    bool        `json:"reset"` // all that was sent before is void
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

// poll sends an event at once, after each change, and every [pollInterval], at the same moments as other pages. It rests as long as the last time took.
func (w *pageStream) poll(ctx context.Context, event string, changed <-chan struct{}, ask func(context.Context) ([]byte, error)) error {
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
		next := time.Now().Truncate(pollInterval).Add(pollInterval)
		for _, wait := range []struct {
			d     time.Duration
			early <-chan struct{}
		}{{max(minPollPause, took), nil}, {time.Until(next), changed}} {
			select {
			case <-time.After(wait.d):
			case <-wait.early:
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
	}
}

// sharedQuery asks, or waits for the answer to another page that asks the same: with 10,000 masters each answer costs the leader tens of milliseconds.
func (w *pageStream) sharedQuery(ctx context.Context, event string, ask func(context.Context) ([]byte, error)) ([]byte, error) {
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

// overview is how the cluster and its nodes are, the last failovers, and what the user may do.
func (w *pageStream) overview(ctx context.Context) ([]byte, error) {
	s, err := sentinelv1.StatusWithAllProblems(ctx, w.cluster, &sentinelv1.GetStatusRequest{})
	if err != nil {
		return nil, err
	}
	nodes, err := leaderOrLocal(ctx, func(ctx context.Context, c sentinelv1.Consistency) (*sentinelv1.ListNodesResponse, error) {
		return w.cluster.ListNodes(ctx, &sentinelv1.ListNodesRequest{Consistency: c})
	})
	if err != nil {
		return nil, err
	}
	last, err := w.admin.ListFailovers(ctx, &sentinelv1.ListFailoversRequest{Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL, PageSize: maxOverviewFailovers})
	if err != nil {
		return nil, err
	}
	for _, f := range last.GetFailovers() {
		f.Votes, f.Candidates, f.Steps = nil, nil, nil // which the master's own page has
	}
	users := w.access.Users()
	login := false
	for _, name := range users.Names() {
		u, _ := users.Get(name)
		login = login || u.On && !u.Open()
	}
	who, err := json.Marshal(map[string]any{"user": w.session.user, "may": w.permittedActions(w.session), "login": login})
	if err != nil {
		return nil, err
	}
	worst, err := json.Marshal(trimFindings(s.GetVerdict(), w.master))
	if err != nil {
		return nil, err
	}
	return fmt.Appendf(nil, `{"who":%s,"status":%s,"worst":%s,"nodes":%s,"failovers":%s}`, who, sentinelv1.JSON(s), worst, sentinelv1.JSON(nodes),
		sentinelv1.JSON(last)), nil
}

// problem is what the list of all masters needs of a finding.
type problem struct {
	Code     string `json:"code"`
	Settling bool   `json:"settling"`
}

// trimFindings leaves a verdict its first findings and those of the master that is shown. It returns the worst problem of every master.
func trimFindings(v *sentinelv1.Verdict, master string) map[string]problem {
	worst := map[string]problem{}
	for name, f := range v.WorstProblems() {
		worst[name] = problem{f.GetCode(), f.GetSettling()}
	}
	var kept []*sentinelv1.Finding
	for i, f := range v.GetFindings() {
		if i < maxFindings || master != "" && f.GetMaster() == master {
			kept = append(kept, f)
		}
	}
	v.Findings = kept
	return worst
}

// detail is one master and its last failovers.
func (w *pageStream) detail(ctx context.Context) ([]byte, error) {
	m, err := w.app.GetMaster(ctx, &sentinelv1.GetMasterRequest{Name: w.master, Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL})
	if err != nil {
		return nil, err
	}
	now := time.Now().UnixMilli() // for the ages in it
	f, err := w.admin.ListFailovers(ctx, &sentinelv1.ListFailoversRequest{
		Name: w.master, Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL, PageSize: maxMasterFailovers,
	})
	if err != nil {
		return nil, err
	}
	words, err := json.Marshal(options.Shown(m.GetMaster().GetOptions()))
	if err != nil {
		return nil, err
	}
	return fmt.Appendf(nil, `{"now_ms":%d,"master":%s,"options":%s,"failovers":%s}`, now, sentinelv1.JSON(m.GetMaster()), words, sentinelv1.JSON(f)), nil
}

// explain is who would win a failover of the master, and why each other would not.
func (w *pageStream) explain(ctx context.Context) ([]byte, error) {
	x, err := leaderOrLocal(ctx, func(ctx context.Context, c sentinelv1.Consistency) (*sentinelv1.ExplainMasterResponse, error) {
		return w.admin.ExplainMaster(ctx, &sentinelv1.ExplainMasterRequest{Name: w.master, Consistency: c})
	})
	if err != nil {
		return nil, err
	}
	return sentinelv1.JSON(x), nil
}

// isMissingMaster reports that there is no such master, which the page says and goes on to wait for it.
func isMissingMaster(err error) bool {
	return status.Code(err) == codes.NotFound || status.Code(err) == codes.InvalidArgument
}

// leaderOrLocal asks the leader, and this node where none answers soon.
func leaderOrLocal[A any](ctx context.Context, ask func(context.Context, sentinelv1.Consistency) (A, error)) (A, error) {
	soon, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	answer, err := ask(soon, sentinelv1.Consistency_CONSISTENCY_UNSPECIFIED)
	if code := status.Code(err); code == codes.Unavailable || code == codes.DeadlineExceeded {
		return ask(ctx, sentinelv1.Consistency_CONSISTENCY_LOCAL)
	}
	return answer, err
}
