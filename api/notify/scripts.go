package notify

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// These defaults are those of Redis Sentinel.
const (
	defaultMaxRuntime = 60 * time.Second
	defaultRetryDelay = 30 * time.Second
)

// killGracePeriod is the time between SIGTERM and SIGKILL for running scripts when the node stops.
const killGracePeriod = 500 * time.Millisecond

// logDroppedEvery is the minimum time between log lines about dropped jobs.
const logDroppedEvery = 10 * time.Second

// configEnvPrefix starts the variables that hold the daemon's directives. Scripts do not inherit
// them, because some are passwords.
const configEnvPrefix = "SENTINELD_CONF_"

// notifySocketEnvPrefix matches the variable that names the service manager's socket. Scripts do
// not inherit it, because they must not report the daemon's status.
const notifySocketEnvPrefix = "NOTIFY_SOCKET="

// ScriptOptions configures [Scripts]. Node, Permit and Log are required.
type ScriptOptions struct {
	Node Node
	// Dir is the data directory, in which the event position is saved. If it is empty, the position
	// is kept only in memory.
	Dir string
	// Permit returns the file to execute for a master's script, or an error if the script may not
	// run. See [Permissions].
	Permit func(master, path string) (file string, err error)
	// Publish sends this node's -script-error and -script-timeout messages. It must not block, and
	// may be nil.
	Publish func(api.Notice)
	Log     *slog.Logger
}

// Scripts runs the notification-script and client-reconfig-script of masters on this node, as Redis
// Sentinel does.
type Scripts struct {
	o       ScriptOptions
	log     *slog.Logger
	environ []string
	launch  func(file string, argv, environ []string) (*process, error)
	// wake wakes the dispatcher after a change to the fields that mu guards.
	wake chan struct{}

	reader eventReader // Only followEvents uses it.

	mu         sync.Mutex
	queue      queue
	maxRuntime time.Duration
	retryDelay time.Duration
	// dropped counts, by master, the dropped jobs that have not been logged yet. Only the goroutine
	// of followEvents uses dropped and droppedLoggedAt.
	dropped         map[string]int
	droppedLoggedAt time.Time
	// runs and failures are totals since startup.
	runs, failures uint64
	// stopSignal is the last signal that the shutdown has sent to the scripts, or 0 before the
	// shutdown. A process that starts later is sent the same signal.
	stopSignal syscall.Signal
}

// NewScripts validates the options and loads the saved event position. It starts nothing. A corrupt
// position file is only logged, and scripts then run only for new events.
func NewScripts(o ScriptOptions) (*Scripts, error) {
	if o.Node == nil || o.Permit == nil || o.Log == nil {
		return nil, errors.New("scripts: Node, Permit and Log are required")
	}
	if o.Publish == nil {
		o.Publish = func(api.Notice) {}
	}
	s := &Scripts{
		o: o, log: o.Log.With("component", "scripts"),
		environ: withoutPrefixes(os.Environ(), configEnvPrefix, notifySocketEnvPrefix), launch: launch,
		wake: make(chan struct{}, 1), dropped: map[string]int{}, maxRuntime: defaultMaxRuntime,
		retryDelay: defaultRetryDelay,
	}
	s.reader = eventReader{
		node: o.Node, permit: o.Permit, log: s.log, store: positionStore{o.Dir}, loggedRefusals: map[[2]string]bool{},
	}
	var err error
	s.reader.position, err = s.reader.store.load()
	s.reader.saved = s.reader.position
	if errors.Is(err, errCorrupt) {
		s.log.Warn("saved event position is corrupt; scripts run only for new events", "error", err)
		err = nil
	}
	return s, err
}

// Job is a running or queued script.
type Job struct {
	Argv    []string
	Running bool
	// PID is set if the script is running.
	PID int
	// RunTime is how long a running script has run. RunDelay is the time until a queued script is
	// due.
	RunTime, RunDelay time.Duration
	// Runs is how often the script has been started. SENTINEL PENDING-SCRIPTS shows it as
	// retry-num.
	Runs int
}

// Pending returns the running and waiting jobs in queue order.
func (s *Scripts) Pending() []Job {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]Job, 0, len(s.queue.jobs))
	for _, j := range s.queue.jobs {
		p := Job{Argv: j.argv, Running: j.running, Runs: j.runs}
		if j.running {
			p.RunTime = now.Sub(j.startedAt)
		} else {
			p.RunDelay = max(0, j.due.Sub(now))
		}
		if j.process != nil {
			p.PID = j.process.pid
		}
		out = append(out, p)
	}
	return out
}

