package pod

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// registrationTimeout limits [Hooks.keepRegistered], because the readiness probe must not time out if the nodes are
// down.
const registrationTimeout = 5 * time.Second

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

// checkNotDetached fails if the pod at addr has no role, and the nodes do not know it. That remains of a quarantine
// after the nodes have lost their state. Other errors are ignored, because no probe may depend on the nodes.
func (h *Hooks) checkNotDetached(ctx context.Context, addr string, own *redis.Client) error {
	if h.Group.File == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if master := h.masterIfDetached(ctx, addr, own); master != nil {
		return exit.Checkf("%s was quarantined before the nodes lost their state, and may have the only copy of some "+
			"data. Copy the data that you need before the pod restarts. %s", addr, howToDiscard(master))
	}
	return nil
}

func (h *Hooks) masterIfDetached(ctx context.Context, addr string, own *redis.Client) *sentinelv1.Address {
	info, infoErr := readInfo(ctx, own)
	f, fileErr := h.Group.read()
	self, addrErr := session.ParseAddress(addr)
	if errors.Join(infoErr, fileErr, addrErr) != nil || !info.ReplicatesFromUnusedAddr() {
		return nil
	}
	m, err := h.committedMaster(ctx, f.Master)
	if err != nil || render.InstanceAt(m, self) != nil {
		return nil
	}
	return m.GetAddress()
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
