package lab

import (
	"context"
	"runtime"
	"sync"
)

// LoadCPUs keeps the given number of threads busy until stop is called.
func LoadCPUs(ctx context.Context, threads int) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	usual := runtime.GOMAXPROCS(0)
	runtime.GOMAXPROCS(usual + threads)
	var busy sync.WaitGroup
	for range threads {
		busy.Go(func() {
			for ctx.Err() == nil {
			}
		})
	}
	return func() {
		cancel()
		busy.Wait()
		runtime.GOMAXPROCS(usual)
	}
}
