package inspect

import (
	"context"
	"fmt"

	"github.com/raftsentinel/raftsentinel/api/preflight"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/procedure"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// maxFindHops is how many instances [Locate] asks along a replication chain.
const maxFindHops = 4

// Find locates the master of a group whose address comes from a configuration file. If Sentinels
// still monitor the group, the result holds a reason to pause the group.
//
// If no master responds, Find queries the known replicas. It accepts the configured address if a
// replica has replicated from that address, which proves that it was the master's. It also accepts
// the address if Sentinels monitor a replica, and leaves the decision to those Sentinels.
func (i Inspector) Find(ctx context.Context, m *raftfsm.Master) procedure.Found {
	at, seen, missing := Locate(ctx, i, m.Address, m.Options)
	found := procedure.Found{
		Address: at, NotFoundReason: missing, NoMasterResponds: missing != "" && seen.AuthRejected == "" &&
			!seen.IsSentinel,
	}
	if found.NoMasterResponds {
		for _, in := range m.Replicas() {
			if len(m.VotesAgainst(in.Addr)) > 0 {
				continue
			}
			its, err := i.Inspect(ctx, in.Addr, m.Options)
			if err == nil && its.Info != nil && (lineage.WasLinkedToMaster(m, its.Info) || len(its.Sentinels) > 0) {
				found, at, seen = procedure.Found{Address: m.Address}, in.Addr, its
				break
			}
		}
	}
	if found.NotFoundReason == "" && len(seen.Sentinels) > 0 {
		found.PauseReason = preflight.SentinelsPauseReason(preflight.IdentifySentinels(ctx, i, at, m.Options,
			seen.Sentinels))
	}
	return found
}

// Locate follows the replication chain from the instance at a given address to its master, through
// at most maxFindHops instances. It returns the last address that it reached and the last
// inspection. problem is empty if that address is the master's, and otherwise explains why no
// master was found.
func Locate(
	ctx context.Context,
	i preflight.Inspector,
	at raftfsm.Addr,
	o raftfsm.Options,
) (_ raftfsm.Addr, seen preflight.Inspection, problem string) {
	chain := at.String() + " " // chain is the start of the problem text.
	for range maxFindHops {
		var err error
		seen, err = i.Inspect(ctx, at, o)
		switch {
		case err != nil:
			return at, seen, chain + "does not respond: " + err.Error()
		case seen.TLSError != "":
			return at, seen, chain + "fails the TLS handshake: " + seen.TLSError
		case seen.AuthRejected != "" && o.AuthPass.IsZero():
			return at, seen, chain + "requires a password, but none is configured: " + seen.AuthRejected
		case seen.AuthRejected != "":
			return at, seen, chain + "rejects the password: " + seen.AuthRejected
		case seen.IsSentinel:
			return at, seen, chain + "is a Sentinel, not a Redis server; use the address of the master that it monitors"
		case seen.Info.Role != raftfsm.RoleReplica:
			return at, seen, ""
		}
		next, err := seen.Info.MasterAddr()
		if err != nil {
			return at, seen, fmt.Sprintf("%sis a replica of an unknown master: %v", chain, err)
		}
		chain += fmt.Sprintf("is a replica of %s, which ", next)
		at = next
	}
	return at, seen, chain + "was not checked: the replication chain is too long or has no master"
}
