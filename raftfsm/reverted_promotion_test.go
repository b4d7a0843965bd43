package raftfsm_test

import (
	"testing"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestRevertedPromotionIsRecorded(t *testing.T) {
	l := groupAtLevel(t, raftfsm.Level)
	l.ok(l.correct("m", 2, raftfsm.CorrectionDemoted))
	if p := l.master("m").RevertedPromotion; p != nil {
		t.Fatalf("an ordinary demotion is recorded as %+v", p)
	}
	c := l.correct("m", 2, raftfsm.CorrectionDemoted)
	c.GetCorrect().RevertedBytes = new(int64(54))
	l.ok(c)
	if p := l.master("m").RevertedPromotion; p == nil || p.Instance.Port != 2 || p.DroppedBytes != 54 {
		t.Errorf("got %+v, want the instance with port 2 and 54 bytes", p)
	}
}
