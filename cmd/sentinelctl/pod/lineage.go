package pod

import "slices"

// lineage has the promotions that any pod has seen, by the replication ID that each began.
type lineage map[string]promotion

func lineageOf(pods []sibling) lineage {
	l := lineage{}
	for _, p := range pods {
		at := p.currentPosition()
		if at == nil {
			continue
		}
		for _, seen := range at.Promotions {
			// A pod that missed a promotion knows only an upper limit for its offset.
			if known, ok := l[seen.ReplID]; !ok || seen.ParentOffset < known.ParentOffset {
				l[seen.ReplID] = seen
			}
		}
	}
	return l
}

// ancestor is a replication history from which some data descends.
type ancestor struct {
	replID string
	// offset is how much of the history the data has, and hasLaterWrites is set if it also has writes of a later history.
	offset         int64
	hasLaterWrites bool
}

// ancestors returns the histories of the data at p, beginning with its own.
func (l lineage) ancestors(p *position) []ancestor {
	all := []ancestor{{replID: p.ReplID, offset: p.Offset}}
	for range len(l) { // Damaged records may form a cycle.
		child := all[len(all)-1]
		start, known := l[child.replID]
		if !known {
			break
		}
		written := child.offset - start.Start
		all = append(all, ancestor{
			replID: start.Parent, offset: start.ParentOffset + min(written, 0),
			hasLaterWrites: child.hasLaterWrites || written > 0,
		})
	}
	return all
}

// relation is how the data at one position compares with that at another.
type relation int

const (
	// unrelated means that the two have no known history in common.
	unrelated relation = iota
	// contained means that the other position has all of its writes.
	contained
	// ahead means that it may have writes that the other position does not have.
	ahead
)

// compare returns the relation of p to other.
func (l lineage) compare(p, other *position) relation {
	for _, own := range l.ancestors(p) {
		for _, theirs := range l.ancestors(other) {
			switch {
			case own.replID != theirs.replID:
			case own.hasLaterWrites || own.offset > theirs.offset:
				return ahead
			default:
				return contained
			}
		}
	}
	return unrelated
}

// hasReplaced reports whether one or more promotions lead from the history of old to that of p.
func (l lineage) hasReplaced(p, old *position) bool {
	return slices.ContainsFunc(l.ancestors(p)[1:], func(a ancestor) bool { return a.replID == old.ReplID })
}

// isNewer reports whether a has replaced b, or else has all of b's writes and more.
func (l lineage) isNewer(a, b *position) bool {
	// A master has all writes of its history, even if a replica recorded its offset later.
	if a.ReplID == b.ReplID && a.isCrashedMaster() != b.isCrashedMaster() {
		return a.isCrashedMaster()
	}
	return l.hasReplaced(a, b) || !l.hasReplaced(b, a) && l.compare(a, b) == ahead && l.compare(b, a) == contained
}
