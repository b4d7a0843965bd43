package access

import (
	"log/slog"
	"math"
	"sync/atomic"
	"time"
)

// logInterval is how often the log says that a port turns connections away.
const logInterval = time.Minute

// Places are the connections of clients that a port may have. Without any it may have as many as come.
type Places struct {
	port     string
	limit    func() int
	spare    int
	log      *slog.Logger
	refused  atomic.Int64
	loggedAt atomic.Int64 // when the log said last that some were turned away, in Unix milliseconds
}

// NewPlaces returns those of a port. most is how many there are at the moment. spare connections beyond may stay for a moment, to be told why they are turned
// away; others are closed without a word.
func NewPlaces(port string, limit func() int, spare int, log *slog.Logger) *Places {
	return &Places{port: port, limit: limit, spare: spare, log: log}
}

// Port is the name of the port.
func (p *Places) Port() string { return p.port }

// Most is how many connections the port may have now.
func (p *Places) Most() int {
	if p == nil {
		return math.MaxInt32
	}
	return p.limit()
}

// Spare is how many connections beyond the bound may stay for a moment.
func (p *Places) Spare() int {
	if p == nil {
		return math.MaxInt32
	}
	return p.spare
}

// Refused counts the connections that were turned away since the start.
func (p *Places) Refused() int64 { return p.refused.Load() }

// Full reports whether a port that has so many connections turns the next one away. It counts those, and logs once a minute that there are any.
func (p *Places) Full(open int) bool {
	limit := p.Most()
	if open < limit {
		return false
	}
	n, now := p.refused.Add(1), time.Now().UnixMilli()
	if last := p.loggedAt.Load(); now-last >= logInterval.Milliseconds() && p.loggedAt.CompareAndSwap(last, now) {
		p.log.Warn("rejecting connections because the port has reached its connection limit; the limit depends on LimitNOFILE", "port", p.port, "connections", open, "limit", limit, "refused", n)
	}
	return true
}
