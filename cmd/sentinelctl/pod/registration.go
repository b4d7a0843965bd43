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

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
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

// tryKeepRegistered only warns if [Hooks.keepRegistered] fails, because no probe of a started pod may depend on the nodes.
func (h *Hooks) tryKeepRegistered(ctx context.Context, self *sentinelv1.Address) *sentinelv1.Master {
	if h.Group.File == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, registrationTimeout)
	defer cancel()
	m, err := h.keepRegistered(ctx, self)
	if err != nil {
		h.Console.Noticef("warning: could not check that the nodes monitor this group: %s", exit.Message(err))
	}
	return m
}

// keepRegistered registers the group of the pod at self when the pod starts, and again if the shared nodes have lost their
// state. They then have a new cluster ID. If the group is missing from the same cluster, an operator has removed it, and it
// stays removed. The result is the group's master if it was already registered, and otherwise nil.
func (h *Hooks) keepRegistered(ctx context.Context, self *sentinelv1.Address) (*sentinelv1.Master, error) {
	recorded, err := os.ReadFile(h.registrationFile())
	if errors.Is(err, os.ErrNotExist) {
		return nil, h.register(ctx, self)
	}
	if err != nil {
		return nil, err
	}
	f, err := h.Group.read()
	if err != nil {
		return nil, err
	}
	clusterID, m, err := h.lookUpGroup(ctx, f.Master)
	sameCluster := clusterID == string(recorded)
	switch {
	case err != nil:
		return nil, err
	case sameCluster && m != nil, string(recorded) == groupRemoved && m == nil:
		return m, nil
	case sameCluster:
		return nil, h.recordRegistration(groupRemoved)
	}
	// Another pod may have added the master already, but not the proxy.
	return nil, h.register(ctx, self)
}

// checkNotLeftOut fails if the nodes do not know the pod at self, and will not discover it as a replica of m. That remains
// of a quarantine, or of a split-brain, after the nodes have lost their state.
func (h *Hooks) checkNotLeftOut(
	ctx context.Context, m *sentinelv1.Master, self *sentinelv1.Address, own *redis.Client,
) error {
	if m == nil || render.InstanceAt(m, self) != nil || h.checkOwnGroup(m, self) != nil {
		return nil
	}
	info, err := readInfo(ctx, own)
	if err != nil {
		return err
	}
	was := "a replica of another pod"
	switch {
	case info.Role == raftfsm.RoleMaster:
		was = "a second master"
	case info.ReplicatesFromUnusedAddr():
		was = "quarantined"
	case replicatesFrom(info, m.GetAddress()):
		return nil
	}
	return exit.Checkf("%s is not monitored, because it was %s before the nodes registered its group again. "+
		"It may have the only copy of some data. Copy the data that you need before the pod restarts. %s",
		client.HostPort(self), was, howToDiscard(m.GetAddress()))
}

// lookUpGroup returns the ID of the cluster and the named master, which is nil if the cluster does not monitor it.
func (h *Hooks) lookUpGroup(ctx context.Context, name string) (clusterID string, m *sentinelv1.Master, err error) {
	const linearizable = sentinelv1.Consistency_CONSISTENCY_LINEARIZABLE
	resp, err := h.API.GetMaster(ctx, &sentinelv1.GetMasterRequest{Name: name, Consistency: linearizable})
	if status.Code(err) != codes.NotFound {
		return resp.GetClusterId(), resp.GetMaster(), err
	}
	// Another pod may add the master between the two requests, but then the cluster ID is a new one anyway.
	list, err := h.API.ListMasters(ctx, &sentinelv1.ListMastersRequest{PageSize: 1, Consistency: linearizable})
	return list.GetClusterId(), nil, err
}
