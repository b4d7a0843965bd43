// Package seeding adds the masters and settings of a configuration file to the cluster.
package seeding

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/api/preflight"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/inspect"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/internal/backoff"
	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node"
)

const (
	// firstRetryDelay is the initial delay between attempts. It grows to maxRetryDelay while a seed
	// stays pending.
	firstRetryDelay, maxRetryDelay = 500 * time.Millisecond, 3 * time.Second
	// maxConcurrentAttempts is how many seeds are tried at a time.
	maxConcurrentAttempts = 64
)

// errAddedByOtherNode causes another attempt, which compares the other node's master with the seed.
var errAddedByOtherNode = errors.New("another node added the master first")

// Node is the local member of the cluster.
type Node interface {
	State() *raftfsm.State
	Read(ctx context.Context) (*raftfsm.State, error)
	Propose(ctx context.Context, c *raftlogv1.Command) (raftfsm.Result, error)
}

// Seeder proposes the masters of the configuration file, called seeds, to the cluster. Each seed is
// added once in the life of a cluster. If the replicated state already has the master, or records
// that it was removed, the state takes precedence over the file.
type Seeder struct {
	node      Node
	inspector preflight.Inspector
	// fresh is set if this node started without state. Only such a node pauses a master whose
	// address in the file conflicts with the cluster's.
	fresh bool
	log   *slog.Logger

	mu sync.Mutex
	// pending maps the name of each seed that is not monitored yet to a message with the reason.
	pending map[string]string
}

// New returns a Seeder that proposes through n.
func New(n Node, inspector preflight.Inspector, log *slog.Logger) *Seeder {
	return &Seeder{node: n, inspector: inspector, log: log}
}

// Run proposes the seeds and the initial cluster settings. It returns when all are handled or ctx
// is done. Each seed is retried independently, so a pending seed does not block the others. fresh
// must be true if the node started without state.
func (s *Seeder) Run(ctx context.Context, seeds []config.Seed, settings map[string]string, fresh bool) {
	s.fresh = fresh
	var all sync.WaitGroup
	all.Go(func() {
		for !s.seedSettings(ctx, settings) && sleep(ctx, firstRetryDelay) {
		}
		s.logOverriddenOptions(seeds)
	})
	slots := make(chan struct{}, maxConcurrentAttempts)
	// Use a random order, so that nodes with the same file start with different masters.
	for _, i := range rand.Perm(len(seeds)) {
		all.Go(func() { s.seedMaster(ctx, seeds[i], slots) })
	}
	all.Wait()
}

// sleep waits for the given time. It returns false if ctx is done first.
func sleep(ctx context.Context, pause time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(pause):
		return true
	}
}

// seedSettings proposes the file's settings that the cluster has no value for yet. The first
// proposed value wins. Once all settings have a value, it warns about those that differ from the
// file and returns true. Until then, the caller must call it again.
func (s *Seeder) seedSettings(ctx context.Context, settings map[string]string) (done bool) {
	state, err := s.node.Read(ctx)
	if err != nil {
		return false
	}
	c := &raftlogv1.Configure{Seed: true}
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		if _, given := state.Setting(name); !given {
			c.Settings = append(c.Settings, &raftlogv1.OptionValue{Name: name, Value: settings[name]})
		}
	}
	if len(c.GetSettings()) == 0 {
		for _, name := range slices.Sorted(maps.Keys(settings)) {
			if value, _ := state.Setting(name); value != settings[name] {
				s.log.Warn("setting in the configuration file differs from the cluster's; using the cluster's value",
					"setting", name, "file", settings[name], "cluster", value)
			}
		}
		return true
	}
	// The proposal is refused below raftfsm.MinLevel, and another node may be faster.
	// The result is ignored, because the next call reads the state again.
	_, _ = s.node.Propose(ctx, &raftlogv1.Command{
		Header: &raftlogv1.Header{Actor: seedActor}, Op: &raftlogv1.Command_Configure{Configure: c},
	})
	return false
}

