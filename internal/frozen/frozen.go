// Package frozen contains the sentences that released versions of sentineld and sentinelctl parse
// or compute. Never reword them.
//
// Current code decides by typed fields. It recognises a frozen sentence only in stored state that
// has no such field, and in the refusals of the handshake between nodes.
package frozen

import (
	"fmt"
	"strings"
)

// Sentences in the replicated state. Records from before feature level 12 have no typed fields
// for these facts.
const (
	noData      = "; no member has any data that is known of"
	replaces    = "; replaces epoch "
	emptyMaster = ", which has none"
)

// IsNoDataReason recognises the reason of a failover whose candidate is empty because no instance was
// known to have data, also as part of a [ReplacementReason].
func IsNoDataReason(reason string) bool { return strings.Contains(reason, noData) }

// ReplacementReason is the reason of a failover that replaces the one with the given epoch. first
// is the reason of the first failover in the chain.
func ReplacementReason(first string, epoch uint64, why string) string {
	return fmt.Sprintf("%s%s%d: %s", first, replaces, epoch, why)
}

// FirstReason returns the first argument of [ReplacementReason]. It returns any other reason
// unchanged.
func FirstReason(reason string) string {
	first, _, _ := strings.Cut(reason, replaces)
	return first
}

// IsEmptyMasterReason recognises the reason of a hold that keeps an instance with data from resyncing
// from an empty master.
func IsEmptyMasterReason(reason string) bool { return strings.HasSuffix(reason, emptyMaster) }

// Formats of the texts that raftfsm.Apply writes below feature level 12. All versions must
// compute the same state.
const (
	AwaitCommand   = "%s lacks the writes of the last %v, and is promoted by order alone"
	AwaitDeadline  = "%s lacks the writes of the last %v, and is promoted at %s"
	SecondAddress  = "is another address of an instance of this set"
	GroupFull      = "is not taken in: the set has %d instances, and no replica is down"
	MadeRoom       = "makes room for %s: it has been down longest"
	SharedInstance = "%s is an instance of master %s too, under another address; remove one of the two masters or forget the replica"
	RestoredMidway = "a backup that was taken in its midst was restored"
)

// RoleChange is the detail of a role change event. It is written at every level, because it is also
// Redis Sentinel's payload.
func RoleChange(role string) string { return "new reported role is " + role }

// databaseUnknown begins a clause of a failover's kept_writes.
const databaseUnknown = "the database of the first"

// KeptWrites joins the clauses of a failover's kept_writes. A clause that names a file must end
// with the file's path.
func KeptWrites(clauses []string) string { return strings.Join(clauses, "; ") }

// KeptWritesName reports whether kept_writes names a file with the given base name.
func KeptWritesName(kept, file string) bool { return strings.Contains(kept+";", "/"+file+";") }

// KeptWritesOnNode reports whether kept_writes names the file at path on the node with the given name.
func KeptWritesOnNode(kept, node, path string) bool {
	return strings.Contains(kept+";", ", on "+node+" in "+path+";")
}

// DatabaseUnknown is the clause of kept_writes about the first commands of a file, if their
// database is unknown.
func DatabaseUnknown(commands int64) string {
	return fmt.Sprintf("%s %d commands is unknown", databaseUnknown, commands)
}

// HasDatabaseUnknown reports whether kept_writes contains the clause of [DatabaseUnknown].
func HasDatabaseUnknown(kept string) bool { return strings.Contains(kept, databaseUnknown) }

// NoState is the refusal that a newly admitted node sends to a leader. The leader recognises it and
// does not log it as an error.
const NoState = "this node has no state yet"

// SecretsDiffer begins the refusal that a node sends to a node with another cluster secret. The
// handshake preserves only the text of a refusal.
const SecretsDiffer = "the cluster secrets differ"
