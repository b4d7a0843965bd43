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
	// gather is how long updates are collected before a redraw, because thousands may arrive at
	// once.
	gather = 50 * time.Millisecond
	// askAgain is the minimum pause between two polls. After a slow poll, the pause is [restFactor]
	// times its duration, so that a terminal cannot keep a large cluster busy.
	askAgain   = 500 * time.Millisecond
	restFactor = 10
	// lastFailovers is how many failovers of a master are shown.
	lastFailovers = 5
	// maxChecks is the maximum size of a CheckFailovers response, in bytes. With 10,000 paused
	// masters, the response exceeds gRPC's default of 4 MiB.
	maxChecks = 64 << 20
)

// asker fetches the data to display. It receives masters and events from watches, and polls for
// everything else.
type asker struct {
	cluster *client.Client
	timeout time.Duration
	local   bool
	words   func(error) string
	send    func(News)

	mu     sync.Mutex
	news   News
	looked string
	// due is signaled when an update is waiting to be sent, and ask when a poll should start early.
	due, ask chan struct{}
}

// signal sends to c without blocking.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// add applies a change to the pending update and schedules its delivery.
func (a *asker) add(change func(*News)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.news.Masters == nil {
		a.news.Masters = map[string]*sentinelv1.Master{}
	}
	change(&a.news)
	signal(a.due)
}

// look sets the master whose details are polled, or none if master is empty.
func (a *asker) look(master string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.looked != master {
		a.looked = master
		signal(a.ask)
	}
}

// deliver sends batched updates to the screen until ctx is canceled.
func (a *asker) deliver(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-a.due:
		}
		time.Sleep(gather)
		a.mu.Lock()
		n := a.news
		a.news = News{}
		a.mu.Unlock()
		a.send(n)
	}
}

func (a *asker) watchMasters(ctx context.Context) error {
	for r, err := range a.cluster.WatchMasters(ctx) {
		if err != nil {
			return err
		}
		switch u := r.GetUpdate().(type) {
		case *sentinelv1.WatchMastersResponse_Master:
			a.add(func(n *News) { n.Masters[u.Master.GetName()] = u.Master })
		case *sentinelv1.WatchMastersResponse_Removed:
			a.add(func(n *News) { n.Masters[u.Removed.GetName()] = nil })
		case *sentinelv1.WatchMastersResponse_Reset_:
			a.add(func(n *News) { n.Reset = true; clear(n.Masters) })
		default:
			continue
		}
		signal(a.ask)
	}
	return nil
}

func (a *asker) watchEvents(ctx context.Context) error {
	for r, err := range a.cluster.WatchEvents(ctx, &sentinelv1.EventCursor{}, "") {
		if err != nil {
			return err
		}
		if events := r.GetBatch().GetEvents(); len(events) > 0 {
			a.add(func(n *News) { n.Events = append(n.Events, events...) })
		}
	}
	return nil
}

// question polls the cluster until ctx is canceled.
func (a *asker) question(ctx context.Context) error {
	for ctx.Err() == nil {
		began := time.Now()
		answers := a.round(ctx)
		if ctx.Err() != nil {
			return nil
		}
		a.add(func(n *News) { n.Answers = answers })
		took := time.Since(began)
		// Always pause briefly. After that, a change ends the wait early.
		for _, wait := range []struct {
			time  time.Duration
			early chan struct{}
		}{{max(gather, took), nil}, {max(askAgain, restFactor*took), a.ask}} {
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

// round fetches the status, the nodes, the failover checks and the details of the open master.
func (a *asker) round(ctx context.Context) *Answers {
	how := sentinelv1.Consistency_CONSISTENCY_LINEARIZABLE
	if a.local {
		how = sentinelv1.Consistency_CONSISTENCY_LOCAL
	}
	var out Answers
	members, admin := sentinelv1.NewClusterServiceClient(a.cluster), sentinelv1.NewAdminServiceClient(a.cluster)
	err := a.call(ctx, &how, func(ctx context.Context) (err error) {
		out.Status, err = sentinelv1.StatusWithAllProblems(ctx, members, &sentinelv1.GetStatusRequest{Consistency: how})
		return err
	})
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
			r, err := admin.CheckFailovers(ctx, &sentinelv1.CheckFailoversRequest{Consistency: how}, grpc.MaxCallRecvMsgSize(maxChecks))
			out.Checks = r.GetMasters()
			if status.Code(err) == codes.Unimplemented { // The node runs an older version.
				return nil
			}
			return err
		})
	}
	if err != nil {
		return &Answers{Err: a.words(err)}
	}
	a.mu.Lock()
	looked := a.looked
	a.mu.Unlock()
	if looked != "" {
		out.Detail = a.detail(ctx, how, looked)
	}
	return &out
}

// detail fetches the data for the page of one master.
func (a *asker) detail(ctx context.Context, how sentinelv1.Consistency, name string) *Detail {
	d := &Detail{Name: name}
	admin := sentinelv1.NewAdminServiceClient(a.cluster)
	err := a.call(ctx, &how, func(ctx context.Context) error {
		r, err := sentinelv1.NewSentinelServiceClient(a.cluster).GetMaster(ctx, &sentinelv1.GetMasterRequest{Name: name, Consistency: how})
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
			r, err := admin.ListFailovers(ctx, &sentinelv1.ListFailoversRequest{Name: name, Consistency: how, PageSize: lastFailovers})
			d.Failovers = r.GetFailovers()
			return err
		})
	}
	if err != nil {
		d.Err = a.words(err)
	}
	return d
}

// call runs one request. If the leader is unavailable, it changes *how to local consistency and
// retries, so the rest of the poll also reads the node's local state.
func (a *asker) call(ctx context.Context, how *sentinelv1.Consistency, do func(context.Context) error) error {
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
