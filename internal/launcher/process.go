package launcher

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	readyTimeout = 15 * time.Second
	stopTimeout  = 10 * time.Second
	pollInterval = 5 * time.Millisecond
)

// Process is a program that can be started repeatedly with the same arguments. All runs append
// their output to one log file. Its methods are safe for concurrent use.
type Process struct {
	name    string
	path    string
	args    []string
	env     []string // Added to the parent's environment.
	dir     string
	logPath string
	ready   []string // Addresses that respond to PING once the process is ready.

	mu      sync.Mutex
	run     *run
	retired bool // The launcher is closed.
}

// run is one execution of a [Process].
type run struct {
	proc *os.Process
	done chan struct{} // Closed once the process has been reaped.
	// end and endErr are the results of Wait. They must not be read before done is closed.
	end    *os.ProcessState
	endErr error
}

// Name returns the name of the process, which is unique in its launcher.
func (p *Process) Name() string { return p.name }

// LogPath returns the path of the file with the process's stdout and stderr.
func (p *Process) LogPath() string { return p.logPath }

// Log returns the last limit bytes of the process's output.
func (p *Process) Log(limit int64) string { return tail(p.logPath, limit) }

// Start launches the process and waits for [Process.Ready]. If the process does not become ready,
// it is killed, and the error includes the end of its output.
func (p *Process) Start(ctx context.Context) error {
	if err := p.Launch(); err != nil {
		return err
	}
	if err := p.Ready(ctx); err != nil {
		return errors.Join(err, p.Kill())
	}
	return nil
}

// Launch starts the process and does not wait for it to be ready. It fails if the process is
// already running or the launcher is closed.
func (p *Process) Launch() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.retired {
		return fmt.Errorf("start %s: %w", p.name, errClosed)
	}
	if p.run != nil && !p.run.hasExited() {
		return fmt.Errorf("start %s: %w", p.name, errRunning)
	}
	out, err := os.OpenFile(p.logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("start %s: %w", p.name, err)
	}
	defer func() { _ = out.Close() }()
	none, err := os.Open(os.DevNull)
	if err != nil {
		return fmt.Errorf("start %s: %w", p.name, err)
	}
	defer func() { _ = none.Close() }()
	r := &run{done: make(chan struct{})}
	started := make(chan error, 1)
	go r.startAndWait(started, p.path, append([]string{p.path}, p.args...), &os.ProcAttr{
		Dir: p.dir, Env: append(os.Environ(), p.env...), Files: []*os.File{none, out, out}, Sys: ownGroup(),
	})
	if err := <-started; err != nil {
		return fmt.Errorf("start %s: %w", p.name, err)
	}
	p.run = r
	return nil
}

// startAndWait starts the program, sends the result to started, and closes r.done once the program
// has exited. It stays on one OS thread, because the kernel sends the parent-death signal when the
// forking thread exits, not when the process does.
func (r *run) startAndWait(started chan<- error, path string, argv []string, attr *os.ProcAttr) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	proc, err := os.StartProcess(path, argv, attr)
	r.proc = proc
	started <- err
	if err != nil {
		return
	}
	r.end, r.endErr = proc.Wait()
	close(r.done)
}

// hasExited reports, without blocking, whether the program has exited and been reaped. If it has,
// r.end and r.endErr are safe to read.
func (r *run) hasExited() bool {
	select {
	case <-r.done:
		return true
	default:
		return false
	}
}

// Ready waits until the process sends any reply to PING. It fails after 15 s, when ctx is canceled,
// or if the process exits or was never started. For a process from [Launcher.Program], it does not
// wait.
func (p *Process) Ready(ctx context.Context) error {
	r := p.currentRun()
	if r == nil {
		return fmt.Errorf("%s: %w", p.name, errStopped)
	}
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for _, addr := range p.ready {
		for !respondsToPing(ctx, addr) {
			select {
			case <-r.done:
				return fmt.Errorf("%s exited immediately (status %d): %w; its output:\n%s", p.name, p.ExitCode(),
					errStopped, p.Log(2000))
			case <-ctx.Done():
				return fmt.Errorf("%s: %w: no response at %s; its output:\n%s", p.name, errNotReady, addr, p.Log(2000))
			case <-tick.C:
			}
		}
	}
	return nil
}

// respondsToPing reports whether addr sends any reply to PING. A successful connect is not enough,
// because the kernel also accepts connections for a process that will never serve.
func respondsToPing(ctx context.Context, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return false
	}
	defer func() { _ = c.Close() }()
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	defer stop()
	if _, err := c.Write([]byte("PING\r\n")); err != nil {
		return false
	}
	n, err := c.Read(make([]byte, 1))
	return err == nil && n == 1
}

// retire makes every later start fail. It does not stop a running process.
func (p *Process) retire() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.retired = true
}

