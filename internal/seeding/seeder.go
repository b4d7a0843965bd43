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

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/internal/conf"
	"github.com/raftsentinel/raftsentinel/internal/inspect"
	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node"
)

const (
	// firstRetryDelay is the pause before a seed is tried again. It grows to seedRetryLast while the instance does not answer.
	firstRetryDelay, maxRetryDelay = 500 * time.Millisecond, 3 * time.Second
	// leaderTimeout bounds an exchange with the leader.
	leaderTimeout = 3 * time.Second
	// maxConcurrentAttempts is how many seeds are tried at a time.
	maxConcurrentAttempts = 64
)

// errAddedByOtherNode: another node has proposed the master, which is now compared with the file.
var errAddedByOtherNode = errors.New("another node added the master first")

// Node is the local member of the cluster.
type Node interface {
	State() *raftfsm.State
	Read(ctx context.Context) (*raftfsm.State, error)
	Propose(ctx context.Context, c *raftlogv1.Command) (raftfsm.Result, error)
}

// Seeder proposes the masters of the configuration file, the seeds, each once in a cluster's life: for a master that the replicated state
// knows, or that was removed, the state wins over the file.
type Seeder struct {
	node      Node
	inspector api.Inspector
	// fresh: this node had no state when it started. Only then is a master paused that this file and another node's describe differently.
	fresh bool
	log   *slog.Logger

	mu sync.Mutex
	// pending says for each seed that is not watched yet, by name, what it waits for.
	pending map[string]string
}

// New returns a Seeder that proposes through n.
func New(n Node, inspector api.Inspector, log *slog.Logger) *Seeder {
	return &Seeder{node: n, inspector: inspector, log: log}
}

// Run ends when every seed is dealt with, and so are the first values of the cluster's settings. No seed waits for another.
func (s *Seeder) Run(ctx context.Context, seeds []conf.Seed, settings map[string]string, fresh bool) {
	s.fresh = fresh
	var all sync.WaitGroup
	all.Go(func() {
		for !s.seedSettings(ctx, settings) && sleep(ctx, firstRetryDelay) {
		}
		s.logOverriddenOptions(seeds)
	})
	turn := make(chan struct{}, maxConcurrentAttempts)
	for _, i := range rand.Perm(len(seeds)) { // nodes with the same file begin at different masters
		all.Go(func() { s.seedMaster(ctx, seeds[i], turn) })
	}
	all.Wait()
}

// sleep waits, and reports whether the context is still alive.
func sleep(ctx context.Context, pause time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(pause):
		return true
	}
}

// seedSettings proposes the settings of the file that have no value yet, and warns of those that have another one: the value of the first
// node to propose stays, whatever the other nodes' files say.
func (s *Seeder) seedSettings(ctx context.Context, settings map[string]string) (done bool) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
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
				s.log.Warn("setting in the configuration file differs from the cluster's; using the cluster's value", "setting", name, "file", settings[name], "cluster", value)
			}
		}
		return true
	}
	// It is refused until every node knows settings, and another node may be faster. In either case the state is looked at again.
	_, _ = s.node.Propose(ctx, &raftlogv1.Command{
		Header: &raftlogv1.Header{Actor: seedActor}, Op: &raftlogv1.Command_Configure{Configure: c},
	})
	return false
}

// logOverriddenOptions logs, in one line, the options of the file for which the cluster has other values, and the command that applies those of the file.
func (s *Seeder) logOverriddenOptions(seeds []conf.Seed) {
	state := s.node.State()
	var masters int
	var first []any
	for _, seed := range seeds {
		m, known := state.Master(seed.Name)
		if !known {
			continue
		}
		file, cluster := optionTexts(seed.Options), optionTexts(m.Options)
		i := slices.IndexFunc(seed.Named, func(n conf.Named) bool { return file[n.Name] != cluster[n.Name] })
		if i < 0 {
			continue
		}
		if masters++; masters == 1 {
			first = []any{"master", seed.Name, "option", seed.Named[i].Name, "place", seed.Named[i].Place, "to_apply", "sentinelctl apply " + text.Args(seed.Place.File)}
		}
	}
	if masters > 0 {
		s.log.Warn("master options in the configuration file differ from the cluster's; using the cluster's values", append([]any{"masters", masters}, first...)...)
	}
}

