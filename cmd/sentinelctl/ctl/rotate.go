package ctl

import (
	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/redislogin"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/rotate"
)

// rotatePasswordCmd returns "rotate-password", which replaces the password of a Redis user in two steps.
func rotatePasswordCmd(a *app) *cobra.Command {
	var login redislogin.Flags
	var finish, dismiss bool
	r := &rotate.Rotation{Session: a.session, Console: a.console}
	cmd := &cobra.Command{
		Use:   "rotate-password NAME --redis-account USER",
		Short: "Rotate the password of a Redis user",
		Long: `Add a new password to a Redis user on the master and all replicas, and save it. If replication or
the nodes authenticate as that user, the command also updates masterauth and auth-pass. The old
password stays valid. When every application has the new password, run the command again with
--finish to remove the old password. Until then, "sentinelctl status" shows the rotation.

Both steps need every instance to be reachable, and can be repeated after an interruption. The
command connects directly to Redis with your credentials, which must be those of an administrator.`,
		Example: `  sentinelctl rotate-password mymaster --redis-account app --new-password-file new.txt

  # Remove the old password
  sentinelctl rotate-password mymaster --redis-account app --new-password-file new.txt --finish`,
		Args:              argsBetween(1, 1),
		Annotations:       changesState,
		ValidArgsFunction: completer{a}.master,
		PreRun:            a.preferOwnNode,
		RunE: func(cmd *cobra.Command, args []string) error {
			if r.Account == "" {
				return exit.Usagef("--redis-account USER is required; for requirepass, the user is default")
			}
			if r.OldPasswordFile != "" && !finish {
				return exit.Usagef("--old-password-file requires --finish; to authenticate, use --redis-password-file")
			}
			r.Name, r.Redis = args[0], a.redisDialer(login)
			switch {
			case finish && dismiss:
				return exit.Usagef("--finish and --dismiss cannot be combined")
			case dismiss:
				return r.Dismiss(cmd.Context())
			case finish:
				return r.Finish(cmd.Context())
			}
			return r.Start(cmd.Context())
		},
	}
	f := cmd.Flags()
	f.StringVar(&r.Account, "redis-account", "", "Redis `USER` whose password is rotated; default for requirepass")
	f.StringVar(&r.NewPasswordFile, "new-password-file", "", "read the new password from `FILE` (default: prompt)")
	f.BoolVar(&finish, "finish", false, "remove the old password")
	f.BoolVar(&dismiss, "dismiss", false, "stop reporting the rotation as unfinished, and change no password")
	f.StringVar(&r.OldPasswordFile, "old-password-file", "",
		"with --finish, remove the password in `FILE`; needed if the user has more than two")
	addYesFlag(cmd, &r.Yes)
	addRedisFlags(cmd, &login)
	return cmd
}
