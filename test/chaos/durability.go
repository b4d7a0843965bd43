package main

import (
	"fmt"
	"io"
	"slices"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// durability counts a group's acknowledged writes and the values that its readers received.
type durability struct{ writes, reads lossCount }

// lossCount counts values and their losses. A loss is counted either as lost or as excused.
type lossCount struct{ total, lost, excused int }

// add counts the values that one step has verified, and those of them that were lost.
func (c *lossCount) add(verified, lost []write, excused bool) {
	for _, w := range verified {
		if w.found == 0 {
			c.total++
		}
	}
	if excused {
		c.excused += len(lost)
	} else {
		c.lost += len(lost)
	}
}

// judgeDurability returns a violation for each kind of loss in a synchronous group. The losses are
// excused only if the fault was outside the promise and the cluster has also reported that.
func judgeDurability(lostWrites, lostReads []write, h history, c stepFacts) (excused bool, violations []violation) {
	if !c.synchronous {
		return false, nil
	}
	if c.outsidePromise && h.reportsNoGuarantee() {
		return true, nil
	}
	if len(lostWrites) > 0 {
		violations = append(violations, lossViolation(syncWriteLost, lostWrites, h))
	}
	if len(lostReads) > 0 {
		violations = append(violations, lossViolation(syncReadLost, lostReads, h))
	}
	return false, violations
}

// reportsNoGuarantee reports whether the cluster has stated that acknowledged writes may be lost.
func (h history) reportsNoGuarantee() bool {
	return h.syncSetReset || slices.ContainsFunc(h.failovers, func(f *sentinelv1.Failover) bool {
		return f.GetDurability() == sentinelv1.Durability_DURABILITY_NOT_GUARANTEED
	})
}

// checkSensitivity returns an error unless a run with all faults has shown that it would notice a loss
// in the group: values were read, and an asynchronous group lost both writes and values that were read.
func (g *group) checkSensitivity() error {
	switch d := g.durability; {
	case d.reads.total == 0:
		return fmt.Errorf("the readers of %s received no value", g.Name)
	case !g.guards.synchronous() && (d.writes.lost == 0 || d.reads.lost == 0):
		return fmt.Errorf("the asynchronous group %s lost %d writes and %d values that were read; want some of each",
			g.Name, d.writes.lost, d.reads.lost)
	}
	return nil
}

// writeDurabilityTable writes the losses of each group as a Markdown table.
func writeDurabilityTable(out io.Writer, groups []*group) {
	writeTableHeader(out, "group", "server", "sync-replication", "acknowledged writes", "acknowledged writes lost",
		"values read", "values read and lost", "writes lost when all servers were killed",
		"values read and lost when all servers were killed")
	for _, g := range groups {
		writes, reads := g.durability.writes, g.durability.reads
		writeTableRow(out, g.Name, g.program.version, g.guards.syncMode(), writes.total, writes.lost, reads.total,
			reads.lost, writes.excused, reads.excused)
	}
}
