package ctl

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/ctl/render"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

const (
	// podMaintenance keeps a pod from being promoted between the end of its hook and the end of its Redis. It is short, so that nobody has to end it.
	podMaintenance = 3 * time.Second
	// podPatience is how long a hook waits where nobody can take over: the leader may not have read a replica that has just come into sync.
	podPatience = time.Second
	// podRetry is the pause between two tries to hand the master on.
	podRetry = 200 * time.Millisecond
)

// podCmd has the steps of a Redis pod of deploy/chart. They are here, and in no script, so that the image of Redis needs no shell and no client.
func (a *app) podCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "pod", Short: "Lifecycle hooks for the Redis pods of the Helm chart", Hidden: true, Args: args(0, -1), RunE: group,
		Example: "  POD_HOST=redis-0.redis sentinelctl pod ready mymaster 6379",
	}
	var limit time.Duration
	stop := &cobra.Command{
		Use: "stop NAME PORT", Short: "Drain the pod, unless no node responds or no replica can take over", Hidden: true, Args: args(2, 2),
		Example: "  POD_HOST=redis-0.redis sentinelctl pod stop mymaster 6379",
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), limit)
			defer cancel()
			return a.podStop(ctx, args[0], podAddress(args[1]))
		},
	}
	stop.Flags().DurationVar(&limit, "max-wait", 30*time.Second, "time limit for the drain")
	cmd.AddCommand(stop, &cobra.Command{
		Use: "init DIR", Short: "Copy the sentinelctl binary into a directory", Hidden: true, Args: args(1, 1),
		Example: "  sentinelctl pod init /tools",
		RunE:    func(_ *cobra.Command, args []string) error { return podInit(args[0]) },
	}, &cobra.Command{
		Use: "start FILE", Short: "Write $REDIS_CONF to FILE, and start Redis as a replica that has no master yet", Hidden: true, Args: args(1, 1),
		Example: "  REDIS_CONF='port 6379' sentinelctl pod start /run/redis/redis.conf",
		RunE:    func(_ *cobra.Command, args []string) error { return podStart(args[0]) },
	}, &cobra.Command{
		Use: "ready NAME PORT", Short: "Check that the pod is the master, in sync or quarantined; make a new pod a replica", Hidden: true, Args: args(2, 2),
		Example: "  POD_HOST=redis-0.redis sentinelctl pod ready mymaster 6379",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.podReady(cmd.Context(), args[0], podAddress(args[1]))
		},
	})
	return cmd
}

// podAddress is the address that the pod announces. Its name comes by the environment, because Kubernetes puts no variable into the command of a hook.
func podAddress(port string) string { return net.JoinHostPort(os.Getenv("POD_HOST"), port) }

func podInit(dir string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	program, err := os.ReadFile(self)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "sentinelctl"), program, 0o755) //nolint:gosec // it is a program
}

// podStart writes the file at each start of the container. Init containers do not run again after a crash, and CONFIG REWRITE has put a role into the file by then.
func podStart(file string) error {
	if err := os.WriteFile(file, []byte(os.Getenv("REDIS_CONF")+"\nreplicaof 127.0.0.1 1\n"), 0o600); err != nil {
		return err
	}
	for _, name := range []string{"valkey-server", "redis-server"} {
		if server, err := exec.LookPath(name); err == nil {
			return fmt.Errorf("%s: %w", server, syscall.Exec(server, []string{name, file}, os.Environ())) //nolint:gosec // the image's own server
		}
	}
	return errors.New("the image has neither redis-server nor valkey-server in its PATH; set redis.image to a Redis or Valkey image")
}

// podReady gives an order only to a pod that the cluster does not know: the nodes find it once the master lists it. All others get their orders from the leader.
func (a *app) podReady(ctx context.Context, name, addr string) error {
	self, err := parseAddress(addr)
	if err != nil {
		return err
	}
	own, err := a.podRedis(self)
	if err != nil {
		return err
	}
	defer func() { _ = own.Close() }()
	info := own.InfoMap(ctx)
	if err := info.Err(); err != nil {
		return fmt.Errorf("%s: %w", addr, err)
	}
	if info.Item("Replication", "role") == "master" || info.Item("Replication", "master_link_status") == "up" {
		return nil
	}
	m, err := a.podMaster(ctx, name)
	if err != nil {
		return err
	}
	known := render.InstanceAt(m, self)
	if known.GetQuarantine() != nil {
		return nil
	}
	if known == nil && m.GetStatus() == sentinelv1.MasterStatus_MASTER_STATUS_OK {
		if err := podMayResync(addr, info.Val(), m); err != nil {
			return err
		}
		if err := own.Do(ctx, "REPLICAOF", m.GetAddress().GetHost(), m.GetAddress().GetPort()).Err(); err != nil {
			return fmt.Errorf("%s: %w", addr, err)
		}
	}
	return checkf("%s is not the master and is not in sync yet; if this persists, run: sentinelctl explain %s", addr, text.Args(name))
}

