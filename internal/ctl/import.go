package ctl

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/internal/conf"
	"github.com/raftsentinel/raftsentinel/internal/ctl/plan"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func (a *app) importCmd() *cobra.Command {
	var from []string
	var with, passFile string
	var login sentinelLogin
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "import --from-sentinel HOST:PORT,...",
		Short: "Import masters from running Redis Sentinels",
		Long: `Import masters, with their replicas and options, from running Redis Sentinels. The imported masters
are paused, so the Sentinels remain responsible for failovers. After you stop the Sentinels, run
"sentinelctl resume NAME".

The command queries every listed Sentinel and prints any disagreements. If the Sentinels disagree on
the address of a master, that master is not imported. If they disagree on an option, the import uses
the highest quorum, down-after-milliseconds and failover-timeout, and the lowest parallel-syncs. If
they report different paths for notification-script or client-reconfig-script, that option is not
imported.

Redis Sentinel does not report its auth-user, auth-pass and rename-command options. To import these
options, put them in a file in sentinel.conf syntax and pass --with FILE. Values in the file
override values from the Sentinels.

The import updates a master that already exists in sentineld only if that master is paused. If the
master is not paused, the command only reports how the imported configuration differs from the
current one. With --dry-run, nothing is changed, and the command exits with code 5 if there are
changes to make.`,
		Example: `  # Preview the import
  sentinelctl import --from-sentinel 10.0.0.1:26379,10.0.0.2:26379,10.0.0.3:26379 --dry-run

  # Import the masters, and read their passwords from the Sentinel configuration
  sentinelctl import --from-sentinel 10.0.0.1:26379,10.0.0.2:26379,10.0.0.3:26379 \
    --with /etc/redis/sentinel.conf`,
		Args: args(0, 0), Annotations: changes,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(from) == 0 {
				return usagef("--from-sentinel is required; usage: %s", usage(cmd))
			}
			for i, at := range from {
				if _, err := raftfsm.ParseAddr(at); err != nil {
					return usagef("--from-sentinel: %w", err)
				}
				if slices.Contains(from[:i], at) {
					return usagef("--from-sentinel: %s is listed twice", at)
				}
			}
			if passFile != "" {
				var err error
				if login.pass, err = a.value("@" + passFile); err != nil {
					return usagef("--sentinel-password-file: %w", err)
				}
			}
			return a.importFrom(cmd.Context(), from, login, with, dryRun)
		},
	}
	f := cmd.Flags()
	f.StringSliceVar(&from, "from-sentinel", nil, "addresses of the running Sentinels, as `HOST:PORT,...`")
	f.StringVar(&with, "with", "", "`FILE` in sentinel.conf syntax with the options that Sentinels do not report, such as auth-pass")
	f.StringVar(&login.user, "sentinel-user", "", "authenticate to the Sentinels as the ACL user `NAME`")
	f.StringVar(&passFile, "sentinel-password-file", "", "read the password for the Sentinels from `FILE`")
	f.BoolVar(&dryRun, "dry-run", false, "show the planned changes without applying them")
	return cmd
}

// sentinelLogin is how Sentinels themselves are asked.
type sentinelLogin struct{ user, pass string }

// imported is the outcome of import as JSON.
type imported struct {
	DryRun        bool                `json:"dry_run"`
	Changed       bool                `json:"changed"`
	Sentinels     []string            `json:"sentinels"`
	Disagreements []plan.Disagreement `json:"disagreements"`
	Masters       []*plan.Change      `json:"masters"`
}

func (a *app) importFrom(ctx context.Context, from []string, login sentinelLogin, with string, dryRun bool) error {
	sentinels, err := a.askSentinels(ctx, from, login)
	if err != nil {
		return err
	}
	file, err := a.fileFor(sentinels, with)
	if err != nil {
		return err
	}
	present, err := a.present(ctx)
	if err != nil {
		return err
	}
	passwords, err := a.otherPasswords(ctx, file, present)
	if err != nil {
		return err
	}
	out := imported{DryRun: dryRun, Sentinels: from}
	if out.Masters, out.Disagreements, err = plan.Import(sentinels, file, present, passwords); err != nil {
		return err
	}
	a.attemptAll(ctx, a.try, out.Masters, dryRun)
	if !a.set.json() {
		for _, d := range out.Disagreements {
			a.say("%s: %s", d.Master, d)
		}
	}
	return a.finish(&out, &out.Changed, out.Masters, dryRun)
}

// fileFor reads what a file has of the Sentinels' masters.
func (a *app) fileFor(sentinels []plan.Sentinel, with string) ([]conf.Seed, error) {
	if with == "" {
		return nil, nil
	}
	var names []string
	for _, s := range sentinels {
		names = slices.AppendSeq(names, maps.Keys(s.Masters))
	}
	w, err := a.readWanted(with, names...)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(w.Seeds, func(s conf.Seed) bool {
		unknown := !slices.Contains(names, s.Name)
		if unknown {
			a.say("%s is in %s, but no Sentinel monitors it, so it is not imported", s.Name, with)
		}
		return unknown
	}), nil
}

// silence keeps the Redis client's log off the terminal: what matters of it is in the errors.
type silence struct{}

func (silence) Printf(context.Context, string, ...any) {}

// askSentinels asks all Sentinels, side by side. Each must answer: a silent one may know another master.
func (a *app) askSentinels(ctx context.Context, at []string, login sentinelLogin) ([]plan.Sentinel, error) {
	redis.SetLogger(silence{})
	out, errs := make([]plan.Sentinel, len(at)), make([]error, len(at))
	var wg sync.WaitGroup
	for i, addr := range at {
		wg.Go(func() {
			ctx, cancel := a.request(ctx)
			defer cancel()
			out[i], errs[i] = askSentinel(ctx, addr, login)
		})
	}
	wg.Wait()
	for i, err := range errs {
		switch {
		case err == nil:
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case redis.HasErrorPrefix(err, "NOAUTH"), redis.HasErrorPrefix(err, "WRONGPASS"), redis.HasErrorPrefix(err, "NOPERM"):
			return nil, &exitError{exitForbidden, fmt.Errorf("the Sentinel at %s denied access: %w; nothing was imported; "+
				"provide its password with --sentinel-password-file", at[i], err)}
		default:
			return nil, &exitError{exitUnreachable, fmt.Errorf("cannot query the Sentinel at %s: %w; nothing was imported; "+
				"make sure that it is reachable, or remove it from --from-sentinel", at[i], err)}
		}
	}
	return out, nil
}

func askSentinel(ctx context.Context, at string, login sentinelLogin) (plan.Sentinel, error) {
	c := redis.NewSentinelClient(&redis.Options{
		Addr: at, Username: login.user, Password: login.pass, Protocol: 2, ContextTimeoutEnabled: true,
		MaxRetries: -1, DialTimeout: time.Second, ReadTimeout: time.Second, WriteTimeout: time.Second, DisableIdentity: true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
	defer func() { _ = c.Close() }()
	s := plan.Sentinel{Addr: at, Masters: map[string]plan.SentinelMaster{}}
	list := redis.NewMapStringStringSliceCmd(ctx, "SENTINEL", "MASTERS")
	if err := c.Process(ctx, list); err != nil {
		return s, err
	}
	for _, fields := range list.Val() {
		name := fields["name"]
		replicas, err := c.Replicas(ctx, name).Result()
		if err != nil {
			return s, fmt.Errorf("replicas of %s: %w", name, err)
		}
		s.Masters[name] = plan.SentinelMaster{Fields: fields, Replicas: replicas}
	}
	return s, nil
}
