package raftfsm

import raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"

// RevertedPromotion records that the leader has demoted a replica that had been promoted outside the
// cluster, usually by an operator's REPLICAOF NO ONE.
type RevertedPromotion struct {
	Instance Addr
	// AtMs is the time of the demotion, on the leader's clock.
	AtMs int64
	// DroppedBytes is the size of the writes that the instance accepted as a master.
	DroppedBytes int64
}

func (p *RevertedPromotion) record() *raftlogv1.RevertedPromotionRecord {
	if p == nil {
		return nil
	}
	return &raftlogv1.RevertedPromotionRecord{Instance: p.Instance.Proto(), AtMs: p.AtMs, DroppedBytes: p.DroppedBytes}
}

func revertedPromotionOf(r *raftlogv1.RevertedPromotionRecord) *RevertedPromotion {
	if r == nil {
		return nil
	}
	return &RevertedPromotion{Instance: AddrOf(r.GetInstance()), AtMs: r.GetAtMs(), DroppedBytes: r.GetDroppedBytes()}
}
