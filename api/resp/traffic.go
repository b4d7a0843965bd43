package resp

import (
	"sync"
	"sync/atomic"
	"time"
)

// traffic holds the counters of one connection, or the sums of several.
type traffic struct{ commands, errors, reads, writes, in, out atomic.Int64 }

// add adds the counters of o to t. Each counter is read atomically, but together they are not a
// consistent snapshot.
func (t *traffic) add(o *traffic) {
	t.commands.Add(o.commands.Load())
	t.errors.Add(o.errors.Load())
	t.reads.Add(o.reads.Load())
	t.writes.Add(o.writes.Load())
	t.in.Add(o.in.Load())
	t.out.Add(o.out.Load())
}

// totalTraffic sums the traffic of all open and closed connections. accepted counts all connections
// that were received, including the rejected ones.
func (s *Server) totalTraffic() (t *traffic, accepted, rejected int64) {
	t = new(traffic)
	s.mu.Lock()
	defer s.mu.Unlock()
	t.add(&s.closedTraffic)
	for _, c := range s.conns {
		t.add(&c.traffic)
	}
	return t, s.lastID + s.rejected, s.rejected
}

// rate is traffic per second.
type rate struct{ commands, in, out float64 }

// rateMeter computes the instantaneous rates that INFO reports.
type rateMeter struct {
	mu   sync.Mutex
	at   time.Time
	from [3]int64
	last rate
}

const minRateInterval = time.Second

// measure returns the average rates since the previous measurement, and starts a new interval. If
// the previous measurement was less than minRateInterval ago, it only returns that result again.
func (r *rateMeter) measure(now time.Time, t *traffic) rate {
	r.mu.Lock()
	defer r.mu.Unlock()
	span := now.Sub(r.at).Seconds()
	if span < minRateInterval.Seconds() {
		return r.last
	}
	sums := [3]int64{t.commands.Load(), t.in.Load(), t.out.Load()}
	per := func(i int) float64 { return float64(sums[i]-r.from[i]) / span }
	r.last = rate{per(0), per(1), per(2)}
	r.at, r.from = now, sums
	return r.last
}
