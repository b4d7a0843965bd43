package ctl

import (
	"context"
	"net"
	"os"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/pod"
	"github.com/raftsentinel/raftsentinel/internal/podsecret"
)

// podCmd returns "pod", the hidden parent of the commands that run in the pods of deploy/chart.
func podCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Annotations: ownsTerminal,
		Use:         "pod", Short: "Lifecycle hooks for the Redis pods of the Helm chart", Hidden: true,
		Args: argsBetween(0, -1), RunE: requireSubcommand,
		Example: "  POD_HOST=redis-0.redis sentinelctl pod ready mymaster 6379",
	}
	var limit time.Duration
	stop := &cobra.Command{
		Use: "stop NAME PORT", Short: "Drain the pod, unless no node responds or no replica can take over",
		Hidden: true, Args: argsBetween(2, 2),
		Example: "  POD_HOST=redis-0.redis sentinelctl pod stop mymaster 6379",
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), limit)
			defer cancel()
			return stopPod(ctx, a, args[0], podAddress(args[1]))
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
		RunE:    func(cmd *cobra.Command, args []string) error { return podHooks(a).Start(cmd.Context(), args[0]) },
	}, &cobra.Command{
		Use:   "ready NAME PORT",
		Short: "Check that the pod is the master, in sync or quarantined; make a new pod a replica", Hidden: true,
		Args:    argsBetween(2, 2),
		Example: "  POD_HOST=redis-0.redis sentinelctl pod ready mymaster 6379",
		RunE: func(cmd *cobra.Command, args []string) error {
			return podHooks(a).Ready(cmd.Context(), args[0], podAddress(args[1]))
		},
	}, &cobra.Command{
		Use: "sync PORT", Short: "Apply the Secret's passwords to Redis, and check that Redis responds",
		Hidden: true, Args: argsBetween(1, 1),
		Example: "  POD_HOST=redis-0.redis sentinelctl pod sync 6379",
		RunE: func(cmd *cobra.Command, args []string) error {
			return podHooks(a).Sync(cmd.Context(), podAddress(args[0]))
		},
	}, &cobra.Command{
		Use: "alive PORT", Short: "Check that Redis responds or is busy", Hidden: true, Args: argsBetween(1, 1),
		Example: "  POD_HOST=redis-0.redis sentinelctl pod alive 6379",
		RunE: func(cmd *cobra.Command, args []string) error {
			return podHooks(a).Alive(cmd.Context(), podAddress(args[0]))
		},
	}, &cobra.Command{
		Use: "check-group NAME PORT", Short: "Check that the master belongs to the pod's release",
		Hidden: true, Args: argsBetween(2, 2),
		Example: "  POD_HOST=redis-0.redis sentinelctl pod check-group mymaster 6379",
		RunE: func(cmd *cobra.Command, args []string) error {
			return podHooks(a).CheckGroup(cmd.Context(), args[0], podAddress(args[1]))
		},
	}, &cobra.Command{
		Use: "check-password VARIABLE", Short: "Check that an environment variable has the current password",
		Hidden: true, Args: argsBetween(1, 1),
		Example: "  sentinelctl pod check-password REDIS_PASSWORD",
		RunE:    func(_ *cobra.Command, args []string) error { return podHooks(a).CheckPassword(args[0]) },
	}, podWaitSecretCmd(a), podRestoreCmd(a), podAwaitTurnCmd(a), podSetOptionsCmd(a))
	return cmd
}

// stopPod runs the stop hook. If the Secret has just been overwritten, the nodes may not accept its
// password yet, so stopPod falls back to the passwords that the pod has had.
func stopPod(ctx context.Context, a *app, name, addr string) error {
	hooks, settings := podHooks(a), &a.session.Settings
	settings.DialOptions = append(settings.DialOptions, grpc.WithContextDialer(hooks.DialNode))
	err := hooks.Stop(ctx, name, addr)
	for _, password := range hooks.AppliedPasswords() {
		if status.Code(err) != codes.Unauthenticated {
			break
		}
		a.session.UsePassword(password)
		err = hooks.Stop(ctx, name, addr)
	}
	return err
}

// podWaitSecretCmd returns "pod wait-secret", which separates the steps of a password rotation.
func podWaitSecretCmd(a *app) *cobra.Command {
	var limit time.Duration
	cmd := &cobra.Command{
		Use: "wait-secret", Short: "Wait until the pod has applied the Secret that is on standard input",
		Hidden: true, Args: argsBetween(0, 0),
		Example: "  sentinelctl pod wait-secret < secret.json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), limit)
			defer cancel()
			return podHooks(a).WaitForSecret(ctx)
		},
	}
	cmd.Flags().DurationVar(&limit, "max-wait", 3*time.Minute, "time limit for the wait")
	return cmd
}

// podRestoreCmd returns "pod restore", which stages an RDB file for the pod's next start.
func podRestoreCmd(a *app) *cobra.Command {
	var cancel bool
	cmd := &cobra.Command{
		Use: "restore", Short: "Replace the pod's data at its next start with the RDB file on standard input",
		Hidden: true, Args: argsBetween(0, 0),
		Example: "  sentinelctl pod restore < dump.rdb",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cancel {
				return pod.CancelRestore()
			}
			return podHooks(a).StageRestore(cmd.Context())
		},
	}
	cmd.Flags().BoolVar(&cancel, "cancel", false, "delete the uploaded file, and keep the current data")
	return cmd
}

func podHooks(a *app) *pod.Hooks {
	return &pod.Hooks{
		API:          a.session.API,
		Console:      a.console,
		TLSConfig:    a.session.TLSConfig,
		PasswordFile: a.session.Settings.PasswordFile,
		Dirs:         podsecret.DirsFromEnvironment(),
		Endpoints:    a.session.Settings.EndpointList(),
		CAFile:       a.session.Settings.CAFile,
		Group:        pod.GroupFromEnvironment(),
	}
}

// podAddress returns the address that the pod announces. The host comes from the environment,
// because Kubernetes does not expand variables in the command of a hook.
func podAddress(port string) string { return net.JoinHostPort(os.Getenv("POD_HOST"), port) }
