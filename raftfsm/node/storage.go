package node

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"
)

// storage tracks the condition of the node's disk: whether writes are stalled, and whether space
// has run out.
type storage struct {
	o   *Options
	log *slog.Logger
	// stopping is closed when the node begins to stop. It ends the wait for disk space.
	stopping <-chan struct{}

	disk diskMonitor
	// diskFullReason explains why the node is waiting for disk space. It is nil if the node is not
	// waiting.
	diskFullReason atomic.Pointer[string]
	// lowOnDisk is set while less than logReserve bytes are free.
	lowOnDisk atomic.Bool
}

// awaitStallEnd returns when the log store is not stalled, or ctx is done.
func (sto *storage) awaitStallEnd(ctx context.Context) {
	for sto.disk.stalled() {
		if !sleep(ctx, stallLimit) {
			return
		}
	}
}

// closeStores closes the stores with a timeout. If the log store is stalled, it leaves them open
// and returns an error.
func (sto *storage) closeStores(st *stores) error {
	if sto.disk.stalled() {
		return errors.New("the log store is stalled and was not closed")
	}
	return runWithTimeout(shutdownTimeout, st.Close)
}

// runWithTimeout returns the error of do, or a disk timeout error if do does not return in time. In
// that case do keeps running.
func runWithTimeout(limit time.Duration, do func() error) error {
	done := make(chan error, 1)
	go func() { done <- do() }()
	select {
	case err := <-done:
		return err
	case <-time.After(limit):
		return errors.New("the disk does not respond")
	}
}
