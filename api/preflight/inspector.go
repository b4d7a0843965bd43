package preflight

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Inspector connects to an instance with the user, password, renamed commands and TLS setting of
// the given options. It never falls back to another password. An error means that the instance was
// unreachable, did not reply within [detector.ExchangeTimeout], or sent an invalid reply.
type Inspector interface {
	Inspect(ctx context.Context, a raftfsm.Addr, o raftfsm.Options) (Inspection, error)

	// ListenForSentinels listens to the hello messages that Redis Sentinels publish on the instance
	// every two seconds. It returns when the number of Sentinels found reaches many, or ctx ends.
	ListenForSentinels(ctx context.Context, a raftfsm.Addr, o raftfsm.Options, many int) []ActiveSentinel
}

// Inspection is the result of inspecting one instance.
type Inspection struct {
	// Info is nil if the instance rejected the connection.
	Info *detector.Info
	// AuthRejected is the instance's error reply to a wrong or missing password. It is empty if
	// authentication succeeded.
	AuthRejected string
	// TLSError is the error of a failed TLS handshake. If it is set, AuthRejected is set too.
	TLSError string
	// IsSentinel is true if the instance is a Sentinel, which stores no data.
	IsSentinel bool
	// Sentinels has one entry for each connection of a Redis Sentinel to the instance. If the
	// connections could not be listed, SentinelsUnknown is the reason.
	Sentinels        []ActiveSentinel
	SentinelsUnknown string
	// MissingCommands lists the commands that a failover needs and that the instance does not know
	// under their configured names. If this could not be checked, CommandsUnknown is the reason.
	MissingCommands []string
	CommandsUnknown string
	// MissingPermissions lists the missing ACL permissions that the options need in addition to
	// those for a failover.
	MissingPermissions []MissingPermission
	// Users are the ACL users. They are nil if they cannot be read, and without the option replicate-users.
	Users redisacl.Users
}

// MissingPermission is an ACL permission that an option needs and that an instance does not grant.
type MissingPermission struct {
	// Option is the name of the option, Permission is the permission in ACL syntax, and Text
	// describes the instance's refusal.
	Option, Permission, Text string
	// Grant is the Redis command that grants the permission. It may be empty.
	Grant string
}

// ActiveSentinel is a Redis Sentinel that monitors an instance, as identified by its connections or
// its hello messages. Empty fields are unknown.
type ActiveSentinel struct {
	// Host is the address that the Sentinel connects from or announces.
	Host string
	// Port is the Sentinel's listening port. It is 0 if only its connections have been seen.
	Port uint16
	// ID is the Sentinel's ID, or a prefix of it.
	ID string
	// Master is the name under which the Sentinel monitors the master.
	Master string
	// MasterAddr is the address that the Sentinel gives to clients.
	MasterAddr raftfsm.Addr
}

// maxParallelInspections limits the number of instances that are inspected concurrently.
const maxParallelInspections = 16

type inspectResult struct {
	inspection Inspection
	err        error
}

// inspectAll inspects instances concurrently, and returns one result per instance in the same
// order.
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

// WithTimeout limits a check to the given time or half of the time until the deadline of ctx,
// whichever is shorter. The rest of the time is left for the change itself.
func WithTimeout(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	return context.WithTimeout(ctx, limit)
}
