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
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// registrationTimeout limits [Hooks.keepRegistered], because the readiness probe must not time out if the nodes are
// down.
const registrationTimeout = 5 * time.Second

// siblingTimeout is how long a registration waits for the replies of the pods, and siblingWait is how long it is
// postponed for a pod that has not started.
const siblingTimeout, siblingWait = time.Second, 2 * time.Minute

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

// readSiblings reads all pods of the group. If none has a role, it fails while one is missing, because that pod may
// have the newest volume. After [siblingWait], the group is registered anyway, so that an operator can forget the pod.
func (h *Hooks) readSiblings(ctx context.Context, instances []string) ([]sibling, error) {
	pods := make([]sibling, len(instances))
	for i, instance := range instances {
		var err error
		if pods[i].addr, err = session.ParseAddress(instance); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, siblingTimeout)
	defer cancel()
	errs := make([]error, len(pods))
	var all sync.WaitGroup
	for i := range pods {
		all.Go(func() { pods[i], errs[i] = h.readSibling(ctx, pods[i].addr) })
	}
	all.Wait()

	missing := slices.IndexFunc(errs, func(err error) bool { return err != nil })
	hasWaited := func(p sibling) bool { return p.info != nil && p.info.Uptime >= siblingWait }
	if missing >= 0 && assignedMaster(pods) < 0 && !slices.ContainsFunc(pods, hasWaited) {
		return nil, exit.Checkf("waiting up to %v for %s, whose volume may have the newest data: %v",
			siblingWait, instances[missing], errs[missing])
	}
	return pods, nil
}

func (h *Hooks) readSibling(ctx context.Context, addr *sentinelv1.Address) (sibling, error) {
	pod := sibling{addr: addr}
	c, err := h.dialPod(addr)
	if err != nil {
		return pod, err
	}
	defer func() { _ = c.Close() }()
	if pod.info, err = readInfo(ctx, c); err != nil {
		return pod, err
	}
	if pod.position, err = publishedPosition(ctx, c); !isReply(err) { // CONFIG may be disabled.
		return pod, err
	}
	return pod, nil
}
