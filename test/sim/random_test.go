package sim

import (
	"math/rand/v2"
	"os"
	"strconv"
	"time"
)

// rng is the source of a test's random choices.
type rng struct{ *rand.Rand }

// newRNG returns a generator for a seed.
func newRNG(seed uint64) rng { return rng{rand.New(rand.NewPCG(seed, seed))} }

// fork returns a new generator whose use does not affect the later values of d.
func (d rng) fork() rng { return newRNG(d.Uint64()) }

// Duration returns a random duration in [0, most).
func (d rng) Duration(most time.Duration) time.Duration { return time.Duration(d.Int64N(int64(most))) }

// pick returns one of the choices.
func pick[T any](r rng, choices ...T) T { return choices[r.IntN(len(choices))] }

// gap returns the time until the next event. A third of the gaps are about down-after, so that the
// next event coincides with the failover that the previous event caused.
func (d rng) gap(most time.Duration) time.Duration {
	if d.IntN(3) == 0 {
		return downAfter + d.Duration(100*time.Millisecond)
	}
	return d.Duration(most)
}

// minutes returns the length of a long test in virtual minutes: SIM_MINUTES if it is set, and usual
// otherwise.
func minutes(usual int) int {
	if n, err := strconv.Atoi(os.Getenv("SIM_MINUTES")); err == nil && n > 0 {
		return n
	}
	return usual
}
