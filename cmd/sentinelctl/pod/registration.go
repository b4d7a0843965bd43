package pod

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	"github.com/raftsentinel/raftsentinel/detector"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// registrationTimeout limits [Hooks.keepRegistered], because the readiness probe must not time out if the nodes are
// down.
const registrationTimeout = 5 * time.Second

// siblingTimeout is how long a registration waits for the roles of the pods.
const siblingTimeout = time.Second

// groupRemoved replaces the cluster ID in the registration file once an operator has removed the group.
const groupRemoved = "removed"

// registrationFile returns the file with the ID of the cluster in which the pod has last seen its group.
func (h *Hooks) registrationFile() string { return filepath.Join(h.Dirs.Run, "registered") }

func (h *Hooks) recordRegistration(clusterID string) error {
	if h.Dirs.Run == "" {
		return nil
	}
	return writeFile(h.registrationFile(), strings.NewReader(clusterID))
}

// tryKeepRegistered only warns if [Hooks.keepRegistered] fails, because no probe may depend on the nodes.
func (h *Hooks) tryKeepRegistered(ctx context.Context, addr string) {
	if h.Group.File == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, registrationTimeout)
	defer cancel()
	if err := h.keepRegistered(ctx, addr); err != nil {
		h.Console.Noticef("warning: could not check that the nodes monitor this group: %s", exit.Message(err))
	}
}

// keepRegistered registers the group of the pod at addr again if the shared nodes have lost their state. They then
// have a new cluster ID. If the group is missing from the same cluster, an operator has removed it, and it stays removed.
func (h *Hooks) keepRegistered(ctx context.Context, addr string) error {
	recorded, err := os.ReadFile(h.registrationFile())
	if err != nil {
		return err
	}
	f, err := h.Group.read()
	if err != nil {
		return err
	}
	clusterID, monitored, err := h.lookUpGroup(ctx, f.Master)
	sameCluster := clusterID == string(recorded)
	switch {
	case err != nil:
		return err
	case sameCluster && monitored, string(recorded) == groupRemoved && !monitored:
		return nil
	case sameCluster:
		return h.recordRegistration(groupRemoved)
	}
	// Another pod may have added the master already, but not the proxy.
	self, err := session.ParseAddress(addr)
	if err != nil {
		return err
	}
	return h.register(ctx, self)
}

// lookUpGroup returns the ID of the cluster, and whether it monitors the named master.
func (h *Hooks) lookUpGroup(ctx context.Context, name string) (clusterID string, monitored bool, err error) {
	const linearizable = sentinelv1.Consistency_CONSISTENCY_LINEARIZABLE
	resp, err := h.API.GetMaster(ctx, &sentinelv1.GetMasterRequest{Name: name, Consistency: linearizable})
	if status.Code(err) != codes.NotFound {
		return resp.GetClusterId(), err == nil, err
	}
	// Another pod may add the master between the two requests, but then the cluster ID is a new one anyway.
	list, err := h.API.ListMasters(ctx, &sentinelv1.ListMastersRequest{PageSize: 1, Consistency: linearizable})
	return list.GetClusterId(), false, err
}

// readPods returns the INFO of each pod, or nil for a pod that does not respond.
func (h *Hooks) readPods(ctx context.Context, pods []*sentinelv1.Address) []*detector.Info {
	ctx, cancel := context.WithTimeout(ctx, siblingTimeout)
	defer cancel()
	infos := make([]*detector.Info, len(pods))
	var all sync.WaitGroup
	for i, at := range pods {
		all.Go(func() { infos[i], _ = h.readPod(ctx, at) })
	}
	all.Wait()
	return infos
}

// currentMaster returns the index of the pod that has the master role, or else of the pod that a replica is configured
// with. If no pod has been assigned a role, the result is 0, and the nodes choose the master by its data. If the pods
// disagree, the nodes hold the group.
func currentMaster(pods []*sentinelv1.Address, infos []*detector.Info) int {
	isMaster := func(i *detector.Info) bool { return i != nil && i.Role == raftfsm.RoleMaster }
	if master := slices.IndexFunc(infos, isMaster); master >= 0 {
		return master
	}
	return max(0, slices.IndexFunc(pods, func(at *sentinelv1.Address) bool {
		isItsReplica := func(i *detector.Info) bool { return i != nil && i.MasterHost == at.GetHost() }
		return slices.ContainsFunc(infos, isItsReplica)
	}))
}
