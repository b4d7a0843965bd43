package launcher

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
)

var (
	errNoRedis     = errors.New("no Redis server on this machine")
	errNoNode      = errors.New("no sentineld on this machine")
	errNoPorts     = errors.New("no free ports")
	errClosed      = errors.New("launcher is closed")
	errRunning     = errors.New("already running")
	errStopped     = errors.New("not running")
	errNotReady    = errors.New("not ready in time")
	errStopTimeout = errors.New("did not stop in time")
)

// Launcher owns a set of processes, a block of ports and a temporary directory. [Launcher.Close]
// releases all of them.
type Launcher struct {
	dir   string
	block *portBlock

	mu     sync.Mutex
	redis  string
	procs  []*Process
	closed bool
}

// New returns a launcher with its own directory under parent, or under the system's temporary
// directory if parent is empty. It starts no process. The caller must close the launcher.
func New(parent string) (*Launcher, error) {
	dir, err := os.MkdirTemp(parent, "sentineld-run-")
	if err != nil {
		return nil, fmt.Errorf("create the temporary directory: %w", err)
	}
	b, err := reserveBlock()
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	return &Launcher{dir: dir, block: b}, nil
}

// Dir returns the launcher's directory, which [Launcher.Close] removes.
func (l *Launcher) Dir() string { return l.dir }

// Close kills all remaining processes, including frozen ones, and waits for them to exit. It then
// releases the ports and removes the directory. It may be called more than once.
func (l *Launcher) Close() error {
	l.mu.Lock()
	procs, closed := l.procs, l.closed
	l.closed = true
	l.mu.Unlock()
	if closed {
		return nil
	}
	for _, p := range procs {
		p.retire()
	}
	err := KillAll(procs...)
	l.block.release()
	return errors.Join(err, os.RemoveAll(l.dir))
}

// WriteLogs writes the last limit bytes of each process's output, in order of creation.
func (l *Launcher) WriteLogs(w io.Writer, limit int64) error {
	l.mu.Lock()
	procs := l.procs
	l.mu.Unlock()
	for _, p := range procs {
		if _, err := fmt.Fprintf(w, "--- %s (%s)\n%s\n", p.name, p.logPath, tail(p.logPath, limit)); err != nil {
			return err
		}
	}
	return nil
}

// add registers a process before it can be started, so that [Launcher.Close] will stop it. It fails
// if the launcher is closed.
func (l *Launcher) add(p *Process) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return fmt.Errorf("%s: %w", p.name, errClosed)
	}
	l.procs = append(slices.Clip(l.procs), p)
	return nil
}

// redisServer returns the path of the Redis or Valkey server program, and caches it after the first
// successful [FindRedis].
func (l *Launcher) redisServer() (string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.redis != "" {
		return l.redis, nil
	}
	path, err := FindRedis(l.dir)
	l.redis = path
	return path, err
}

// createDir creates the directory for a process. It fails if the name is already in use.
func (l *Launcher) createDir(name string) (string, error) {
	dir := filepath.Join(l.dir, name)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return "", fmt.Errorf("create the directory for %s: %w", name, err)
	}
	return dir, nil
}

// tail returns the last limit bytes of a file, or the error text if the file cannot be read.
func tail(path string, limit int64) string {
	f, err := os.Open(path)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = f.Close() }()
	if info, err := f.Stat(); err == nil && info.Size() > limit {
		if _, err := f.Seek(-limit, io.SeekEnd); err != nil {
			return err.Error()
		}
	}
	text, err := io.ReadAll(io.LimitReader(f, limit))
	if err != nil {
		return err.Error()
	}
	return string(text)
}
