package sim

import (
	"math/rand/v2"
	"os"
	"strconv"
	"time"
)

// rng are the random choices of a test.
type rng struct{ *rand.Rand }

// newRNG returns the dice of a seed.
func newRNG(seed uint64) rng { return rng{rand.New(rand.NewPCG(seed, seed))} }

// fork returns dice whose use does not change what d gives next.
func (d rng) fork() rng { return newRNG(d.Uint64()) }

// Duration is between 0 and most.
func (d rng) Duration(most time.Duration) time.Duration { return time.Duration(d.Int64N(int64(most))) }

// gap returns the time until the next event. A third of the gaps are about down-after, so that the next event meets the failover that the last has caused.
func (d rng) gap(most time.Duration) time.Duration {
	if d.IntN(3) == 0 {
		return downAfter + d.Duration(100*time.Millisecond)
	}
	return d.Duration(most)
}

// minutes is how many virtual minutes a long test takes: SIM_MINUTES, else usual.
func minutes(usual int) int {
	if n, err := strconv.Atoi(os.Getenv("SIM_MINUTES")); err == nil && n > 0 {
		return n
	}
	return usual
}
