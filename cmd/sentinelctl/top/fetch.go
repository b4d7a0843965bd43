package top

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api/client"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

const (
	// batchDelay is how long updates are collected before a redraw, because thousands may arrive at
	// once.
	batchDelay = 50 * time.Millisecond
	// pollInterval is the minimum pause between two polls. After a slow poll, the pause is
	// [pollBackoffFactor] times its duration, so that a terminal cannot keep a large cluster busy.
	pollInterval      = time.Second
	pollBackoffFactor = 10
	// shownFailovers is how many failovers of a master are shown.
	shownFailovers = 5
	// maxChecksResponse is the maximum size of a CheckFailovers response, in bytes. With 10,000
	// paused masters, the response exceeds gRPC's default of 4 MiB.
	maxChecksResponse = 64 << 20
)

// fetcher fetches the data to display. It receives masters and events from watches, and polls for
// everything else.
type fetcher struct {
	cluster     *client.Client
	timeout     time.Duration
	local       bool
	formatError func(error) string
	send        func(Update)

	mu         sync.Mutex
	pending    Update
	openMaster string
	// updateReady is signaled when an update is waiting to be sent, and pollNow when a poll should
	// start early.
	updateReady, pollNow chan struct{}
}

// signal sends to c without blocking.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// update applies a change to the pending update and schedules its delivery. change runs with a.mu
// held.
func (a *fetcher) update(change func(*Update)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.pending.Masters == nil {
		a.pending.Masters = map[string]*sentinelv1.Master{}
	}
	change(&a.pending)
	signal(a.updateReady)
}

// setOpenMaster sets the master whose details are polled, or none if master is empty. A change
// triggers an early poll.
func (a *fetcher) setOpenMaster(master string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.openMaster != master {
		a.openMaster = master
		signal(a.pollNow)
	}
}

// deliver sends batched updates to the screen until ctx is canceled.
func (a *fetcher) deliver(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-a.updateReady:
		}
		time.Sleep(batchDelay)
		a.mu.Lock()
		n := a.pending
		a.pending = Update{}
		a.mu.Unlock()
		a.send(n)
	}
}

// watchMasters adds each change of a master to the pending update and triggers an early poll. It
// runs until ctx is canceled or the watch fails.
func (a *fetcher) watchMasters(ctx context.Context) error {
	for r, err := range a.cluster.WatchMasters(ctx) {
		if err != nil {
			return err
		}
		switch u := r.GetUpdate().(type) {
		case *sentinelv1.WatchMastersResponse_Master:
			a.update(func(n *Update) { n.Masters[u.Master.GetName()] = u.Master })
		case *sentinelv1.WatchMastersResponse_Removed:
			a.update(func(n *Update) { n.Masters[u.Removed.GetName()] = nil })
		case *sentinelv1.WatchMastersResponse_Reset_:
			a.update(func(n *Update) { n.Reset = true; clear(n.Masters) })
		default:
			continue
		}
		signal(a.pollNow)
	}
	return nil
}

// watchEvents adds the cluster's events to the pending update, starting with the retained past
// events. It runs until ctx is canceled or the watch fails.
func (a *fetcher) watchEvents(ctx context.Context) error {
	for r, err := range a.cluster.WatchEvents(ctx, &sentinelv1.EventCursor{}, "") {
		if err != nil {
			return err
		}
		if events := r.GetBatch().GetEvents(); len(events) > 0 {
			a.update(func(n *Update) { n.Events = append(n.Events, events...) })
		}
	}
	return nil
}

// poll polls the cluster and adds each result to the pending update, until ctx is canceled. It
// always returns nil, because a failed poll is reported in [PollResult.Err].
func (a *fetcher) poll(ctx context.Context) error {
	for ctx.Err() == nil {
		began := time.Now()
		answers := a.pollOnce(ctx)
		if ctx.Err() != nil {
			return nil
		}
		a.update(func(n *Update) { n.Poll = answers })
		took := time.Since(began)
		// Always pause briefly. After that, a change ends the wait early.
		for _, wait := range []struct {
			time  time.Duration
			early chan struct{}
		}{{max(batchDelay, took), nil}, {max(pollInterval, pollBackoffFactor*took), a.pollNow}} {
			select {
			case <-time.After(wait.time):
			case <-wait.early:
			case <-ctx.Done():
				return nil
			}
		}
	}
	return nil
}

