package notify

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/backoff"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// The first three limits are those of Redis Sentinel.
const (
	maxJobs    = 256
	maxRunning = 16
	maxRuns    = 10
	// maxRetryDelay caps the doubling of the retry delay.
	maxRetryDelay = 24 * time.Hour
)

// job is one invocation of a script, including its retries.
type job struct {
	master string
	argv   []string
	// file is the file to execute. argv[0] is the path as the master's option gives it.
	file string
	// announces is the new master that a client-reconfig-script reports. It is nil for a
	// notification script.
	announces *announcement
	// runs is how often the job has been started.
	runs int
	// due is the earliest time for the next run. Zero means immediately.
	due time.Time
	// running is true from startedAt until the run ends. process is nil until it has been created.
	running   bool
	startedAt time.Time
	process   *process
	// killed is true if the run was killed for exceeding its time limit.
	killed bool
}

// announcement is a master's announced address, and the epoch of the failover that set it.
type announcement struct {
	epoch   uint64
	address raftfsm.Addr
}

// superseded reports whether j announces a switch that is no longer current, because the master has
// changed again or was removed.
func (j *job) superseded(st *raftfsm.State) bool {
	if j.announces == nil {
		return false
	}
	m, ok := st.Master(j.master)
	return !ok || *j.announces != announcement{m.Epoch, st.Announced(m.Address)}
}

// queue holds the waiting and running jobs in the order in which they were added. It takes the time
// as an argument and never reads the clock.
type queue struct{ jobs []*job }

// add appends a job. If the queue is then over its limit, add removes and returns the oldest job
// that is not running.
func (q *queue) add(j *job) (dropped *job) {
	q.jobs = append(q.jobs, j)
	if len(q.jobs) <= maxJobs {
		return nil
	}
	i := slices.IndexFunc(q.jobs, func(j *job) bool { return !j.running })
	dropped = q.jobs[i] // There is always one, because maxRunning < maxJobs.
	q.jobs = slices.Delete(q.jobs, i, i+1)
	return dropped
}

func (q *queue) remove(j *job) {
	q.jobs = slices.DeleteFunc(q.jobs, func(other *job) bool { return other == j })
}

// countRunning returns the number of jobs that count toward maxRunning. This includes a job that is
// marked as running but has no process yet.
func (q *queue) countRunning() int {
	n := 0
	for _, j := range q.jobs {
		if j.running {
			n++
		}
	}
	return n
}

// nextRunnable returns the first waiting job that is due and not blocked by [queue.mustWait]. It
// returns nil if there is none, or if maxRunning jobs are running. It does not mark the job as
// running.
func (q *queue) nextRunnable(now time.Time) *job {
	if q.countRunning() >= maxRunning {
		return nil
	}
	for _, j := range q.jobs {
		if !j.running && !j.due.After(now) && !q.mustWait(j) {
			return j
		}
	}
	return nil
}

// mustWait reports whether j is a client-reconfig-script and another such script is running for the
// same master. The two must not overlap, or the older one could finish last.
func (q *queue) mustWait(j *job) bool {
	return j.announces != nil && slices.ContainsFunc(q.jobs, func(other *job) bool {
		return other.running && other.announces != nil && other.master == j.master
	})
}

// startRun marks the job as running.
func (j *job) startRun(now time.Time) {
	j.running, j.startedAt, j.killed = true, now, false
	j.runs++
}

// finishRun records the end of a run. If the status is retriable and the job has run fewer than
// maxRuns times, it schedules a retry and returns the delay, which starts at retryDelay and doubles
// with each run. Otherwise it removes the job from the queue.
func (q *queue) finishRun(
	j *job,
	e exitStatus,
	now time.Time,
	retryDelay time.Duration,
) (delay time.Duration, again bool) {
	j.running, j.process = false, nil
	if !e.retriable() || j.runs >= maxRuns {
		q.remove(j)
		return 0, false
	}
	delay = backoff.Policy{First: retryDelay, Max: max(retryDelay, maxRetryDelay)}.Delay(j.runs)
	j.due = now.Add(delay)
	return delay, true
}

// overdue returns the jobs that have run for at least limit and have not been killed yet.
func (q *queue) overdue(now time.Time, limit time.Duration) []*job {
	var out []*job
	for _, j := range q.jobs {
		if j.process != nil && !j.killed && now.Sub(j.startedAt) >= limit {
			out = append(out, j)
		}
	}
	return out
}

// nextDeadline returns the earliest time at which a running job reaches the time limit or a retry
// becomes due. It ignores jobs that are already due. ok is false if there is no such time.
func (q *queue) nextDeadline(now time.Time, limit time.Duration) (at time.Time, ok bool) {
	for _, j := range q.jobs {
		var t time.Time
		switch {
		case j.process != nil && !j.killed:
			t = j.startedAt.Add(limit)
		case !j.running && j.due.After(now):
			t = j.due
		default:
			continue
		}
		if !ok || t.Before(at) {
			at, ok = t, true
		}
	}
	return at, ok
}
