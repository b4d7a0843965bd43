package node

import (
	"fmt"
	"runtime"
	"strings"
	"syscall"
	"time"
)

// diskFullRetry is the pause before a node whose disk is full tries again.
const diskFullRetry = time.Second

// isFull reports whether an error means that the disk is full. It compares texts, because hashicorp/raft does not wrap errors.
func isFull(err error) bool {
	return err != nil && (strings.Contains(err.Error(), syscall.ENOSPC.Error()) || strings.Contains(err.Error(), syscall.EDQUOT.Error()))
}

// whileDiskFull calls write, without which the node cannot go on, again and again while the disk is full. A process that ended instead would be
// given up by its service manager, and not run once there is space again. After done it returns the error of write.
func (sto *storage) whileDiskFull(done <-chan struct{}, write func() error) error {
	defer sto.diskFull.Store(nil)
	for logged := false; ; logged = true {
		err := write()
		if !isFull(err) {
			return err
		}
		if !logged {
			sto.log.Error("the disk is full; this node resumes when space is freed", "dir", sto.o.Dir, "error", err)
		}
		why := fmt.Sprintf("the disk of data directory %s is full: free disk space, and this node resumes automatically", sto.o.Dir)
		sto.diskFull.Store(&why)
		select {
		case <-time.After(diskFullRetry):
		case <-done:
			return err
		}
	}
}

// termKey is the key of the term in Raft's stable store. hashicorp/raft panics where it cannot write it.
const termKey = "CurrentTerm"

// keepTerm writes Raft's term, in Raft's main loop. It counts as a write to the log: a leader that waits here must stop sending.
func (sto *storage) keepTerm(write func() error) error {
	defer sto.disk.write()()
	err := sto.whileDiskFull(sto.stopping, write)
	if isFull(err) {
		runtime.Goexit() // the node is stopping; this ends Raft's main loop
	}
	return err
}
