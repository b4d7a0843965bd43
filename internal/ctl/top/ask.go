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
	// gather is how long changes are gathered before they are shown: thousands may come at once.
	gather = 50 * time.Millisecond
	// askAgain is the pause between two rounds of questions; where a round takes long, the pause is restFactor times as long, so
	// that nobody's terminal keeps a large cluster busy.
	askAgain   = 500 * time.Millisecond
	restFactor = 10
	// lastFailovers is how many failovers of a master are shown.
	lastFailovers = 5
	// maxChecks bounds, in bytes, what stands in the way of failovers: with 10,000 paused masters that is more than the 4 MiB that gRPC takes.
	maxChecks = 64 << 20
)

// asker learns what is shown: masters and events by watches, which tell of changes at once; the rest by questions, again and again.
type asker struct {
	cluster *client.Client
	timeout time.Duration
	local   bool
	words   func(error) string
	send    func(News)

	mu     sync.Mutex
	news   News
	looked string
	// due and ask hold a token while news wait to be sent, and while a round of questions should begin at once.
	due, ask chan struct{}
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// add changes what is sent next.
func (a *asker) add(change func(*News)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.news.Masters == nil {
		a.news.Masters = map[string]*sentinelv1.Master{}
	}
	change(&a.news)
	signal(a.due)
}

// look says which master is looked at; empty for none.
func (a *asker) look(master string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.looked != master {
		a.looked = master
		signal(a.ask)
	}
}

// deliver sends the news until ctx ends.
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

// question asks until ctx ends.
func (a *asker) question(ctx context.Context) error {
	for ctx.Err() == nil {
		began := time.Now()
		answers := a.round(ctx)
		if ctx.Err() != nil {
			return nil
		}
		a.add(func(n *News) { n.Answers = answers })
		took := time.Since(began)
		// What changes is asked about at once, and yet not without a pause.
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

// round asks everything once.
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
		how = sentinelv1.Consistency_CONSISTENCY_LOCAL // no leader answers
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
			if status.Code(err) == codes.Unimplemented { // an older version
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

// call makes one call. Where no leader answers, the node's own copy is asked for, from then on.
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