// pollOnce fetches the status, the nodes, the failover checks and the details of the open master.
// If one of the first three fails, the result has only Err set.
func (a *fetcher) pollOnce(ctx context.Context) *PollResult {
	how := sentinelv1.Consistency_CONSISTENCY_LINEARIZABLE
	if a.local {
		how = sentinelv1.Consistency_CONSISTENCY_LOCAL
	}
	var out PollResult
	conn := a.cluster.Hedged()
	members, admin := sentinelv1.NewClusterServiceClient(conn), sentinelv1.NewAdminServiceClient(conn)
	err := a.call(ctx, &how, func(ctx context.Context) (err error) {
		out.Status, err = sentinelv1.StatusWithAllProblems(ctx, members, &sentinelv1.GetStatusRequest{Consistency: how})
		return err
	})
	if cause := sentinelv1.PendingRepair(out.Status); cause != "" {
		return &PollResult{Err: cause}
	}
	if err == nil && out.Status.GetLocal() {
		how = sentinelv1.Consistency_CONSISTENCY_LOCAL // No leader is available.
	}
	if err == nil {
		err = a.call(ctx, &how, func(ctx context.Context) error {
			r, err := members.ListNodes(ctx, &sentinelv1.ListNodesRequest{Consistency: how})
			out.Nodes = r.GetNodes()
			return err
		})
	}
	if err == nil {
		err = a.call(ctx, &how, func(ctx context.Context) error {
			r, err := admin.CheckFailovers(ctx, &sentinelv1.CheckFailoversRequest{Consistency: how},
				grpc.MaxCallRecvMsgSize(maxChecksResponse))
			out.Checks = r.GetMasters()
			return err
		})
	}
	if err != nil {
		return &PollResult{Err: a.formatError(err)}
	}
	a.mu.Lock()
	looked := a.openMaster
	a.mu.Unlock()
	if looked != "" {
		out.Detail = a.fetchDetail(ctx, how, looked)
	}
	return &out
}

// fetchDetail fetches the data for the page of one master. It stops at the first error, which it
// reports in [Detail.Err].
func (a *fetcher) fetchDetail(ctx context.Context, how sentinelv1.Consistency, name string) *Detail {
	d := &Detail{Name: name}
	admin := sentinelv1.NewAdminServiceClient(a.cluster.Hedged())
	err := a.call(ctx, &how, func(ctx context.Context) error {
		r, err := sentinelv1.NewSentinelServiceClient(a.cluster.Hedged()).GetMaster(ctx,
			&sentinelv1.GetMasterRequest{Name: name, Consistency: how})
		d.Master = r.GetMaster()
		return err
	})
	if err == nil {
		err = a.call(ctx, &how, func(ctx context.Context) (err error) {
			d.Explain, err = admin.ExplainMaster(ctx, &sentinelv1.ExplainMasterRequest{Name: name, Consistency: how})
			return err
		})
	}
	if err == nil {
		err = a.call(ctx, &how, func(ctx context.Context) error {
			r, err := admin.ListFailovers(ctx,
				&sentinelv1.ListFailoversRequest{Name: name, Consistency: how, PageSize: shownFailovers})
			d.Failovers = r.GetFailovers()
			return err
		})
	}
	if err != nil {
		d.Err = a.formatError(err)
	}
	return d
}

// call runs one request. If the request times out or fails as unavailable, and *how is not local
// yet, call changes *how to local consistency and retries once. do must therefore read *how on each
// attempt. Each attempt gets two fifths of a.timeout.
func (a *fetcher) call(ctx context.Context, how *sentinelv1.Consistency, do func(context.Context) error) error {
	once := func() error {
		ctx, cancel := context.WithTimeout(ctx, a.timeout*2/5)
		defer cancel()
		return do(ctx)
	}
	err := once()
	code := status.Code(err)
	if *how == sentinelv1.Consistency_CONSISTENCY_LOCAL || code != codes.Unavailable && code != codes.DeadlineExceeded {
		return err
	}
	*how = sentinelv1.Consistency_CONSISTENCY_LOCAL
	return once()
}
