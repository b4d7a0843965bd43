package apply

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/applyplan"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/redislogin"
	"github.com/raftsentinel/raftsentinel/config"
)

// errAnnouncesProxy keeps the address of a proxy from being imported as that of a master.
var errAnnouncesProxy = errors.New("the sentineld node returns the address of a proxy, because announce-proxy is set")

// importJSON is the JSON output of import.
type importJSON struct {
	DryRun        bool                     `json:"dry_run"`
	Changed       bool                     `json:"changed"`
	Sentinels     []string                 `json:"sentinels"`
	Disagreements []applyplan.Disagreement `json:"disagreements"`
	Masters       []*applyplan.Change      `json:"masters"`
}

// Import creates paused masters from the Redis Sentinels at the addresses in from, updates existing
// masters only if they are paused, and prints the outcome. It imports nothing unless every Sentinel
// responds. with optionally names a file whose options override those of the Sentinels.
func (a *Applier) Import(ctx context.Context, from []string, login SentinelLogin, with string, dryRun bool) error {
	sentinels, err := a.querySentinels(ctx, from, newSentinelAccess(login, with))
	if err != nil {
		return err
	}
	file, err := a.readOverrides(sentinels, with)
	if err != nil {
		return err
	}
	present, err := a.Cluster.CommittedMasters(ctx)
	if err != nil {
		return err
	}
	if err := a.confirmHiddenNames(ctx, file, present); err != nil {
		return err
	}
	passwords, err := a.changedPasswords(ctx, file, present)
	if err != nil {
		return err
	}
	out := importJSON{DryRun: dryRun, Sentinels: from}
	if out.Masters, out.Disagreements, err = applyplan.Import(sentinels, file, present, passwords); err != nil {
		return err
	}
	a.attemptAll(ctx, a.send, out.Masters, dryRun)
	if !a.Console.JSON {
		for _, d := range out.Disagreements {
			a.Console.Noticef("%s: %s", d.Master, d)
		}
	}
	return a.printOutcome(&out, &out.Changed, out.Masters, dryRun)
}

// readOverrides reads the per-master options from the file named by with, or returns nil if with is
// empty. Masters that no Sentinel monitors are reported on stderr and dropped.
func (a *Applier) readOverrides(sentinels []applyplan.Sentinel, with string) ([]config.Seed, error) {
	if with == "" {
		return nil, nil
	}
	var names []string
	for _, s := range sentinels {
		names = slices.AppendSeq(names, maps.Keys(s.Masters))
	}
	w, err := a.readConfig(with, true, names...)
	if err != nil {
		return nil, err
	}
	if len(w.Zones) > 0 {
		a.Console.Noticef("the zones in %s are not imported; set them with sentinelctl zone set", with)
	}
	return slices.DeleteFunc(w.Seeds, func(s config.Seed) bool {
		unknown := !slices.Contains(names, s.Name)
		if unknown {
			a.Console.Noticef("%s is in %s, but no Sentinel monitors it, so it is not imported", s.Name, with)
		}
		return unknown
	}), nil
}

// querySentinels queries all Sentinels concurrently. It fails unless all of them respond, because
// an unresponsive Sentinel may know a different master.
func (a *Applier) querySentinels(
	ctx context.Context,
	at []string,
	access sentinelAccess,
) ([]applyplan.Sentinel, error) {
	redislogin.SilenceClientLog()
	out, errs := make([]applyplan.Sentinel, len(at)), make([]error, len(at))
	var wg sync.WaitGroup
	for i, addr := range at {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, a.Timeout)
			defer cancel()
			out[i], errs[i] = querySentinel(ctx, addr, access)
		})
	}
	wg.Wait()
	for i, err := range errs {
		switch {
		case err == nil:
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case errors.Is(err, errAnnouncesProxy):
			return nil, exit.With(exit.Refused, fmt.Errorf("cannot import from %s: %w; nothing was imported; "+
				"add the master with sentinelctl monitor instead", at[i], err))
		case redis.HasErrorPrefix(err, "NOAUTH"), redis.HasErrorPrefix(err, "WRONGPASS"),
			redis.HasErrorPrefix(err, "NOPERM"):
			return nil,
				exit.With(exit.Forbidden, fmt.Errorf("the Sentinel at %s denied access: %w; nothing was imported; "+
					"provide its password with --sentinel-password-file", at[i], err))
		default:
			return nil,
				exit.With(exit.Unreachable, fmt.Errorf("cannot query the Sentinel at %s: %w; nothing was imported; "+
					"make sure that it is reachable, or remove it from --from-sentinel", at[i], err))
		}
	}
	return out, nil
}

// querySentinel reads the masters and their replicas from one Sentinel. Each dial, read and write is
// limited to one second, in addition to ctx.
func querySentinel(ctx context.Context, at string, access sentinelAccess) (applyplan.Sentinel, error) {
	tlsConfig, err := access.tlsConfig(at)
	if err != nil {
		return applyplan.Sentinel{}, err
	}
	c := redis.NewSentinelClient(&redis.Options{
		Addr: at, Username: access.User, Password: access.Password, TLSConfig: tlsConfig,
		Protocol: 2, ContextTimeoutEnabled: true,
		MaxRetries: -1, DialTimeout: time.Second, ReadTimeout: time.Second, WriteTimeout: time.Second,
		DisableIdentity:          true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
	defer func() { _ = c.Close() }()
	s := applyplan.Sentinel{Addr: at, Masters: map[string]applyplan.SentinelMaster{}}
	list := redis.NewMapStringStringSliceCmd(ctx, "SENTINEL", "MASTERS")
	if err := c.Process(ctx, list); err != nil {
		return s, err
	}
	for _, fields := range list.Val() {
		name := fields["name"]
		if fields["announce-proxy"] != "" {
			return s, fmt.Errorf("master %s: %w", name, errAnnouncesProxy)
		}
		replicas, err := c.Replicas(ctx, name).Result()
		if err != nil {
			return s, fmt.Errorf("replicas of %s: %w", name, err)
		}
		s.Masters[name] = applyplan.SentinelMaster{Fields: fields, Replicas: replicas}
	}
	return s, nil
}
