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

// guards says which options of docs/concepts/data-loss.md a group has on: none, one or all.
type guards string

const (
	noGuard      guards = "none"
	crashAfter   guards = "crash-after"
	restartGuard guards = "restart-guard"
	maxLoss      guards = "max-failover-loss"
	fence        guards = "fence"
	keepLost     guards = "keep-lost-writes"
	allGuards    guards = "all"
)

var everyGuard = []guards{noGuard, crashAfter, restartGuard, maxLoss, fence, keepLost, allGuards}

func (g guards) has(one guards) bool { return g == one || g == allGuards }

// program is a server's program.
type program struct{ path, version string }

// groupConfig says how a group is set up.
type groupConfig struct {
	guards  guards
	program program
	// appendOnly: the servers have an append-only file. Otherwise they have a dump.
	appendOnly bool
}

func (p groupConfig) String() string {
	keeps := "a dump"
	if p.appendOnly {
		keeps = "an append-only file"
	}
	return fmt.Sprintf("%s with %s; guards: %s", p.program.version, keeps, p.guards)
}

// losesByRestart reports whether the documents allow that the replicas copy a master which is back with less data: empty, or from its disk.
func (p groupConfig) losesByRestart(empty bool) bool {
	if empty {
		return !p.guards.has(restartGuard)
	}
	return !p.appendOnly && (!p.guards.has(restartGuard) || strings.HasPrefix(p.program.version, "Redis 6"))
}

// groupConfigs returns a group without guards and one with all for both Redis and Valkey, and one for each guard alone.
func groupConfigs(r *rand.Rand, redises, valkeys []program) []groupConfig {
	var out []groupConfig
	families := [][]program{redises, valkeys}
	family, appendOnly := r.IntN(2), r.IntN(2)
	for i, g := range slices.Concat([]guards{noGuard}, everyGuard, []guards{allGuards}) {
		of := families[(family+i)%2]
		out = append(out, groupConfig{g, of[r.IntN(len(of))], (appendOnly+(i+1)/2+i/8)%2 == 0})
	}
	return out
}

// findPrograms returns the servers in the directories, in their order.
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
		return nil, nil, errors.New("name a directory with Redis and one with Valkey at least, as scripts/get-servers.sh prints them")
	}
	return redises, valkeys, nil
}
