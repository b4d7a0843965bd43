// Package message converts the basic values of the replicated state to sentinel.v1 messages.
package message

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/raftsentinel/raftsentinel/failover"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Address converts an address. The zero address becomes nil.
func Address(a raftfsm.Addr) *sentinelv1.Address {
	if a.IsZero() {
		return nil
	}
	return &sentinelv1.Address{Host: a.Host, Port: uint32(a.Port)}
}

// Addr is the inverse of [Address].
func Addr(a *sentinelv1.Address) raftfsm.Addr {
	return raftfsm.Addr{Host: a.GetHost(), Port: uint16(a.GetPort())}
}

// Timestamp converts Unix milliseconds. Zero becomes nil.
func Timestamp(ms int64) *timestamppb.Timestamp {
	if ms == 0 {
		return nil
	}
	return timestamppb.New(time.UnixMilli(ms))
}

// Pause converts a pause, hold, maintenance or node drain. Nil stays nil.
func Pause(p *raftfsm.Pause) *sentinelv1.Pause {
	if p == nil {
		return nil
	}
	return &sentinelv1.Pause{
		Actor: p.Actor, Reason: p.Reason, Since: Timestamp(p.SinceMs), Until: Timestamp(p.UntilMs),
		Zone: p.Zone, RestoreInstance: Address(p.RestoreInstance), RestoreMasterRunId: p.RestoreMasterRunID,
	}
}

// Blockers converts failover blockers or warnings to API messages, each with its code and
// its text.
func Blockers(in []failover.Blocker) []*sentinelv1.Blocker {
	var out []*sentinelv1.Blocker
	for _, b := range in {
		out = append(out, &sentinelv1.Blocker{Code: b.Code, Detail: b.Detail})
	}
	return out
}
