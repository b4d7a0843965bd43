package executor

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// stalledFleet adds to the time for which the process has been stalled.
type stalledFleet struct {
	Fleet
	extra *atomic.Int64
}

func (f stalledFleet) Stalled() time.Duration {
	return f.Fleet.Stalled() + time.Duration(f.extra.Load())
}

// The connections to the better replica time out twice. It keeps its rank only if the leader was stalled meanwhile.
func TestStallOfTheLeaderDoesNotCountAgainstTheCandidate(t *testing.T) {
	for name, c := range map[string]struct {
		stall time.Duration
		want  raftfsm.Addr
	}{"stalled leader": {detector.ExchangeTimeout, addr(2)}, "slow candidate": {0, addr(3)}} {
		t.Run(name, func(t *testing.T) {
			play(t, func(t *testing.T, w *harness) {
				var stalled, timeouts atomic.Int64
				w.configure = func(_ *leadership, o *Options) { o.Fleet = unlentFleet{stalledFleet{o.Fleet, &stalled}} }
				all := w.redis(2)
				all[2].SetLag(500)
				all[0].Write(1000)
				w.onDial(func(ctx context.Context, a raftfsm.Addr) error {
					if a == addr(2) && timeouts.Add(1) <= 2 {
						<-ctx.Done()
						stalled.Add(int64(c.stall))
					}
					return ctx.Err()
				})
				w.newLeadership("a", nil)
				w.pass(6 * time.Second)
				all[0].Crash()
				w.until("the master is replaced", 30*time.Second, func() bool { return w.master().Address != addr(1) })
				if got := w.master().Address; got != c.want {
					t.Errorf("%s was promoted; want %s", got, c.want)
				}
			})
		})
	}
}

// unlentFleet never lends the connection of a probe.
type unlentFleet struct{ Fleet }

func (unlentFleet) Lend(context.Context, raftfsm.Addr) (*redisconn.Conn, func(), error) {
	return nil, nil, context.DeadlineExceeded
}
