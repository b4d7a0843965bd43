package node

import (
	"fmt"
	"runtime"
	"strings"
	"syscall"
	"time"
)

// diskFullRetryDelay is the pause before a node whose disk is full tries again.
const diskFullRetryDelay = time.Second

// isDiskFull reports whether an error means that the disk is full. It compares texts, because hashicorp/raft does not wrap errors.
func isDiskFull(err error) bool {
	return err != nil && (strings.Contains(err.Error(), syscall.ENOSPC.Error()) || strings.Contains(err.Error(), syscall.EDQUOT.Error()))
}

// retryWhileDiskFull calls write, without which the node cannot go on, again and again while the disk is full. A process that ended instead would be
// given up by its service manager, and not run once there is space again. After done it returns the error of write.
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
		why := fmt.Sprintf("the disk of data directory %s is full: free disk space, and this node resumes automatically", sto.o.Dir)
		sto.diskFullReason.Store(&why)
		select {
		case <-time.After(diskFullRetryDelay):
		case <-done:
			return err
		}
	}
}

// termKey is the key of the term in Raft's stable store. hashicorp/raft panics where it cannot write it.
const termKey = "CurrentTerm"

// writeTerm writes Raft's term, in Raft's main loop. It counts as a write to the log: a leader that waits here must stop sending.
func (sto *storage) writeTerm(write func() error) error {
	defer sto.disk.beginLogWrite()()
	err := sto.retryWhileDiskFull(sto.stopping, write)
	if isDiskFull(err) {
		runtime.Goexit() // the node is stopping; this ends Raft's main loop
	}
	return err
}
