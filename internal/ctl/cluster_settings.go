package ctl

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/internal/conf"
	"github.com/raftsentinel/raftsentinel/internal/ctl/render"
	"github.com/raftsentinel/raftsentinel/internal/options"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func (a *app) settingsCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "settings [NAME=VALUE ...]",
		Short: "Show or change cluster-wide settings",
		Long: `Without arguments, show the cluster-wide settings. With arguments, change the specified settings.
The change is atomic: either all settings are changed, or none. The sentineld.conf(5) man page
describes each setting.

` + wrap("Settings: "+strings.Join(conf.SettingNames(), ", ")),
		Example: `  sentinelctl settings
  sentinelctl settings failover-brake=30`,
		Args:        args(0, -1),
		Annotations: changes,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return a.showSettings(cmd.Context())
			}
			return a.changeSettings(cmd.Context(), args)
		},
	}
}

func (a *app) showSettings(ctx context.Context) error {
	r := a.reading()
	now, err := r.settings(ctx)
	if err != nil {
		return err
	}
	return r.print(now, func() *render.Table {
		t, values := render.NewTable("SETTING", "VALUE"), options.SettingValues(now.GetSettings())
		for _, name := range conf.SettingNames() {
			t.Add(name, values[name])
		}
		return t
	})
}

func (r *reading) settings(ctx context.Context) (*sentinelv1.GetSettingsResponse, error) {
	return read(ctx, r, calls.GetSettings, &sentinelv1.GetSettingsRequest{})
}

func (a *app) changeSettings(ctx context.Context, pairs []string) error {
	var flags []string
	for _, pair := range pairs {
		name, value, ok := strings.Cut(pair, "=")
		if !ok || !slices.Contains(conf.SettingNames(), strings.ToLower(name)) {
			return usagef("%q: expected NAME=VALUE; valid names are %s", pair, strings.Join(conf.SettingNames(), ", "))
		}
		flags = append(flags, "--"+name, value)
	}
	wanted, _, err := conf.ParseWanted(conf.Input{Args: flags})
	if err != nil {
		return usagef("%w", err)
	}
	q := &sentinelv1.UpdateSettingsRequest{Settings: options.Settings(wanted.Settings)}
	return do(ctx, a, calls.UpdateSettings, q, "updated the cluster settings", "the cluster already has these settings; nothing was changed")
}