// Counts returns INFO's sentinel_running_scripts and sentinel_scripts_queue_length. queued includes
// the running scripts.
func (s *Scripts) Counts() (running, queued int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.queue.countRunning(), len(s.queue.jobs)
}

// Totals returns the number of runs since startup, including retries, and how many of them failed
// or were killed.
func (s *Scripts) Totals() (runs, failures uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.runs, s.failures
}

// ScriptMaxRuntime returns how long a script may run.
func (s *Scripts) ScriptMaxRuntime() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.maxRuntime
}

// SetScriptMaxRuntime changes the time limit until the node restarts. It also applies to running
// scripts.
func (s *Scripts) SetScriptMaxRuntime(d time.Duration) {
	s.mu.Lock()
	s.maxRuntime = d
	s.mu.Unlock()
	s.wakeDispatcher()
}

// ScriptRetryDelay returns the delay before a script's first retry. It doubles with each further
// retry.
func (s *Scripts) ScriptRetryDelay() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.retryDelay
}

// SetScriptRetryDelay changes the retry delay until the node restarts. It applies to runs that fail
// from now on.
func (s *Scripts) SetScriptRetryDelay(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.retryDelay = d
}

// Run follows the events and runs scripts until ctx is done. It then terminates the running scripts
// and waits up to a second for them, because the kernel may be unable to kill a script on a hung
// file system. Waiting jobs are discarded. Run always returns nil.
func (s *Scripts) Run(ctx context.Context) error {
	var follower, runs sync.WaitGroup
	follower.Go(func() { s.followEvents(ctx) })
	s.dispatch(ctx, &runs)
	s.terminateAll(&runs)
	follower.Wait()
	return nil
}

// wakeDispatcher makes [Scripts.dispatch] check the queue and recompute its next deadline. It never
// blocks, and calls made before the dispatcher wakes up count as one.
func (s *Scripts) wakeDispatcher() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// followEvents turns events into queued jobs until ctx is done.
func (s *Scripts) followEvents(ctx context.Context) {
	for {
		changed := s.o.Node.Changed()
		jobs, ok := s.reader.read()
		s.enqueue(jobs)
		var again <-chan time.Time
		switch {
		case !ok:
			again = time.After(readRetryInterval)
		case len(s.dropped) > 0:
			again = time.After(logDroppedEvery)
		}
		select {
		case <-changed:
		case <-again:
		case <-ctx.Done():
			s.reader.close()
			return
		}
	}
}

// enqueue queues the jobs and wakes the dispatcher. If the queue is full, the oldest waiting jobs
// are dropped and logged.
func (s *Scripts) enqueue(jobs []*job) {
	dropped := map[string]int{}
	s.mu.Lock()
	for _, j := range jobs {
		if d := s.queue.add(j); d != nil {
			dropped[d.master]++
		}
	}
	s.mu.Unlock()
	if len(jobs) > 0 {
		s.wakeDispatcher()
	}
	s.logDropped(dropped)
}

// logDropped warns about dropped jobs, by master. It logs at most once per logDroppedEvery, with
// the counts since the previous warning.
func (s *Scripts) logDropped(dropped map[string]int) {
	for master, n := range dropped {
		s.dropped[master] += n
	}
	if len(s.dropped) == 0 || time.Since(s.droppedLoggedAt) < logDroppedEvery {
		return
	}
	for _, master := range slices.Sorted(maps.Keys(s.dropped)) {
		s.log.Warn("script queue is full; dropping the oldest scripts", "master", master, "scripts", s.dropped[master],
			"limit", maxJobs)
	}
	clear(s.dropped)
	s.droppedLoggedAt = time.Now()
}

// dispatch starts the jobs that are due and kills those that run too long, until ctx is done. Each
// run is a goroutine in runs, and dispatch does not wait for it.
func (s *Scripts) dispatch(ctx context.Context, runs *sync.WaitGroup) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.wake:
		case <-timer.C:
		}
		if ctx.Err() != nil {
			return
		}
		now := time.Now()
		for _, j := range s.takeDueJobs(now) {
			runs.Go(func() { s.runJob(j) })
		}
		s.killOverdue(now)
		s.mu.Lock()
		at, ok := s.queue.nextDeadline(now, s.maxRuntime)
		s.mu.Unlock()
		timer.Stop()
		if ok {
			timer.Reset(at.Sub(now))
		}
	}
}

// takeDueJobs marks the jobs that may start now as running, and returns them; the caller must start
// them. It drops jobs that announce a superseded switch.
func (s *Scripts) takeDueJobs(now time.Time) []*job {
	st := s.o.Node.State()
	var out, old []*job
	s.mu.Lock()
	for j := s.queue.nextRunnable(now); j != nil; j = s.queue.nextRunnable(now) {
		if j.superseded(st) {
			s.queue.remove(j)
			old = append(old, j)
			continue
		}
		j.startRun(now)
		s.runs++
		out = append(out, j)
	}
	s.mu.Unlock()
	for _, j := range old {
		s.log.Info("script skipped because a later master change superseded it", "master", j.master, "argv", j.argv)
	}
	return out
}

