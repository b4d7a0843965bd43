package failover_test

import (
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// rewriteOptionValues is the part of [optionValues] that [withConfigRewrite] draws.
var rewriteOptionValues = map[string][]string{raftfsm.ConfigRewriteOption: {"yes", "yes", "yes", "no"}}

// withConfigRewrite turns config-rewrite off in some schedules. Most of them get the safe restarts that the option
// requires, and the others keep outdated roles in their files. It has its own random stream, so that the other draws
// of a seed do not depend on it.
func withConfigRewrite(s schedule, seed uint64) schedule {
	d := dice{Rand: rand.New(rand.NewPCG(seed, 14))}
	if d.pick(rewriteOptionValues[raftfsm.ConfigRewriteOption]...) == "yes" {
		return s
	}
	s.options = append(s.options, raftfsm.ConfigRewriteOption+"=no")
	const safe = ", restarts as a replica of an unused address"
	if (s.ordinary || d.IntN(4) > 0) && !strings.Contains(s.instances[0], safe) {
		s.instances = slices.Clone(s.instances)
		for i := range s.instances {
			s.instances[i] += safe
		}
	}
	return s
}
