package pod

import (
	"context"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/discard"
	"github.com/raftsentinel/raftsentinel/internal/ctl/exit"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// checkDiscardable returns a failed check if the pod at addr is still loading, or if the data from its volume must
// be kept from a resync. The leader cannot quarantine a pod that it does not know, and has no record of its
// position. So the probe compares the pod with the master as it is now.
func (h *Hooks) checkDiscardable(ctx context.Context, addr string, own *detector.Info, at *sentinelv1.Address) error {
	if own.Loading {
		return exit.Checkf("%s is loading its data", addr)
	}
	if !own.HasData() {
		return nil
	}
	master, err := h.readMaster(ctx, at)
	if err != nil {
		return fmt.Errorf("cannot compare the data of %s with the master %s: %w", addr, client.HostPort(at), err)
	}
	e := discard.Evidence{Data: own.Dataset(), Position: discard.Unknown, Baseline: master.Dataset().Baseline()}
	if discard.Decide(e) != discard.None {
		return nil
	}
	return exit.Checkf("%s has %s, and the master %s has %s. The cluster does not know this pod, so it is not "+
		"resynced automatically. To discard its data, delete its volume, or run REPLICAOF %s %d on it",
		addr, describeData(own), client.HostPort(at), describeData(master), at.GetHost(), at.GetPort())
}

func (h *Hooks) readMaster(ctx context.Context, at *sentinelv1.Address) (*detector.Info, error) {
	c, err := h.dialPod(client.HostPort(at), at.GetHost())
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }()
	return readInfo(ctx, c)
}

func readInfo(ctx context.Context, c *redis.Client) (*detector.Info, error) {
	reply, err := c.Info(ctx).Result()
	if err != nil {
		return nil, err
	}
	return detector.ParseInfo([]byte(reply))
}

func describeData(i *detector.Info) string {
	if i.Libraries > 0 {
		return fmt.Sprintf("%s (%d KiB; function libraries: %d)", text.Count(i.Keys, "key"), i.Size>>10, i.Libraries)
	}
	return fmt.Sprintf("%s (%d KiB)", text.Count(i.Keys, "key"), i.Size>>10)
}