// AwaitInvalidSeed returns the faults of a seed that has invalid options, as soon as it is known that the cluster
// needs that seed. It returns nil if the cluster has or has removed all such masters, or if ctx is done.
func (s *Seeder) AwaitInvalidSeed(ctx context.Context, seeds []config.Seed) error {
	for _, seed := range seeds {
		if len(seed.Faults) == 0 {
			continue
		}
		state := s.awaitState(ctx)
		if state == nil {
			return nil
		}
		_, known := state.Master(seed.Name)
		if _, removed := state.Tombstone(seed.Name); !known && !removed {
			return seed.Faults
		}
	}
	return nil
}

// awaitState returns the state as confirmed by the leader, or nil if ctx is done first.
func (s *Seeder) awaitState(ctx context.Context) *raftfsm.State {
	for {
		if state, err := s.node.Read(ctx); err == nil {
			return state
		}
		if !sleep(ctx, firstRetryDelay) {
			return nil
		}
	}
}

// logOverriddenOptions logs one warning if the cluster has other values for master options that the
// file sets. The warning shows the first difference and the command that applies the file.
func (s *Seeder) logOverriddenOptions(seeds []config.Seed) {
	state := s.node.State()
	var masters int
	var first []any
	for _, seed := range seeds {
		m, known := state.Master(seed.Name)
		if !known {
			continue
		}
		file, cluster := optionTexts(seed.Options), optionTexts(m.Options)
		i := slices.IndexFunc(seed.ExplicitOptions, func(n config.ExplicitOption) bool {
			return file[n.Name] != cluster[n.Name]
		})
		if i < 0 {
			continue
		}
		if masters++; masters == 1 {
			first = []any{
				"master", seed.Name, "option", seed.ExplicitOptions[i].Name, "place", seed.ExplicitOptions[i].Location,
				"to_apply", "sentinelctl apply " + text.Args(seed.Location.File),
			}
		}
	}
	if masters > 0 {
		s.log.Warn("master options in the configuration file differ from the cluster's; using the cluster's values",
			append([]any{"masters", masters}, first...)...)
	}
}

// optionTexts returns the text of each option by name, for comparison, omitting options that have
// their default. Each value ends in a newline, and the values of a repeated option are
// concatenated.
func optionTexts(o raftfsm.Options) map[string]string {
	out := map[string]string{}
	for _, v := range o.Values() {
		out[v.GetName()] += raftfsm.OptionText(v) + "\n"
	}
	return out
}

// seedActor is recorded as the actor of changes that come from a configuration file.
const seedActor = "configuration file"

// seedMaster retries a seed until it is handled or ctx is done, and logs each distinct reason for a
// delay once. It holds one of the slots during an attempt, but not between attempts, so that
// pending seeds cannot starve the others. For this reason, errgroup.SetLimit does not fit here.
func (s *Seeder) seedMaster(ctx context.Context, seed config.Seed, slots chan struct{}) {
	logged := map[string]bool{}
	delays := backoff.Policy{First: firstRetryDelay, Max: maxRetryDelay}.Start()
	for {
		slots <- struct{}{}
		reason, err := s.trySeed(ctx, seed)
		<-slots
		switch {
		case err != nil: // for example, there is no leader yet
			delays.Reset()
		case reason == "":
			s.setPending(seed.Name, "")
			if len(logged) > 0 {
				s.log.Info("master from the configuration file is now monitored", "master", seed.Name, "place",
					seed.Location)
			}
			return
		default:
			s.setPending(seed.Name,
				fmt.Sprintf("%s: master %s from the configuration file is not monitored yet: %s", seed.Location,
					seed.Name, reason))
			if !logged[reason] {
				logged[reason] = true
				s.log.Warn("master from the configuration file is not monitored yet", "master", seed.Name, "place",
					seed.Location, "reason", reason)
			}
		}
		if !sleep(ctx, delays.Next()) {
			return
		}
	}
}

// setPending records why a seed is not monitored yet. An empty reason removes the record.
func (s *Seeder) setPending(name, why string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pending == nil {
		s.pending = map[string]string{}
	}
	if s.pending[name] = why; why == "" {
		delete(s.pending, name)
	}
}

// Pending returns a message for each seed that was refused and is still being retried, ordered by
// master name. A seed that is only waiting, for example for a leader, is not listed.
func (s *Seeder) Pending() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []string
	for _, name := range slices.Sorted(maps.Keys(s.pending)) {
		out = append(out, s.pending[name])
	}
	return out
}