// currentRun returns the current or last run, or nil before the first run.
func (p *Process) currentRun() *run {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.run
}

// Running reports whether the process is alive. A frozen process counts as alive.
func (p *Process) Running() bool {
	r := p.currentRun()
	return r != nil && !r.hasExited()
}

// PID returns the process ID of the current or last run, or 0 before the first run.
func (p *Process) PID() int {
	if r := p.currentRun(); r != nil {
		return r.proc.Pid
	}
	return 0
}

// Signal sends a signal without waiting for its effect.
func (p *Process) Signal(sig os.Signal) error {
	r := p.currentRun()
	if r == nil {
		return fmt.Errorf("signal %s: %w", p.name, errStopped)
	}
	if err := r.proc.Signal(sig); err != nil {
		return fmt.Errorf("signal %s: %w", p.name, err)
	}
	return nil
}

// Kill sends SIGKILL and waits for the process to exit. It is not an error if it has already
// exited.
func (p *Process) Kill() error { return KillAll(p) }

// KillAll sends SIGKILL to all running processes, and then waits up to 10 s for each to exit.
func KillAll(procs ...*Process) error {
	var errs []error
	for _, p := range procs {
		if p.Running() {
			if err := p.Signal(syscall.SIGKILL); err != nil && !errors.Is(err, os.ErrProcessDone) {
				errs = append(errs, err)
			}
		}
	}
	for _, p := range procs {
		errs = append(errs, p.awaitExit(stopTimeout))
	}
	return errors.Join(errs...)
}

// Stop sends SIGTERM and waits up to 10 s for the process to exit. After that, it kills the process
// and returns an error. A nonzero exit status is also an error. Stop does nothing if the process is
// not running.
func (p *Process) Stop() error {
	if !p.Running() {
		return nil
	}
	if err := p.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	if err := p.awaitExit(stopTimeout); err != nil {
		return errors.Join(err, p.Kill())
	}
	if code := p.ExitCode(); code != 0 {
		return fmt.Errorf("stop %s: it exited with status %d", p.name, code)
	}
	return nil
}

// awaitExit waits up to limit for the process to exit, and returns errStopTimeout if it is still
// running. It sends no signal and ignores the exit status. It returns nil if the process was never
// started.
func (p *Process) awaitExit(limit time.Duration) error {
	r := p.currentRun()
	if r == nil {
		return nil
	}
	t := time.NewTimer(limit)
	defer t.Stop()
	select {
	case <-r.done:
		return nil
	case <-t.C:
		return fmt.Errorf("%s (pid %d): %w", p.name, r.proc.Pid, errStopTimeout)
	}
}

// Ended returns a channel that is closed when the current run exits, or nil before the first run.
func (p *Process) Ended() <-chan struct{} {
	if r := p.currentRun(); r != nil {
		return r.done
	}
	return nil
}

// ExitCode returns the exit status of the last run, or -1 if the process was never started, is
// still running or was killed by a signal.
func (p *Process) ExitCode() int {
	if r := p.currentRun(); r != nil && r.hasExited() && r.endErr == nil {
		return r.end.ExitCode()
	}
	return -1
}

// Freeze sends SIGSTOP. The process keeps its connections but stops responding.
func (p *Process) Freeze() error { return p.Signal(syscall.SIGSTOP) }

// Thaw resumes a frozen process.
func (p *Process) Thaw() error { return p.Signal(syscall.SIGCONT) }

// Restart kills the process if it is running, and starts it again with the same port, directory and
// files.
func (p *Process) Restart(ctx context.Context) error {
	if err := p.Kill(); err != nil {
		return err
	}
	return p.Start(ctx)
}

// SetEnv replaces the extra environment variables for later starts.
func (p *Process) SetEnv(env ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.env = env
}

// SetProgram replaces the executable for later starts, as in an upgrade or a rollback. After
// [Process.Via], it replaces the wrapper instead.
func (p *Process) SetProgram(path string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.path = path
}

// Via runs later starts through a wrapper command, such as nsenter. The program and its arguments
// are appended to command.
func (p *Process) Via(command ...string) error {
	path, err := exec.LookPath(command[0])
	if err != nil {
		return fmt.Errorf("start %s: %w", p.name, err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.args = slices.Concat(command[1:], []string{p.path}, p.args)
	p.path = path
	return nil
}

// writeLines creates or overwrites a file with the given lines. A new file is readable only by its
// owner.
func writeLines(path string, lines []string) (err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return fmt.Errorf("write configuration: %w", err)
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	w := bufio.NewWriter(f)
	for _, l := range lines {
		if _, err := fmt.Fprintln(w, l); err != nil {
			return fmt.Errorf("write configuration: %w", err)
		}
	}
	return w.Flush()
}
