package access

import (
	"log/slog"
	"math"
	"sync/atomic"
	"time"
)

// logInterval is the minimum time between two log messages about rejected connections.
const logInterval = time.Minute

// Limiter limits the number of client connections of one port. The caller counts the connections. A
// nil value means no limit, but does not support Port and Refused.
type Limiter struct {
	port     string
	limit    func() int
	spare    int
	log      *slog.Logger
	refused  atomic.Int64
	loggedAt atomic.Int64 // loggedAt is when a rejection was last logged, in Unix milliseconds.
}

// NewLimiter returns a connection limiter for a port. limit returns the current limit, which may
// change over time. Up to spare connections over the limit may stay open briefly, so that they can
// be sent an error. Any others are closed without a response.
func NewLimiter(port string, limit func() int, spare int, log *slog.Logger) *Limiter {
	return &Limiter{port: port, limit: limit, spare: spare, log: log}
}

// Port returns the name of the port.
func (p *Limiter) Port() string { return p.port }

// Limit returns the current connection limit, or math.MaxInt32 if p is nil.
func (p *Limiter) Limit() int {
	if p == nil {
		return math.MaxInt32
	}
	return p.limit()
}

// Spare returns how many connections over the limit may stay open briefly, or math.MaxInt32 if p is
// nil.
func (p *Limiter) Spare() int {
	if p == nil {
		return math.MaxInt32
	}
	return p.spare
}

// Refused returns the number of connections that were rejected since the node started.
func (p *Limiter) Refused() int64 { return p.refused.Load() }

// ShouldReject reports whether the port must reject a new connection, given the number of open
// connections. It counts each rejection, and logs rejections at most once a minute.
func (p *Limiter) ShouldReject(open int) bool {
	limit := p.Limit()
	if open < limit {
		return false
	}
	n, now := p.refused.Add(1), time.Now().UnixMilli()
	if last := p.loggedAt.Load(); now-last >= logInterval.Milliseconds() && p.loggedAt.CompareAndSwap(last, now) {
		p.log.Warn(
			"rejecting connections because the port has reached its connection limit; the limit depends on LimitNOFILE",
			"port", p.port, "connections", open, "limit", limit, "refused", n,
		)
	}
	return true
}
