package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// guards selects which options from docs/concepts/data-loss.md a group enables: none, one or all.
// Synchronous mode counts as a guard, but is not part of allGuards.
type guards string

const (
	noGuard      guards = "none"
	crashAfter   guards = "crash-after"
	restartGuard guards = "restart-guard"
	maxLoss      guards = "max-failover-loss"
	fence        guards = "fence"
	keepLost     guards = "keep-lost-writes"
	allGuards    guards = "all"
	syncOn       guards = "sync on"
	syncStrict   guards = "sync strict"
	// defaultGuards leaves the options at their defaults. Only runs with -sites use it.
	defaultGuards guards = "default"
)

var everyGuard = []guards{noGuard, crashAfter, restartGuard, maxLoss, fence, keepLost, allGuards}

func (g guards) has(one guards) bool { return g == one || g == allGuards }

// syncMode returns the value of the option sync-replication.
func (g guards) syncMode() string {
	if mode, ok := strings.CutPrefix(string(g), "sync "); ok {
		return mode
	}
	return "off"
}

func (g guards) synchronous() bool { return g == syncOn || g == syncStrict }

// program is a Redis or Valkey binary.
type program struct{ path, version string }

// groupConfig describes how a group is set up.
type groupConfig struct {
	guards  guards
	program program
	// appendOnly is true if the servers use an append-only file instead of an RDB file.
	appendOnly bool
	// deniesPublish is true if the barrier must work without SPUBLISH.
	deniesPublish bool
	// home is the group's home-zone, or noSite.
	home string
	// manual is true if the group has cross-zone-failover manual.
	manual bool
}

func (p groupConfig) String() string {
	keeps := "a dump"
	if p.appendOnly {
		keeps = "an append-only file"
	}
	text := fmt.Sprintf("%s with %s; guards: %s", p.program.version, keeps, p.guards)
	if p.deniesPublish {
		text += "; SPUBLISH is denied"
	}
	if p.home != noSite {
		text += "; home-zone " + p.home
	}
	if p.manual {
		text += "; cross-zone-failover manual"
	}
	return text
}

// losesByRestart reports whether the documentation allows the replicas to resync from a master that
// restarted with less data. empty selects between a restart without data and a restart from disk.
func (p groupConfig) losesByRestart(empty bool) bool {
	if p.guards.synchronous() {
		return false // See judgeDurability.
	}
	if empty {
		return !p.guards.has(restartGuard)
	}
	return !p.appendOnly && (!p.guards.has(restartGuard) || strings.HasPrefix(p.program.version, "Redis 6"))
}

// groupConfigs returns the groups of a run. Redis and Valkey each get one group without guards and
// one with all guards, and each guard gets one group of its own.
func groupConfigs(r *rand.Rand, redises, valkeys []program) []groupConfig {
	var out []groupConfig
	families := [][]program{redises, valkeys}
	family, appendOnly := r.IntN(2), r.IntN(2)
	for i, g := range slices.Concat([]guards{noGuard}, everyGuard, []guards{allGuards}) {
		of := families[(family+i)%2]
		out = append(out, groupConfig{
			guards: g, program: of[r.IntN(len(of))], appendOnly: (appendOnly+(i+1)/2+i/8)%2 == 0,
		})
	}
	return out
}

// syncGroupConfigs returns the groups of a run with -sync. Redis 7.0 and Valkey 9 each get one group
// without guards and one for each synchronous mode. In mode on, the master may be the only server
// that has a write, so those groups use an append-only file. One of the synchronous groups of Redis 7.0
// denies SPUBLISH, which is optional on that version.
func syncGroupConfigs(r *rand.Rand, programs []program) ([]groupConfig, error) {
	var out []groupConfig
	appendOnly := r.IntN(2)
	for place, version := range []string{"Redis 7.0.", "Valkey 9."} {
		i := slices.IndexFunc(programs, func(p program) bool { return strings.HasPrefix(p.version, version) })
		if i < 0 {
			return nil, fmt.Errorf("-sync needs %sx; pass the directories that scripts/get-servers.sh prints", version)
		}
		out = append(out,
			groupConfig{guards: noGuard, program: programs[i], appendOnly: place == appendOnly},
			groupConfig{guards: syncOn, program: programs[i], appendOnly: true},
			groupConfig{guards: syncStrict, program: programs[i]})
	}
	out[1+r.IntN(2)].deniesPublish = true
	return out, nil
}

// findPrograms returns the Redis and Valkey binaries in dirs, in the order of dirs.
func findPrograms(ctx context.Context, dirs []string) (redises, valkeys []program, err error) {
	for _, dir := range dirs {
		path, err := filepath.Abs(filepath.Join(dir, "redis-server"))
		if err != nil {
			return nil, nil, err
		}
		out, err := exec.CommandContext(ctx, path, "--version").Output()
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %w", path, err)
		}
		_, version, _ := strings.Cut(string(out), "v=")
		version, _, _ = strings.Cut(version, " ")
		if strings.HasPrefix(string(out), "Redis") {
			redises = append(redises, program{path, "Redis " + version})
		} else {
			valkeys = append(valkeys, program{path, "Valkey " + version})
		}
	}
	if len(redises) == 0 || len(valkeys) == 0 {
		return nil, nil,
			errors.New(
				"name a directory with Redis and one with Valkey at least, as scripts/get-servers.sh prints them",
			)
	}
	return redises, valkeys, nil
}