// trySeed makes one attempt to add a seed to the cluster. It returns the reason if the seed was
// refused, an error for a temporary failure, and neither if nothing is left to do. The master is
// added as unverified, and the leader checks its instance afterwards. An existing master may be
// paused instead; see [Seeder.pauseIfConflicting].
func (s *Seeder) trySeed(ctx context.Context, seed config.Seed) (reason string, err error) {
	state, err := s.node.Read(ctx)
	if err != nil {
		return "", err
	}
	if m, known := state.Master(seed.Name); known {
		return "", s.pauseIfConflicting(ctx, m, seed)
	}
	if at, removed := state.Tombstone(seed.Name); removed {
		s.log.Info("ignoring a master in the configuration file because it was removed manually", "master", seed.Name,
			"place", seed.Location, "removed_at", at)
		return "", nil
	}
	if len(seed.Faults) > 0 {
		return seed.Faults.Error(), nil
	}
	if err := state.CheckNewOptions(raftfsm.Options{}, seed.Options); err != nil {
		return err.Error(), nil
	}
	monitor := &raftlogv1.Monitor{
		Name: seed.Name, Seed: true, Unverified: true, Options: seed.Options.Values(), Address: seed.Address.Proto(),
	}
	for _, a := range seed.Replicas {
		monitor.Replicas = append(monitor.Replicas, a.Proto())
	}
	c := &raftlogv1.Command{
		Header: &raftlogv1.Header{Actor: seedActor}, Op: &raftlogv1.Command_Monitor{Monitor: monitor},
	}
	if err := state.CheckLevel(c); err != nil {
		// The feature level is about to be raised, or a finding reports why it cannot be.
		if state.BelowMinLevel() || state.SupportedLevel() == 0 || state.SupportedLevel() >= raftfsm.LevelOf(c) {
			return "", err
		}
		return err.Error(), nil
	}
	// Even a refused proposal adds a log entry, so try the command on a local copy first.
	if err := raftfsm.NewBatch(state).Apply(state.Index()+1, c).Err(); err != nil {
		return err.Error(), nil
	}
	res, err := s.node.Propose(ctx, c)
	if errors.Is(err, node.ErrDiskFull) {
		return err.Error(), nil
	}
	if err != nil {
		return "", err
	}
	if err := res.Err(); err != nil {
		return err.Error(), nil
	}
	if !res.Changed {
		return "", errAddedByOtherNode
	}
	return "", nil
}

// pauseIfConflicting pauses an existing master if the seed's address belongs to a different group.
// It does so only on a fresh node, and only if the master is not paused or held and is still at
// epoch 0. The address of any instance of the group is no conflict. An address that cannot be
// checked only causes a warning, because the master is already monitored.
func (s *Seeder) pauseIfConflicting(ctx context.Context, m *raftfsm.Master, seed config.Seed) error {
	if _, member := m.Instance(seed.Address); member || !s.fresh || m.PausedOrHeld() || m.Epoch > 0 {
		return nil
	}
	at, _, unknown := inspect.Locate(ctx, s.inspector, seed.Address, seed.Options)
	if unknown != "" {
		s.log.Warn("master address in the configuration file differs from the cluster's; using the cluster's address",
			"master", seed.Name, "place", seed.Location,
			"file", seed.Address, "cluster", m.Address, "reason", unknown)
		return nil
	}
	if _, member := m.Instance(at); member {
		return nil
	}
	if m.Unverified {
		if its, _, _ := inspect.Locate(ctx, s.inspector, m.Address, m.Options); its == at {
			return nil
		}
	}
	reason := fmt.Sprintf("nodes' configuration files disagree: %s specifies %s, but the cluster has %s", seed.Location,
		seed.Address, m.Address)
	s.log.Warn("master address in the configuration file conflicts with the cluster's; pausing the master", "master",
		seed.Name, "reason", reason)
	_, err := s.node.Propose(ctx, &raftlogv1.Command{
		Header: &raftlogv1.Header{Actor: seedActor},
		Op:     &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{Name: seed.Name, Reason: reason}},
	})
	return err
}