// podMayResync keeps the probe from overwriting a volume that has significantly more keys than the master. The leader cannot quarantine a pod that
// it does not know, so the probe applies the same limits itself: 10% and 100 keys, or an empty master.
func podMayResync(addr string, info map[string]map[string]string, m *sentinelv1.Master) error {
	if info["Persistence"]["loading"] == "1" {
		return checkf("%s is loading its data", addr)
	}
	var keys int64
	for _, database := range info["Keyspace"] {
		var n int64
		if _, err := fmt.Sscanf(database, "keys=%d", &n); err == nil {
			keys += n
		}
	}
	masterKeys := render.InstanceAt(m, m.GetAddress()).GetObservation().GetKeys()
	if more := keys - masterKeys; keys == 0 || masterKeys > 0 && (more < 100 || more < masterKeys/10) {
		return nil
	}
	return checkf("%s has %s, and the master %s has %d. The cluster does not know this pod, so it is not resynced automatically. "+
		"To discard its data, delete its volume, or run REPLICAOF %s %d on it",
		addr, text.Count(keys, "key"), client.HostPort(m.GetAddress()), masterKeys, m.GetAddress().GetHost(), m.GetAddress().GetPort())
}

// podRedis dials the pod's Redis at loopback, as the nodes are dialled: a name server may still give the address of the pod before.
func (a *app) podRedis(self *sentinelv1.Address) (*redis.Client, error) {
	o := &redis.Options{Addr: net.JoinHostPort("127.0.0.1", fmt.Sprint(self.GetPort())), Protocol: 2, DisableIdentity: true, MaxRetries: -1}
	var err error
	if o.TLSConfig, err = a.tlsConfig(self.GetHost()); err != nil {
		return nil, err
	}
	if a.set.passwordFile != "" {
		if o.Password, err = a.value("@" + a.set.passwordFile); err != nil {
			return nil, usagef("--password-file: %w", err)
		}
	}
	redis.SetLogger(silence{})
	return redis.NewClient(o), nil
}

// podMaster is the master as a leader confirms it.
func (a *app) podMaster(ctx context.Context, name string) (*sentinelv1.Master, error) {
	answer, err := call(ctx, a, calls.GetMaster, &sentinelv1.GetMasterRequest{Name: name, Consistency: sentinelv1.Consistency_CONSISTENCY_LINEARIZABLE})
	return answer.GetMaster(), err
}

// podStop drains until the pod is not the master. A replica is drained too: a master that stops in the same moment must not choose it.
func (a *app) podStop(ctx context.Context, name, addr string) error {
	self, err := parseAddress(addr)
	if err != nil {
		return err
	}
	if m, err := a.podMaster(ctx, name); err != nil || render.InstanceAt(m, self) == nil {
		return err
	}
	for possible := time.Now(); ; {
		refused := a.drain(ctx, &sentinelv1.DrainHostRequest{
			Host: self.GetHost(), Reason: "its pod is stopping", DurationMs: podMaintenance.Milliseconds(), RequestId: newOperation(),
		})
		if refused == nil {
			return nil
		}
		e, err := call(ctx, a, calls.ExplainMaster, &sentinelv1.ExplainMasterRequest{Name: name, Consistency: sentinelv1.Consistency_CONSISTENCY_LINEARIZABLE})
		if err != nil {
			return err
		}
		m, err := a.podMaster(ctx, name)
		switch {
		case err != nil:
			return err
		case m.GetAddress().GetHost() != self.GetHost() && m.GetFailover() == nil:
			return nil // the last replica, which no drain takes
		case m.GetPause() == nil && !slices.ContainsFunc(e.GetSwitchoverBlockers(), lasting):
			possible = time.Now()
		case time.Since(possible) > podPatience:
			return refused
		}
		select {
		case <-ctx.Done():
			return refused
		case <-time.After(podRetry):
		}
	}
}

// lasting reports whether what stands in the way of a switchover does not end by itself.
func lasting(b *sentinelv1.Blocker) bool {
	return !slices.Contains([]string{"in_progress", "saving", "syncing", "master_unseen"}, b.GetCode())
}
