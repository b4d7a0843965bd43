package doctor

import (
	"time"

	"github.com/raftsentinel/raftsentinel/internal/text"
)

// revertedPromotionWindow is how long a reverted promotion is reported.
const revertedPromotionWindow = 15 * time.Minute

// checkRevertedPromotion reports that the leader has recently undone an operator's REPLICAOF NO ONE.
func checkRevertedPromotion(rep *reporter, w MasterView) {
	p := w.Master.RevertedPromotion
	if p == nil || elapsedSince(p.AtMs, w.Now) > revertedPromotionWindow || p.Instance == w.Master.Address {
		return
	}
	loss := "no writes were dropped"
	if p.DroppedBytes > 0 {
		loss = "the " + text.Bytes(p.DroppedBytes) + " of writes that it had accepted were dropped"
	}
	// The message has the command, because status prints no advice for a warning.
	rep.addForInstance(p.Instance, "promotion_reverted",
		"was promoted with REPLICAOF NO ONE, and the leader reverted that at %s; %s. To move the master, run: %s",
		formatTime(time.UnixMilli(p.AtMs)), loss, rep.expand(p.Instance, switchoverCommand))
}

const switchoverCommand = "sentinelctl switchover --to {instance} {master}"
