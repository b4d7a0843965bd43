package scale

import (
	"context"
	"time"
)

// idleWindow is how long an idle cluster is measured, unless an option sets the duration.
const idleWindow = 30 * time.Second

// measureIdle measures CPU, command rate and memory for the duration d. It stores them in out, with
// name as the prefix of the keys.
func (w *setup) measureIdle(ctx context.Context, out sample, name string, d time.Duration) error {
	count, err := w.commands()
	if err != nil {
		return err
	}
	before, err := timesOf(w.Procs())
	if err != nil {
		return err
	}
	profiles := w.profile(ctx, name, d)
	if err := sleep(ctx, d); err != nil {
		return err
	}
	if err := profiles(); err != nil {
		return err
	}
	after, err := timesOf(w.Procs())
	if err != nil {
		return err
	}
	counted, err := w.commands()
	if err != nil {
		return err
	}
	simulated := 0
	for _, f := range w.farms {
		simulated += 2 * f.groups
	}
	out[name+"-cpu"] = after.busiest(before)
	out[name+"-commands"] = float64(counted-count) / after.at.Sub(before.at).Seconds() / float64(simulated)
	m, err := maxMemory(w.Procs())
	out[name+"-memory"] = m / (1 << 20)
	return err
}
