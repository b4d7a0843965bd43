package lineage

import (
	"testing"

	"github.com/raftsentinel/raftsentinel/failover/discard"
)

func TestDecisionTableOfComparisons(t *testing.T) {
	for _, tt := range []struct {
		name      string
		outcome   outcome
		precision precision
		own       ownWrites
		want      discard.Position
	}{
		{"a lagging replica", sameHistory, exact, noWrites, discard.Behind},
		{"a replica that received writes after its last reading", sameHistory, pastLastRead, noWrites, discard.Behind},
		{"a replica after a failover", included, exact, noWrites, discard.Behind},
		{"an old master with unreplicated writes", diverged, exact, noWrites, discard.Ahead},
		{"the same after a restart from its AOF", diverged, lastRead, noWrites, discard.Ahead},
		{"the same if the nodes have restarted too", diverged, recorded, strayWrites, discard.Unknown},
		{"a replica whose resync hides its offset", diverged, uncertain, noWrites, discard.Unknown},
		{"an old master with more keys than at its last reading", included, pastLastRead, noWrites, discard.Unknown},
		{"a replica of an idle master that loaded its AOF", includedByEstimate, exact, noWrites, discard.Unknown},
		{"a manually promoted replica", included, exact, strayWrites, discard.Stray},
		{"a master that restarted empty and was replaced", rejectedByGuard, exact, noWrites, discard.Stray},
		{"a master whose predecessor is the master again", sameHistory, exact, announcedWrites, discard.Ahead},
		{"a master with data of unknown origin", undetermined, exact, announcedWrites, discard.Unknown},
	} {
		if got := decide(tt.outcome, tt.precision, tt.own); got != tt.want {
			t.Errorf("%s: got position %d, want %d", tt.name, got, tt.want)
		}
	}
}
