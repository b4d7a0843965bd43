package doctor

import (
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/frozen"
)

func TestFrozenEffectsKeepTheOrder(t *testing.T) {
	var l List
	for _, code := range []string{"node_silent", "lost_writes"} {
		l.Findings = append(l.Findings, Finding{Severity: Problem, Code: code, Effect: Catalogue[code].Effect})
	}
	l.UseFrozenEffects()
	l.PruneAndSort()
	if first, second := l.Findings[0].Effect, l.Findings[1].Effect; first != frozen.EffectLostWrites ||
		second != frozen.EffectNone {
		t.Errorf("got the effects %q and %q; want %q and %q", first, second, frozen.EffectLostWrites, frozen.EffectNone)
	}
}
