package notify

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
)

// exitStatus is how a run ended.
type exitStatus struct{ signal, code int }

// forkFailed stands for a signal where the system made no process, as in Redis Sentinel; execFailed for an exit code where
// the file could not be executed.
const (
	forkFailed = 99
	execFailed = 2
)

// retriable: the script asked to be run again, or could not say.
func (e exitStatus) retriable() bool { return e.signal != 0 || e.code == 1 }

// process is a script that runs, at the head of a process group of its own.
type process struct {
	pid int
	// wait waits for the end of the script, not of what it has started.
	wait func() exitStatus
	// kill signals the whole group. The system gives its number to no other one while a member lives.
	kill func(syscall.Signal)
}

// launch starts a script. It reads nothing, and what it writes goes nowhere: a pipe would tie what it leaves running in the
// background to this process.
func launch(file string, argv, environ []string) (*process, error) {
	cmd := &exec.Cmd{Path: file, Args: argv, Env: environ, SysProcAttr: &syscall.SysProcAttr{Setpgid: true}}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	pid := cmd.Process.Pid
	wait := func() exitStatus {
		_ = cmd.Wait() // the state says it all
		return exitStatusOf(cmd.ProcessState)
	}
	return &process{pid: pid, wait: wait, kill: func(s syscall.Signal) { _ = syscall.Kill(-pid, s) }}, nil
}

func exitStatusOf(s *os.ProcessState) exitStatus {
	if ws, ok := s.Sys().(syscall.WaitStatus); ok && ws.Signaled() {
		return exitStatus{signal: int(ws.Signal())}
	}
	return exitStatus{code: s.ExitCode()}
}

// startFailureStatus is how a run ended that never began. Want of processes, memory or descriptors may pass; the rest is the file's.
func startFailureStatus(err error) exitStatus {
	for _, passing := range []error{syscall.EAGAIN, syscall.ENOMEM, syscall.EMFILE, syscall.ENFILE} {
		if errors.Is(err, passing) {
			return exitStatus{signal: forkFailed}
		}
	}
	return exitStatus{code: execFailed}
}
