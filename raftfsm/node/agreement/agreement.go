// Package agreement decides, from the digests of the nodes' states at one log index, which nodes
// have the majority's state and which have diverged. It is pure.
package agreement

import (
	"slices"
	"strings"
)

// Digest is one node's description of its state.
type Digest struct {
	// Node is the Raft ID of the node.
	Node  string
	Voter bool
	// Version is the version of the node's program. The same state may have another Sum in another
	// version.
	Version string
	Sum     string
	// Sources lists the nodes from which this node has received a state since it was last verified.
	Sources []string
	// Diverged is set if an earlier comparison has shown that the node has diverged.
	Diverged bool
}

// Verdict is the result of a comparison. It lists Raft IDs in sorted order. A node that cannot be
// compared with a majority is in neither Verified nor Diverged.
type Verdict struct {
	// Verified lists the nodes that have the majority's state.
	Verified []string
	// Diverged lists the nodes that have another state than the majority.
	Diverged []string
	// Disputed lists the nodes with each state, if the states differ and none has a majority.
	Disputed [][]string
}

// HasDifference reports whether the comparison found different states.
func (v Verdict) HasDifference() bool { return len(v.Diverged)+len(v.Disputed) > 0 }

// SameDifference reports whether two comparisons found differences between the same nodes.
func (v Verdict) SameDifference(other Verdict) bool {
	return slices.Equal(v.Diverged, other.Diverged) && slices.EqualFunc(v.Disputed, other.Disputed, slices.Equal)
}

// Judge compares the digests of the nodes that responded. voters is the number of all voters,
// including those without a digest.
func Judge(digests []Digest, voters int) Verdict {
	digests = slices.SortedFunc(
		slices.Values(digests),
		func(a, b Digest) int { return strings.Compare(a.Node, b.Node) },
	)
	var disputed [][]string
	for _, sameVersion := range groupBy(digests, func(d Digest) string { return d.Version }) {
		// A node that is known to have diverged neither starts a dispute nor decides one. If the other
		// nodes agree, it counts again, so that it can be verified while another node is down.
		counted := sameVersion
		trusted := groupBy(slices.DeleteFunc(slices.Clone(sameVersion), hasDiverged), sumOf)
		if len(trusted) > 1 {
			counted = slices.Concat(trusted...)
		}
		for _, same := range groupBy(counted, sumOf) {
			if isMajority(same, voters) {
				return compareWith(same[0].Sum, sameVersion)
			}
		}
		if len(trusted) > 1 {
			for _, same := range trusted {
				disputed = append(disputed, nodesOf(same))
			}
		}
	}
	return Verdict{Disputed: disputed}
}

// compareWith returns the verdict if the majority's state has the given sum.
func compareWith(sum string, digests []Digest) (v Verdict) {
	for _, d := range digests {
		if d.Sum == sum {
			v.Verified = append(v.Verified, d.Node)
		} else {
			v.Diverged = append(v.Diverged, d.Node)
		}
	}
	return v
}

// isMajority reports whether nodes with the same state prove that this state is correct. That takes
// the independent voices of more than half of the voters. The agreement of all voters suffices too,
// because no voter has another state that could be lost.
func isMajority(same []Digest, voters int) bool {
	voting := slices.DeleteFunc(slices.Clone(same), func(d Digest) bool { return !d.Voter })
	return len(voting) == voters || countVoices(voting) > voters/2
}

// countVoices returns the number of independent copies of a state. Nodes count as one if a state has
// passed from one to another, or from the same source to both.
func countVoices(digests []Digest) int {
	var voices [][]string // Each voice lists its nodes and their sources.
	for _, d := range digests {
		merged := slices.Concat(d.Sources, []string{d.Node})
		voices = slices.DeleteFunc(voices, func(voice []string) bool {
			related := slices.ContainsFunc(voice, func(node string) bool { return slices.Contains(merged, node) })
			if related {
				merged = append(merged, voice...)
			}
			return related
		})
		voices = append(voices, merged)
	}
	return len(voices)
}

// groupBy returns the digests with equal keys in groups, in the order in which the keys first occur.
func groupBy(digests []Digest, key func(Digest) string) (groups [][]Digest) {
	for _, d := range digests {
		i := slices.IndexFunc(groups, func(group []Digest) bool { return key(group[0]) == key(d) })
		if i < 0 {
			i, groups = len(groups), append(groups, nil)
		}
		groups[i] = append(groups[i], d)
	}
	return groups
}

func sumOf(d Digest) string { return d.Sum }

func hasDiverged(d Digest) bool { return d.Diverged }

func nodesOf(digests []Digest) (nodes []string) {
	for _, d := range digests {
		nodes = append(nodes, d.Node)
	}
	return nodes
}
