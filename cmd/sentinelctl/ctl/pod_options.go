package ctl

import (
	"context"
	"encoding/json"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/poll"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// The options Jobs of several applies can run at the same time. Each attempt gets the options of the latest apply when
// its container starts, and may write them only for optionsWriteLimit. It starts after optionsDelay, when no attempt
// with the options of an earlier apply can write any more.
const (
	optionsWriteLimit = 10 * time.Second
	optionsDelay      = optionsWriteLimit + 5*time.Second
	// optionsVariable has a JSON list of OPTION=VALUE. It is unset if the release no longer enforces options.
	optionsVariable = "SENTINELD_POD_MASTER_OPTIONS"
)

// podAwaitTurnCmd returns "pod await-turn", the init container of the options Job.
func podAwaitTurnCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "await-turn NAME", Short: "Wait until no earlier Job can set options, and the cluster has a leader",
		Hidden: true, Args: argsBetween(1, 1),
		Example: "  sentinelctl pod await-turn mymaster",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := (poll.SystemClock{}).Sleep(cmd.Context(), optionsDelay); err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), a.session.Settings.Timeout)
			defer cancel()
			return poll.Until(ctx, func() error {
				_, err := a.session.API.GetMaster(ctx, &sentinelv1.GetMasterRequest{
					Name: args[0], Consistency: sentinelv1.Consistency_CONSISTENCY_LINEARIZABLE,
				})
				return err
			})
		},
	}
}

// podSetOptionsCmd returns "pod set-options", which runs "set" with the options in optionsVariable.
func podSetOptionsCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "set-options NAME", Short: "Set the master options of the release's latest apply",
		Hidden: true, Args: argsBetween(1, 1), Annotations: changesState,
		Example: "  " + optionsVariable + `='["quorum=2"]' sentinelctl pod set-options mymaster`,
		RunE: func(cmd *cobra.Command, args []string) error {
			given := os.Getenv(optionsVariable)
			if given == "" {
				a.console.Noticef("the release no longer enforces master options; nothing was changed")
				return nil
			}
			var pairs []string
			if err := json.Unmarshal([]byte(given), &pairs); err != nil || len(pairs) == 0 {
				return exit.Usagef("%s: expected a JSON list of OPTION=VALUE", optionsVariable)
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), optionsWriteLimit)
			defer cancel()
			set := setCmd(a)
			set.SetContext(ctx)
			return set.RunE(set, append(args, pairs...))
		},
	}
}
