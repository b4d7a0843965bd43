package raftfsm

import (
	"cmp"

	"github.com/raftsentinel/raftsentinel/internal/frozen"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// The methods in this file read the typed fields of [typedReasonsLevel], and fall back to the
// frozen sentence for records of earlier levels.

// FoundNoData reports whether the failover selected an empty candidate because no instance was
// known to have data.
func (f *Failover) FoundNoData() bool { return f.NoData || frozen.IsNoDataReason(f.Reason) }

// OriginalReason returns the reason of the first failover in the chain of replacements that ends
// with f.
func (f *Failover) OriginalReason() string {
	return cmp.Or(f.FirstReason, frozen.FirstReason(f.Reason))
}

// HeldForEmptyMaster reports whether the group is held because its master is empty and another
// instance has data.
func (m *Master) HeldForEmptyMaster() bool {
	return m.Hold != nil && (m.Hold.EmptyMaster || frozen.IsEmptyMasterReason(m.Hold.Reason))
}

// ReportsOwnRole reports whether the instance of a role change event now reports the role that it
// has in its group.
func (e Event) ReportsOwnRole() bool {
	if e.ReportedRole != RoleUnknown {
		return e.ReportedRole == e.Role
	}
	return e.Detail == frozen.RoleChange(RoleName(e.Role))
}

// textForLevel returns frozenText below [typedReasonsLevel], and current from that level on. Nodes
// of older releases write the frozen text into the state, and all nodes must write the same text.
func (d *draft) textForLevel(frozenText, current string) string {
	if d.s.level < typedReasonsLevel {
		return frozenText
	}
	return current
}

// KeptFiles lists the files with the lost writes of a failover.
type KeptFiles struct {
	Paths []string
	// DatabaseUnknown is set if the database of the first writes is unknown.
	DatabaseUnknown bool
}

// Proto returns k as the log stores it, or nil if there are no files.
func (k KeptFiles) Proto() *raftlogv1.KeptFiles {
	if len(k.Paths) == 0 {
		return nil
	}
	return &raftlogv1.KeptFiles{Paths: k.Paths, DatabaseUnknown: k.DatabaseUnknown}
}

func keptFilesOf(k *raftlogv1.KeptFiles) KeptFiles {
	return KeptFiles{Paths: mapSlice(k.GetPaths(), truncateText), DatabaseUnknown: k.GetDatabaseUnknown()}
}
