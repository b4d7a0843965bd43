package drain

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/api/hostmatch"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/operation"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/poll"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/rollplan"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// hostDrainPrefix begins the operation ID of each switchover of "host drain". The failover history is the only record
// of where a master was before the drain.
const hostDrainPrefix = "drain-"

// NewHostRequestID returns the request ID for a host drain that [Return] can undo.
func NewHostRequestID() string { return hostDrainPrefix + operation.NewID() }

// Return switches back the masters that a drain has moved off the host, and that have not moved since. It waits up
// to limit for each instance to catch up. A failure does not keep the other masters from returning.
func Return(ctx context.Context, t *operation.Tracker, host hostmatch.Host, limit time.Duration) error {
	all, err := t.Session.Reader().Masters(ctx)
	if err != nil {
		return err
	}
	var failed []error
	for _, m := range all.GetMasters() {
		if !slices.ContainsFunc(m.GetInstances(), func(in *sentinelv1.Instance) bool { return isReplicaOn(host, in) }) {
			continue
		}
		if err := returnMaster(ctx, t, host, m, limit); ctx.Err() != nil {
			return ctx.Err()
		} else if err != nil {
			failed = append(failed, exit.With(exit.Code(err, true, false),
				fmt.Errorf("master %s was not switched back: %s", m.GetName(), t.Console.Describe(err))))
		}
	}
	return errors.Join(failed...)
}

func isReplicaOn(host hostmatch.Host, in *sentinelv1.Instance) bool {
	return in.GetRole() != sentinelv1.Role_ROLE_MASTER && host.Has(in.GetAddress().GetHost(), rollplan.Host(in))
}

// returnMaster switches m back if its latest switchover was a drain of the host.
func returnMaster(
	ctx context.Context, t *operation.Tracker, host hostmatch.Host, m *sentinelv1.Master, limit time.Duration,
) error {
	name := m.GetName()
	history, err := t.Session.Reader().Failovers(ctx, &sentinelv1.ListFailoversRequest{Name: name}, 0)
	if err != nil {
		return err
	}
	drained := latestDrainOf(host, m, history.GetFailovers())
	if drained == nil {
		return nil
	}
	to := client.HostPort(drained.GetFrom())
	if reasonToStay(m, drained) == "" {
		t.Console.Progressf("switching %s back to %s when that instance is in sync", name, to)
		if m, err = awaitReturnable(ctx, t, drained, limit); err != nil {
			return err
		}
	}
	if reason := reasonToStay(m, drained); reason != "" {
		t.Console.Noticef("master %s stays at %s, because %s", name, client.HostPort(m.GetAddress()), reason)
		return nil
	}
	if err := rollplan.CheckVersions(m, to, nil); err != nil {
		return exit.With(exit.Refused, err)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	f, err := t.Reverse(ctx, drained, "undrain-"+operation.NewID())
	if f != nil && !f.GetSwitched() {
		// The undrain unit does not retry a refusal. Each attempt would pause the writes again.
		return exit.With(exit.Refused, errors.New(exit.Message(err)))
	}
	if err == nil {
		t.Console.Progressf("%s is the master of %s again", to, name)
	}
	return err
}

// awaitReturnable waits until the instance that was drained is in sync, or the master has a reason to stay. It returns
// the master as last read.
func awaitReturnable(
	ctx context.Context, t *operation.Tracker, drained *sentinelv1.Failover, limit time.Duration,
) (m *sentinelv1.Master, err error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	to := client.HostPort(drained.GetFrom())
	err = poll.Until(ctx, func() (err error) {
		m, err = t.AwaitInSync(ctx, drained.GetMaster(), func(at string) bool { return at == to })
		if m != nil && reasonToStay(m, drained) != "" {
			return nil
		}
		if f := m.GetFailover(); err == nil && f != nil && !f.GetSwitched() {
			return poll.NotYet("another switchover or failover is in progress")
		}
		if unhealthy := rollplan.CheckMaster(m); err == nil && unhealthy != nil {
			return poll.NotYet("%v", unhealthy)
		}
		return err
	})
	if exit.IsTimeout(err) { // No switchover was requested, so the outcome is known.
		err = exit.Checkf("%s is not known to be in sync after %v; run the command again", to, limit)
	}
	return m, err
}

// latestDrainOf returns the switchover in which m last left one of its replicas on the host. It returns nil unless that
// switchover was part of a host drain. history is newest first.
func latestDrainOf(host hostmatch.Host, m *sentinelv1.Master, history []*sentinelv1.Failover) *sentinelv1.Failover {
	for _, f := range history {
		if in := render.InstanceAt(m, f.GetFrom()); !f.GetSwitched() || in == nil || !isReplicaOn(host, in) {
			continue
		}
		if strings.HasPrefix(f.GetOperationId(), hostDrainPrefix) {
			return f
		}
		break
	}
	return nil
}

// reasonToStay returns why m must not return to the instance that it left in the switchover drained, or "".
func reasonToStay(m *sentinelv1.Master, drained *sentinelv1.Failover) string {
	in, at := render.InstanceAt(m, drained.GetFrom()), client.HostPort(drained.GetFrom())
	home := m.GetOptions().GetHomeZone()
	switch {
	case m.GetEpoch() != drained.GetEpoch() || !proto.Equal(m.GetAddress(), drained.GetTo()):
		return "it has moved again since the drain"
	case m.GetPause() != nil:
		return "it is paused"
	case m.GetHold() != nil:
		return "it is held"
	case in == nil:
		return at + " is no longer monitored"
	case in.GetMaintenance() != nil:
		return at + " is still in maintenance mode"
	case in.GetQuarantine() != nil:
		return at + " is quarantined"
	case home != "" && m.GetZone() == home && in.GetZone() != home:
		return at + " is outside its home zone"
	}
	return ""
}
