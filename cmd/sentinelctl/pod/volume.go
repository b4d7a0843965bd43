package pod

import (
	"context"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/discard"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// join adds the pod at self, whose Redis has the client own and the given INFO, to a group that does not know it.
//
// If the data from the pod's volume may be discarded, the pod replicates from the master, and the nodes discover it
// there. Otherwise the pod is added as a replica that is not connected, so that the leader quarantines it. The cluster
// has no record of the pod's position, so its data is compared with the master's as it is now.
func (h *Hooks) join(
	ctx context.Context, m *sentinelv1.Master, self *sentinelv1.Address, own *redis.Client, info *detector.Info,
) error {
	addr, at := client.HostPort(self), m.GetAddress()
	if info.Loading {
		return exit.Checkf("%s is loading its data", addr)
	}
	master := &detector.Info{}
	if info.HasData() {
		if err := h.checkNotAhead(ctx, m, addr); err != nil {
			return err
		}
		var err error
		if master, err = h.readPod(ctx, at); err != nil {
			return fmt.Errorf("cannot compare the data of %s with the master %s: %w", addr, client.HostPort(at), err)
		}
		if master.Loading {
			return exit.Checkf("the master %s is loading its data", client.HostPort(at))
		}
	}
	e := discard.Evidence{Data: info.Dataset(), Position: discard.Unknown, Baseline: master.Dataset().Baseline()}
	if discard.Decide(e) != discard.None {
		if err := own.Do(ctx, "REPLICAOF", at.GetHost(), at.GetPort()).Err(); err != nil {
			return fmt.Errorf("%s: %w", addr, err)
		}
		return nil
	}
	// Until the nodes have promoted the newest volume, they would prefer one with more keys.
	if h.Group.File != "" && master.Role != raftfsm.RoleMaster {
		return exit.Checkf("%s is waiting for the promotion of %s", addr, client.HostPort(at))
	}
	resp, err := h.API.MonitorMaster(ctx, &sentinelv1.MonitorMasterRequest{
		Name: m.GetName(), Address: at, Options: &sentinelv1.MasterOptions{Quorum: m.GetOptions().Quorum},
		Replicas: []*sentinelv1.Address{self}, AddReplicas: true,
	})
	if render.InstanceAt(resp.GetMaster(), self) != nil {
		return nil
	}
	why := "the nodes did not add it to the group"
	if err != nil {
		why = exit.Message(err)
	}
	return exit.Checkf("%s has %s, and the master %s has %s. The pod is not resynced automatically, and cannot be "+
		"quarantined (%s). %s", addr, describeData(info), client.HostPort(at), describeData(master), why, howToDiscard(at))
}

// checkNotAhead fails if the position of the volume shows that the pod at addr has writes that the master never had. That
// happens if a group was installed again without its newest volume. The nodes cannot quarantine such a pod, because they
// would see no difference in the key counts.
func (h *Hooks) checkNotAhead(ctx context.Context, m *sentinelv1.Master, addr string) error {
	own, master, l := h.readPositions(ctx, m)
	if own == nil || !own.Ahead {
		if master.err != nil {
			return fmt.Errorf("cannot compare the data of %s with the master %s: %w",
				addr, client.HostPort(master.addr), master.err)
		}
		if master.position == nil || l.compare(own, master.position) != ahead {
			return nil
		}
		own.Ahead = true
		if err := dataFilesOf(redisConf()).writePosition(own); err != nil {
			return err
		}
	}
	return exit.Checkf("%s may have writes that the master %s never received, according to the replication offset on "+
		"its volume. The pod is not resynced automatically. Copy the data that you need from it. %s",
		addr, client.HostPort(master.addr), howToDiscard(master.addr))
}

// choiceTime is how long the nodes may need to choose the first master of a group.
const choiceTime = 20 * time.Second

// preventPromotionIfReplaced puts a pod into maintenance mode while the nodes choose the first master of m, if a failover
// has replaced the data on its volume. They then quarantine the pod, even if it has the most keys.
func (h *Hooks) preventPromotionIfReplaced(ctx context.Context, m *sentinelv1.Master, pod *sentinelv1.Instance) error {
	p := pod.GetMaintenance()
	if p != nil && (p.GetUntil() == nil || time.Until(p.GetUntil().AsTime()) > choiceTime/2) {
		return nil
	}
	own, master, l := h.readPositions(ctx, m)
	if master.position == nil || master.isMaster() || !l.hasReplaced(master.position, own) {
		return nil
	}
	_, err := h.API.StartMaintenance(ctx, &sentinelv1.StartMaintenanceRequest{
		Instance: pod.GetAddress(), Reason: "its volume is older than the master's",
		DurationMs: choiceTime.Milliseconds(), Force: true,
	})
	return err
}

// readPositions returns the position of this pod, the master of m, and the lineage that the pods know. All results are
// zero if this pod has no position.
func (h *Hooks) readPositions(ctx context.Context, m *sentinelv1.Master) (own *position, master sibling, l lineage) {
	if own = dataFilesOf(redisConf()).readPosition(); own == nil {
		return nil, sibling{}, nil
	}
	addrs := []*sentinelv1.Address{m.GetAddress()}
	for _, in := range m.GetInstances() {
		if !proto.Equal(in.GetAddress(), m.GetAddress()) {
			addrs = append(addrs, in.GetAddress())
		}
	}
	pods := h.readSiblings(ctx, addrs)
	return own, pods[0], lineageOf(append(pods, sibling{position: own}))
}

func howToDiscard(master *sentinelv1.Address) string {
	return fmt.Sprintf("To discard its data, delete its volume, or run REPLICAOF %s %d on it",
		master.GetHost(), master.GetPort())
}

// dialPod returns a client for another pod of the group.
func (h *Hooks) dialPod(at *sentinelv1.Address) (*redis.Client, error) {
	o, err := h.podOptions(client.HostPort(at), at.GetHost())
	if err != nil {
		return nil, err
	}
	return redis.NewClient(o), nil
}

func (h *Hooks) readPod(ctx context.Context, at *sentinelv1.Address) (*detector.Info, error) {
	c, err := h.dialPod(at)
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
