package inspect

import (
	"context"
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/failover/executor"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// findTimeout bounds how long the search for a master takes, findHops how many instances it asks.
const (
	findTimeout = 3 * time.Second
	maxFindHops = 4
)

// Find looks for the master of a group of which a configuration file gives an address, and for Sentinels that watch it. Where it is gone, a replica that followed
// it tells that it was the master, and a replica that Sentinels watch that they are to decide.
func (i Inspector) Find(ctx context.Context, m *raftfsm.Master) executor.Found {
	at, seen, missing := Locate(ctx, i, m.Address, m.Options)
	found := executor.Found{Address: at, Missing: missing, Nobody: missing != "" && seen.AuthRejected == "" && !seen.Sentinel}
	if found.Nobody {
		for _, in := range m.Replicas() {
			if len(m.VotesAgainst(in.Addr)) > 0 {
				continue
			}
			visit, cancel := context.WithTimeout(ctx, findTimeout/maxFindHops)
			its, err := i.Inspect(visit, in.Addr, m.Options)
			cancel()
			if err == nil && its.Info != nil && (lineage.Names(m, its.Info) || len(its.Sentinels) > 0) {
				found, at, seen = executor.Found{Address: m.Address}, in.Addr, its
				break
			}
		}
	}
	if found.Missing == "" && len(seen.Sentinels) > 0 {
		found.Pause = api.SentinelsReason(api.Introduce(ctx, i, at, m.Options, seen.Sentinels))
	}
	return found
}

// Locate finds the master that an instance follows, or is itself, and returns what was seen there, or what is waited for.
func Locate(ctx context.Context, i api.Inspector, at raftfsm.Addr, o raftfsm.Options) (_ raftfsm.Addr, seen api.Inspection, waits string) {
	way := at.String() + " " // the instances on the way to the master
	for range maxFindHops {
		visit, cancel := context.WithTimeout(ctx, findTimeout/maxFindHops)
		var err error
		seen, err = i.Inspect(visit, at, o)
		cancel()
		switch {
		case err != nil:
			return at, seen, way + "does not respond: " + err.Error()
		case seen.Handshake != "":
			return at, seen, way + "fails the TLS handshake: " + seen.Handshake
		case seen.AuthRejected != "" && o.AuthPass.IsZero():
			return at, seen, way + "requires a password, but none is configured: " + seen.AuthRejected
		case seen.AuthRejected != "":
			return at, seen, way + "rejects the password: " + seen.AuthRejected
		case seen.Sentinel:
			return at, seen, way + "is a Sentinel, not a Redis server; use the address of the master that it monitors"
		case seen.Info.Role != raftfsm.RoleReplica:
			return at, seen, ""
		}
		next, err := raftfsm.NewAddr(seen.Info.MasterHost, seen.Info.MasterPort)
		if err != nil {
			return at, seen, fmt.Sprintf("%sis a replica of an unknown master: %v", way, err)
		}
		way += fmt.Sprintf("is a replica of %s, which ", next)
		at = next
	}
	return at, seen, way + "was not checked: the replication chain is too long or has no master"
}
