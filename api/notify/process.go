package notify

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
)

// exitStatus describes how a script run ended. The zero value means success.
type exitStatus struct{ signal, code int }

// forkFailed is the signal number that is reported if no process could be created, as in Redis
// Sentinel. execFailed is the exit code that is reported if the file could not be executed.
const (
	forkFailed = 99
	execFailed = 2
)

// retriable reports whether the script asked for a retry with exit code 1, or ended by a signal.
func (e exitStatus) retriable() bool { return e.signal != 0 || e.code == 1 }

// process is a running script, which leads its own process group.
type process struct {
	pid int
	// wait waits for the script to exit, but not for processes that it started.
	wait func() exitStatus
	// kill signals the whole process group. The kernel does not reuse the group's ID while any
	// member is alive.
	kill func(syscall.Signal)
}

// launch starts a script in a new process group, with its standard streams connected to the null
// device. A pipe would tie any background process that the script leaves behind to sentineld.
func launch(file string, argv, environ []string) (*process, error) {
	cmd := &exec.Cmd{Path: file, Args: argv, Env: environ, SysProcAttr: &syscall.SysProcAttr{Setpgid: true}}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	pid := cmd.Process.Pid
	wait := func() exitStatus {
		_ = cmd.Wait() // ProcessState has the result.
		return exitStatusOf(cmd.ProcessState)
	}
	return &process{pid: pid, wait: wait, kill: func(s syscall.Signal) { _ = syscall.Kill(-pid, s) }}, nil
}

// exitStatusOf returns the signal that killed a script, or else its exit code. The other field is
// 0, so the zero status means success.
func exitStatusOf(s *os.ProcessState) exitStatus {
	if ws, ok := s.Sys().(syscall.WaitStatus); ok && ws.Signaled() {
		return exitStatus{signal: int(ws.Signal())}
	}
	return exitStatus{code: s.ExitCode()}
}

// startFailureStatus returns the status for a script that could not be started. A lack of
// processes, memory or file descriptors may be temporary, so it is retriable. Any other error is
// attributed to the file.
func startFailureStatus(err error) exitStatus {
	for _, passing := range []error{syscall.EAGAIN, syscall.ENOMEM, syscall.EMFILE, syscall.ENFILE} {
		if errors.Is(err, passing) {
			return exitStatus{signal: forkFailed}
		}
	}
	return exitStatus{code: execFailed}
}
