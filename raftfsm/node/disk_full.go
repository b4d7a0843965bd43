package node

import (
	"fmt"
	"runtime"
	"strings"
	"syscall"
	"time"
)

// diskFullRetryDelay is the delay before a write to a full disk is retried.
const diskFullRetryDelay = time.Second

// isDiskFull reports whether err was caused by a full disk or an exceeded quota. It compares error
// messages because hashicorp/raft does not wrap errors.
func isDiskFull(err error) bool {
	return err != nil && (strings.Contains(err.Error(), syscall.ENOSPC.Error()) ||
		strings.Contains(err.Error(), syscall.EDQUOT.Error()))
}

// retryWhileDiskFull calls write until it succeeds, fails for a reason other than a full disk, or
// done is closed, and returns its last error. While it waits, [Status.Waiting] reports the full
// disk. It is for writes that the node cannot continue without. If the process exited instead, its
// service manager would eventually stop restarting it, and it would not be running when space is
// freed.
func (sto *storage) retryWhileDiskFull(done <-chan struct{}, write func() error) error {
	defer sto.diskFullReason.Store(nil)
	for logged := false; ; logged = true {
		err := write()
		if !isDiskFull(err) {
			return err
		}
		if !logged {
			sto.log.Error("the disk is full; this node resumes when space is freed", "dir", sto.o.Dir, "error", err)
		}
		why := fmt.Sprintf(
			"the disk of data directory %s is full: free disk space, and this node resumes automatically", sto.o.Dir,
		)
		sto.diskFullReason.Store(&why)
		select {
		case <-time.After(diskFullRetryDelay):
		case <-done:
			return err
		}
	}
}

// writeTerm writes Raft's term from Raft's main loop, and retries while the disk is full. It never
// returns a disk-full error, which would make Raft panic: if the node stops first, it terminates
// the calling goroutine. The wait counts as a log write, so that a leader that is blocked here
// stops sending.
func (sto *storage) writeTerm(write func() error) error {
	defer sto.disk.beginLogWrite()()
	err := sto.retryWhileDiskFull(sto.stopping, write)
	if isDiskFull(err) {
		runtime.Goexit() // the node is stopping; this terminates Raft's main loop
	}
	return err
}
