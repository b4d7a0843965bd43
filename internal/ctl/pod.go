package ctl

import (
	"context"
	"net"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/internal/ctl/pod"
)

// podCmd returns "pod", the hidden parent of the hooks init, start, ready and stop, which the Redis
// pods of deploy/chart run.
func podCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "pod", Short: "Lifecycle hooks for the Redis pods of the Helm chart", Hidden: true,
		Args: argsBetween(0, -1), RunE: requireSubcommand,
		Example: "  POD_HOST=redis-0.redis sentinelctl pod ready mymaster 6379",
	}
	hooks := func() *pod.Hooks {
		return &pod.Hooks{
			API: a.session.API, Console: a.console, TLSConfig: a.session.TLSConfig,
			PasswordFile: a.session.Settings.PasswordFile,
		}
	}
	var limit time.Duration
	stop := &cobra.Command{
		Use: "stop NAME PORT", Short: "Drain the pod, unless no node responds or no replica can take over",
		Hidden: true, Args: argsBetween(2, 2),
		Example: "  POD_HOST=redis-0.redis sentinelctl pod stop mymaster 6379",
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), limit)
			defer cancel()
			return hooks().Stop(ctx, args[0], podAddress(args[1]))
		},
	}
	stop.Flags().DurationVar(&limit, "max-wait", 30*time.Second, "time limit for the drain")
	cmd.AddCommand(stop, &cobra.Command{
		Use: "init DIR", Short: "Copy the sentinelctl binary into a directory", Hidden: true, Args: argsBetween(1, 1),
		Example: "  sentinelctl pod init /tools",
		RunE:    func(_ *cobra.Command, args []string) error { return pod.Init(args[0]) },
	}, &cobra.Command{
		Use: "start FILE", Short: "Write $REDIS_CONF to FILE, and start Redis as a replica that has no master yet",
		Hidden: true, Args: argsBetween(1, 1),
		Example: "  REDIS_CONF='port 6379' sentinelctl pod start /run/redis/redis.conf",
		RunE:    func(_ *cobra.Command, args []string) error { return pod.Start(args[0]) },
	}, &cobra.Command{
		Use:   "ready NAME PORT",
		Short: "Check that the pod is the master, in sync or quarantined; make a new pod a replica", Hidden: true,
		Args:    argsBetween(2, 2),
		Example: "  POD_HOST=redis-0.redis sentinelctl pod ready mymaster 6379",
		RunE: func(cmd *cobra.Command, args []string) error {
			return hooks().Ready(cmd.Context(), args[0], podAddress(args[1]))
		},
	})
	return cmd
}

// podAddress returns the address that the pod announces. The host comes from the environment,
// because Kubernetes does not expand variables in the command of a hook.
func podAddress(port string) string { return net.JoinHostPort(os.Getenv("POD_HOST"), port) }
