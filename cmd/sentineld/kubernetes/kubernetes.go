// Package kubernetes runs a node in a pod of the Helm chart. It keeps the node consistent with the
// release's Secret and replica counts, which it reads from mounted files instead of the Kubernetes
// API. It changes the cluster only through the calls that an operator would use.
package kubernetes

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/daemon"
	"github.com/raftsentinel/raftsentinel/internal/podsecret"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm/node"
)

const (
	// checkInterval is how often the mounted files are read.
	checkInterval = time.Second
	// taskTimeout limits one run of a periodic task.
	taskTimeout = 10 * time.Second
	// actor is recorded as the origin of the changes that this package makes.
	actor = "Helm release"
)

// ReleaseFile returns the path of the file in which the chart describes the release, or "" if the
// process does not run in a pod of the chart.
func ReleaseFile() string { return os.Getenv("SENTINELD_POD_RELEASE_FILE") }

// Pod is a node in a pod of the chart.
type Pod struct {
	dirs                 podsecret.Dirs
	releaseFile, dataDir string

	daemon  *daemon.Daemon
	admin   sentinelv1.AdminServiceClient
	cluster sentinelv1.ClusterServiceClient
	log     *slog.Logger

	// secret is the version of the Secret that a reload of the configuration applies.
	secret atomic.Pointer[podsecret.State]
	// isOldCluster is set once the node has had the state of a cluster that was founded before v0.17.0.
	isOldCluster atomic.Bool
}

// New builds the node, like [daemon.New], with the credentials of the mounted Secret.
func New(o daemon.Options) (*Pod, error) {
	p := &Pod{dirs: podsecret.DirsFromEnvironment(), releaseFile: ReleaseFile(), dataDir: o.Config.Dir}
	err := p.useSecret(&o)
	if err != nil {
		return nil, err
	}
	// The chart defines its proxies in a release without Redis too, for a master that an operator may import.
	if r, err := readRelease(p.releaseFile); err == nil && r.Master == "" {
		o.ProxiesAwaitMasters = true
	}
	if p.daemon, err = daemon.New(o); err != nil {
		return nil, err
	}
	p.admin = sentinelv1.NewAdminServiceClient(p.daemon.API())
	p.cluster = sentinelv1.NewClusterServiceClient(p.daemon.API())
	p.log = p.daemon.Log()
	return p, nil
}

// Run serves like [daemon.Daemon.Run]. When ctx is done, the node may keep running until a
// scale-down has finished; see [Pod.awaitScaleDown].
//
// If the pod starts on the volume of a member that was removed, Run sets the old state aside and
// returns. Kubernetes restarts the container, and the node joins as a new member.
func (p *Pod) Run(ctx context.Context) error {
	running, stop := context.WithCancel(api.WithActor(context.WithoutCancel(ctx), actor))
	var tasks sync.WaitGroup
	tasks.Go(func() { p.repeat(running, "apply the Secret", p.applySecret) })
	tasks.Go(func() { p.repeat(running, "update auth-pass", p.withRelease(p.updateAuthPass)) })
	tasks.Go(func() { p.repeat(running, "remove scaled-down nodes", p.withRelease(p.removeNodes)) })
	tasks.Go(func() { p.repeat(running, "forget scaled-down replicas", p.withRelease(p.forgetReplicas)) })
	tasks.Go(func() {
		select {
		case <-ctx.Done():
			p.awaitScaleDown(running)
			stop()
		case <-running.Done():
		}
	})
	var rejoin bool
	tasks.Go(func() {
		if rejoin = p.startsAsRemovedMember(running); rejoin {
			p.log.Warn("the volume belongs to a removed member; restarting to join the cluster as a new member")
			stop()
		}
	})
	err := p.daemon.Run(running)
	stop()
	tasks.Wait()
	if rejoin {
		err = errors.Join(err, node.SetStateAside(p.dataDir))
	}
	return err
}

// startsAsRemovedMember waits until the node finds a leader or learns of its removal, and reports
// the latter. A node that an operator removes while it runs must stay out of the cluster.
func (p *Pod) startsAsRemovedMember(ctx context.Context) bool {
	for sleep(ctx, checkInterval) {
		switch status := p.daemon.Status(); {
		case status.Role == "removed":
			return true
		case status.LeaderID != "":
			return false
		}
	}
	return false
}

// repeat runs a task every checkInterval until ctx is done. A repeated error is logged only once.
func (p *Pod) repeat(ctx context.Context, name string, task func(context.Context) error) {
	lastError := ""
	for sleep(ctx, checkInterval) {
		attempt, cancel := context.WithTimeout(ctx, taskTimeout)
		err := task(attempt)
		cancel()
		switch {
		case err == nil:
			lastError = ""
		case err.Error() != lastError && ctx.Err() == nil:
			lastError = err.Error()
			p.log.Warn("cannot apply a change of the release yet; retrying", "task", name, "error", err)
		}
	}
}

// withRelease returns a task that passes the current content of the release file to do.
func (p *Pod) withRelease(do func(context.Context, release) error) func(context.Context) error {
	return func(ctx context.Context) error {
		r, err := readRelease(p.releaseFile)
		if err != nil {
			return err
		}
		return do(ctx, r)
	}
}

// sleep waits for the given time. It returns false if ctx is done first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