// runJob starts a job's script, waits for it to exit and records the result.
func (s *Scripts) runJob(j *job) {
	p, err := s.launch(j.file, j.argv, s.environ)
	if err != nil {
		s.recordExit(j, startFailureStatus(err), err)
		return
	}
	s.mu.Lock()
	j.process = p
	if s.stopSignal != 0 {
		p.kill(s.stopSignal)
	}
	s.mu.Unlock()
	s.wakeDispatcher()
	s.log.Debug("script started", "master", j.master, "argv", j.argv, "pid", p.pid)
	e := p.wait()
	if s.isStopping() {
		p.kill(syscall.SIGKILL) // Kill the processes that the script left behind.
	}
	s.recordExit(j, e, nil)
}

// isStopping reports whether [Scripts.terminateAll] has begun to signal the scripts. It locks mu.
func (s *Scripts) isStopping() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stopSignal != 0
}

// recordExit schedules a retry of the job or removes the job. Except during shutdown, it counts and
// logs a failure. It publishes -script-error only if there is no retry or no process could be
// created. err is set if the script could not be started.
func (s *Scripts) recordExit(j *job, e exitStatus, err error) {
	s.mu.Lock()
	delay, again := s.queue.finishRun(j, e, time.Now(), s.retryDelay)
	runs := j.runs
	over := e == (exitStatus{}) || s.stopSignal != 0
	if !over {
		s.failures++
	}
	s.mu.Unlock()
	s.wakeDispatcher()
	if over {
		s.log.Debug("script finished", "master", j.master, "argv", j.argv, "signal", e.signal, "exit_code", e.code)
		return
	}
	log := s.log.With("master", j.master, "argv", j.argv, "signal", e.signal, "exit_code", e.code, "runs", runs)
	if err != nil {
		log = log.With("error", err)
	}
	if again {
		log.Warn("script failed; retrying", "delay", delay)
	} else {
		log.Warn("script failed")
	}
	if !again || e.signal == forkFailed {
		s.publish("-script-error", fmt.Sprintf("%s %d %d", j.argv[0], e.signal, e.code))
	}
}

// killOverdue publishes -script-timeout for each script that has reached the time limit, and sends
// SIGKILL to its process group. It does not wait; runJob records the exit.
func (s *Scripts) killOverdue(now time.Time) {
	s.mu.Lock()
	limit := s.maxRuntime
	jobs := s.queue.overdue(now, limit)
	processes := make([]*process, len(jobs))
	for i, j := range jobs {
		j.killed, processes[i] = true, j.process
	}
	s.mu.Unlock()
	for i, j := range jobs {
		pid := processes[i].pid
		s.log.Warn("script timed out; killing it", "master", j.master, "argv", j.argv, "pid", pid, "limit", limit)
		s.publish("-script-timeout", fmt.Sprintf("%s %d", j.argv[0], pid))
		processes[i].kill(syscall.SIGKILL)
	}
}

func (s *Scripts) publish(channel, payload string) {
	s.o.Publish(api.Notice{Channel: channel, Payload: payload, Warning: true})
}

// terminateAll sends SIGTERM to the running scripts, and SIGKILL after killGracePeriod. It waits
// for them for at most twice that period.
func (s *Scripts) terminateAll(runs *sync.WaitGroup) {
	signal := func(sig syscall.Signal) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.stopSignal = sig
		for _, j := range s.queue.jobs {
			if j.process != nil {
				j.process.kill(sig)
			}
		}
	}
	signal(syscall.SIGTERM)
	kill := time.AfterFunc(killGracePeriod, func() { signal(syscall.SIGKILL) })
	defer kill.Stop()
	over := make(chan struct{})
	go func() {
		defer close(over)
		runs.Wait()
	}()
	select {
	case <-over:
	case <-time.After(2 * killGracePeriod):
		running, _ := s.Counts()
		s.log.Warn("failed to kill scripts; shutting down without waiting for them", "scripts", running)
	}
}

// anyScripts reports whether any master in st has a script.
func anyScripts(st *raftfsm.State) bool {
	for m := range st.Masters() {
		if hasScripts(m) {
			return true
		}
	}
	return false
}

func hasScripts(m *raftfsm.Master) bool {
	return m.Options.NotificationScript != "" || m.Options.ClientReconfigScript != ""
}