// optionTexts returns the values of options by name, without those at their default.
func optionTexts(o raftfsm.Options) map[string]string {
	out := map[string]string{}
	for _, v := range o.Values() {
		out[v.GetName()] += raftfsm.TextOf(v) + "\n"
	}
	return out
}

// seedActor is the actor of changes from a configuration file.
const seedActor = "configuration file"

// seedMaster tries a seed until nothing is left to do, and logs once what it waits for.
func (s *Seeder) seedMaster(ctx context.Context, seed conf.Seed, turn chan struct{}) {
	said := map[string]bool{}
	pause := firstRetryDelay
	for {
		turn <- struct{}{}
		waits, err := s.trySeed(ctx, seed)
		<-turn
		switch {
		case err != nil: // no leader yet, say
			pause = firstRetryDelay
		case waits == "":
			s.setPending(seed.Name, "")
			if len(said) > 0 {
				s.log.Info("master from the configuration file is now monitored", "master", seed.Name, "place", seed.Place)
			}
			return
		default:
			s.setPending(seed.Name, fmt.Sprintf("%s: master %s from the configuration file is not monitored yet: %s", seed.Place, seed.Name, waits))
			if !said[waits] {
				said[waits] = true
				s.log.Warn("master from the configuration file is not monitored yet", "master", seed.Name, "place", seed.Place, "reason", waits)
			}
		}
		if !sleep(ctx, pause) {
			return
		}
		pause = min(pause*3/2, maxRetryDelay)
	}
}

// setPending records what a seed waits for; "" for nothing.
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

// Pending lists the seeds that are not watched yet, in name order.
func (s *Seeder) Pending() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []string
	for _, name := range slices.Sorted(maps.Keys(s.pending)) {
		out = append(out, s.pending[name])
	}
	return out
}

// trySeed tries a seed once, and returns what it waits for; "" where nothing is left to do. Nobody has looked at its instance by then: the leader does
// that once the name is known.
func (s *Seeder) trySeed(ctx context.Context, seed conf.Seed) (waits string, err error) {
	ctx, cancel := context.WithTimeout(ctx, 4*leaderTimeout)
	defer cancel()
	state, err := s.node.Read(ctx)
	if err != nil {
		return "", err
	}
	if m, known := state.Master(seed.Name); known {
		return "", s.pauseIfConflicting(ctx, m, seed)
	}
	if at, removed := state.Tombstone(seed.Name); removed {
		s.log.Info("ignoring a master in the configuration file because it was removed manually", "master", seed.Name, "place", seed.Place, "removed_at", at)
		return "", nil
	}
	monitor := &raftlogv1.Monitor{Name: seed.Name, Seed: true, Unverified: true, Options: seed.Options.Values(), Address: seed.Address.Proto()}
	for _, a := range seed.Replicas {
		monitor.Replicas = append(monitor.Replicas, a.Proto())
	}
	c := &raftlogv1.Command{Header: &raftlogv1.Header{Actor: seedActor}, Op: &raftlogv1.Command_Monitor{Monitor: monitor}}
	if err := state.CheckLevel(c); err != nil {
		if state.SupportedLevel() == 0 || state.SupportedLevel() >= raftfsm.LevelOf(c) { // it is raised in a moment
			return "", err
		}
		return err.Error(), nil
	}
	// Each attempt that is refused would be an entry of the log. So the command is tried first.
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

// pauseIfConflicting checks a seed whose name exists. The address of any instance of that master is no difference, and neither is one that cannot be
// asked, because the master is watched.
func (s *Seeder) pauseIfConflicting(ctx context.Context, m *raftfsm.Master, seed conf.Seed) error {
	if _, member := m.Instance(seed.Address); member || !s.fresh || m.Resting() || m.Epoch > 0 {
		return nil
	}
	at, _, unknown := inspect.Locate(ctx, s.inspector, seed.Address, seed.Options)
	if unknown != "" {
		s.log.Warn("master address in the configuration file differs from the cluster's; using the cluster's address", "master", seed.Name, "place", seed.Place,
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
	reason := fmt.Sprintf("nodes' configuration files disagree: %s specifies %s, but the cluster has %s", seed.Place, seed.Address, m.Address)
	s.log.Warn("master address in the configuration file conflicts with the cluster's; pausing the master", "master", seed.Name, "reason", reason)
	_, err := s.node.Propose(ctx, &raftlogv1.Command{
		Header: &raftlogv1.Header{Actor: seedActor},
		Op:     &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{Name: seed.Name, Reason: reason}},
	})
	return err
}
