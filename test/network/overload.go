package network

import (
	"context"
	"os/exec"
	"runtime"
)

// Overload runs eight busy-looping processes per CPU until end is called.
func Overload(ctx context.Context) (end func(), err error) {
	var busy []*exec.Cmd
	end = func() {
		for _, c := range busy {
			_ = c.Process.Kill()
			_ = c.Wait() // the error only reports the kill
		}
	}
	for range 8 * runtime.NumCPU() {
		c := exec.CommandContext(ctx, "sh", "-c", "while :; do :; done")
		if err := c.Start(); err != nil {
			end()
			return nil, err
		}
		busy = append(busy, c)
	}
	return end, nil
}
