package procedure

import (
	"context"
	"maps"
	"slices"

	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// maxDrainWaits is how many periods of ReplyWait a handover waits for a proxy that is draining.
	// The proxy gives up after about that time.
	maxDrainWaits = 5
	// maxListedClients is the number of clients up to which a handover looks for unsent replies.
	// Listing that many lengthens the write pause by about a millisecond.
	maxListedClients = 500
)

// awaitProxies gives the proxies of a master in synchronous mode time to release the replies that
// they hold, because a write pause would block their barriers. A proxy closes its barrier connection
// when it is done. The handover is safe whether or not they finish.
func (h *handover) awaitProxies(ctx context.Context) {
	if h.m.Sync == nil {
		return
	}
	ctx, cancel := h.clock.WithTimeout(ctx, maxDrainWaits*h.limits.ReplyWait+h.limits.MasterExchange)
	defer cancel()
	var left map[int64]string
	var err error
	for range maxDrainWaits {
		left, err = h.awaitBarriersGone(ctx, h.old, h.limits.ReplyWait, func(string) bool { return true })
		if err != nil || len(left) == 0 || !h.isPlanned() || !h.isProxyDraining(ctx) {
			break
		}
	}
	if err != nil || len(left) > 0 {
		h.log.Warn("some proxies may not have released their replies before the handover", "master", h.m.Name,
			"clients", slices.Sorted(maps.Values(left)), "error", err)
	}
}

// isPlanned reports whether the handover may wait for slow clients. An automatic failover may not,
// because other clients are already without a master.
func (h *handover) isPlanned() bool { return h.f.Kind == raftfsm.KindPlanned }

// isProxyDraining reports whether a proxy shows that it is still forwarding replies. A frozen proxy
// does not, because it never opens the connection for a drain.
func (h *handover) isProxyDraining(ctx context.Context) bool {
	inspectors, _ := h.old.ControlClients(ctx, redisconn.InspectorPrefix)
	return len(inspectors) > 0
}

// awaitReplies gives the old master time to send the rest of its replies to the clients in receiving,
// because it discards them when it steps down. A reply to a pop is the only copy of a job. The
// handover is safe whether or not the clients get their replies.
func (h *handover) awaitReplies(ctx context.Context, receiving []int64) {
	for until := h.clock.Now().Add(h.limits.ReplyWait); len(receiving) > 0; h.clock.Sleep(catchUpPollInterval) {
		within, cancel := h.clock.WithTimeout(ctx, h.limits.MasterExchange)
		still, err := h.old.Receiving(within)
		cancel()
		receiving = slices.DeleteFunc(receiving, func(id int64) bool { return !slices.Contains(still, id) })
		if err != nil || len(receiving) == 0 {
			return
		}
		if !h.clock.Now().Before(until) {
			h.log.Warn("some clients read too slowly to get their last replies before the handover",
				"master", h.m.Name, "clients", len(receiving))
			return
		}
	}
}
