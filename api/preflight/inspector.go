package preflight

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Inspector visits an instance with the user, password, renamed commands and TLS of the options, and with no other
// password. An error means that it could not be reached or understood.
type Inspector interface {
	Inspect(ctx context.Context, a raftfsm.Addr, o raftfsm.Options) (Inspection, error)

	// Hear listens to what Sentinels say of themselves on the instance, until it has heard so many or the context ends. They
	// speak every two seconds.
	Hear(ctx context.Context, a raftfsm.Addr, o raftfsm.Options, many int) []ActiveSentinel
}

// Inspection is what one visit to an instance showed.
type Inspection struct {
	// Info is nil where the instance rejected us.
	Info *detector.Info
	// AuthRejected is its error reply to our password, or to the lack of one; empty where it accepted us.
	AuthRejected string
	// Handshake says why TLS fails, where that is why it rejects us. AuthRejected is set then, too.
	Handshake string
	// Sentinel: it answers as a Sentinel, which holds no data.
	Sentinel bool
	// Sentinels are the Redis Sentinels that watch it at this moment, one for each connection; SentinelsUnknown says why that is not
	// known.
	Sentinels        []ActiveSentinel
	SentinelsUnknown string
	// Lacks are the commands that a failover needs and that it does not know under the names that it was asked with;
	// LacksUnknown says why that is not known.
	Lacks        []string
	LacksUnknown string
	// Refusals are of what the options that it was asked with need, beyond a failover.
	Refusals []MissingPermission
}

// MissingPermission says that an instance does not let an option do what it is for.
type MissingPermission struct {
	// Option is its name, Right what the user lacks, as an access list has it, and Text the instance's words.
	Option, Right, Text string
}

// ActiveSentinel is a Redis Sentinel that watches an instance, as its connections or its own messages show it. Empty fields are not known.
type ActiveSentinel struct {
	// Host is the address that it connects from, or that it announces.
	Host string
	// Port is where it serves; 0 where only its connections show it.
	Port uint16
	// ID is its id, or the beginning of it.
	ID string
	// Master is its name for the master, as it has published it.
	Master string
}

// maxParallelInspections bounds how many instances are visited at a time.
const maxParallelInspections = 16

type inspectResult struct {
	inspection Inspection
	err        error
}

// inspectAll inspects instances in parallel, and returns the findings in their order.
func (c *Checker) inspectAll(ctx context.Context, instances []raftfsm.Instance, o raftfsm.Options) []inspectResult {
	found := make([]inspectResult, len(instances))
	var g errgroup.Group
	g.SetLimit(maxParallelInspections)
	for i, in := range instances {
		g.Go(func() error {
			found[i].inspection, found[i].err = c.Inspector.Inspect(ctx, in.Addr, o)
			return nil
		})
	}
	_ = g.Wait() // Errors are reported per instance.
	return found
}

// WithTimeout leaves at least half of the call's time to the change itself.
func WithTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	limit := InspectTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	return context.WithTimeout(ctx, limit)
}
