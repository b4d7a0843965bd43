package clients

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/programs"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// workload describes a producer and a worker of one job queue library.
//
// The script runs as the producer with the argument "produce", and as the worker with "work". Both
// get the fields below as environment variables, and print a [write] for each numbered job: the
// producer when it has enqueued the job, and the worker when the job has run.
type workload struct {
	name            string // QUEUE
	program, script string
	batch           int           // BATCH; the producer adds a batch whenever fewer than two are waiting
	concurrency     int           // CONCURRENCY
	jobTime         time.Duration // JOB_MS; if it is 0, the worker keeps up, and no backlog forms
	// dropsJobs is true if the library itself loses a job when a connection closes, with or without a
	// proxy. Its worker is only required to resume.
	dropsJobs bool
}

var (
	sidekiq = workload{
		name: "sidekiq", program: "ruby", script: "sidekiq_jobs.rb",
		batch: 100, concurrency: 20, jobTime: 30 * time.Millisecond,
	}
	// The threads of idleSidekiq are blocked in BRPOP when a job arrives.
	idleSidekiq = workload{name: "idle-sidekiq", program: "ruby", script: "sidekiq_jobs.rb", batch: 1, concurrency: 5}
	bullMQ      = workload{
		name: "bullmq", program: "node", script: filepath.Join(clientsDir, "bullmq_jobs.ts"),
		batch: 100, concurrency: 10, jobTime: 50 * time.Millisecond,
	}
	// Celery records a popped task with a second command, and drops the task if that command fails.
	celery = workload{
		name: "celery", program: "python3", script: "celery_jobs.py",
		batch: 20, concurrency: 2, jobTime: 40 * time.Millisecond, dropsJobs: true,
	}
)

// TestJobQueuesLoseNoJobInPlannedOperations checks that planned operations lose no job: every job that a
// producer has enqueued runs, although Sidekiq loses a job whenever it loses the reply to BRPOP.
func TestJobQueuesLoseNoJobInPlannedOperations(t *testing.T) {
	t.Parallel()
	needClients(t)
	sentinelctl, err := programs.Sentinelctl()
	if err != nil {
		t.Fatal(err)
	}
	for _, mode := range []string{"off", "on"} {
		t.Run("sync-replication="+mode, func(t *testing.T) {
			t.Parallel()
			q := newQueueSite(t, mode)
			q.startQueues(t, sidekiq, idleSidekiq, bullMQ, celery)
			for _, n := range q.nodes {
				q.step(t, "the restart of "+n.Name(), func() error { return n.Stop() })
			}
			for i := range tier.Pick(4, 20) {
				q.step(t, fmt.Sprint("switchover ", i+1), func() error {
					return q.awaitPromotion(t, q.SentinelFailover(t.Context()))
				})
			}
			q.step(t, "roll", func() error { return q.roll(t, sentinelctl) })
			q.checkAllJobsRun(t)
		})
	}
}

// TestJobQueueSurvivesCrashes checks that in synchronous mode, BullMQ loses no job in a crash,
// because it keeps each job in Redis until the job has finished.
func TestJobQueueSurvivesCrashes(t *testing.T) {
	skipUnlessLongWithProxies(t)
	q := newQueueSite(t, "on")
	q.startQueues(t, bullMQ)
	for i := range 3 {
		q.step(t, fmt.Sprint("crash ", i+1, " of the master"), func() error {
			return q.awaitPromotion(t, q.Master.Kill())
		})
		q.step(t, fmt.Sprint("crash ", i+1, " of a node"), q.busiestNode(t).Kill)
	}
	q.checkAllJobsRun(t)
}

// TestJobQueuesLeaveFrozenNode checks that with the settings in the guide, every producer and worker
// moves to another node if its node freezes.
func TestJobQueuesLeaveFrozenNode(t *testing.T) {
	skipUnlessLongWithProxies(t)
	t.Run("timeouts", func(t *testing.T) {
		q := newQueueSite(t, "on")
		q.startQueues(t, sidekiq, idleSidekiq, bullMQ)
		q.checkLeaveFrozenNode(t)
	})
	// A Celery worker waits for the reply to BRPOP without a timeout.
	t.Run("load balancer", func(t *testing.T) {
		q := newQueueSite(t, "on")
		balancer := newProxyBalancer(t, q.lab, q.nodes, q.proxies)
		setOptions(t, q.nodes[0], &sentinelv1.MasterOptions{AnnounceProxy: &balancer})
		q.startQueues(t, celery)
		q.checkLeaveFrozenNode(t)
	})
}

// TestJobQueueGuideRecommendsTestedTimeouts checks that the guide recommends the timeouts that the scripts use.
func TestJobQueueGuideRecommendsTestedTimeouts(t *testing.T) {
	t.Parallel()
	timeouts := regexp.MustCompile(`(?m)^ +.*[a-z_][tT]imeout"?: [0-9].*$`)
	want := timeouts.FindAllString(read(t, sidekiq.script)+read(t, "node/bullmq_jobs.ts")+read(t, celery.script), -1)
	got := timeouts.FindAllString(read(t, "../../docs/guides/job-queues.md"), -1)
	if len(want) == 0 || !slices.Equal(got, want) {
		t.Errorf("the guide has the timeouts %q, want %q", got, want)
	}
}

// queueSite is a site whose job queues connect through the announced proxies.
type queueSite struct {
	*announcedSite
	lab         *lab.Lab
	proxies     []string
	synchronous bool
	queues      []*jobQueue
}

// newQueueSite starts a site with the given value of sync-replication.
func newQueueSite(t *testing.T, mode string) *queueSite {
	t.Helper()
	if *useRedisSentinel {
		t.Skip("Redis Sentinel has no proxy")
	}
	s, l, proxies := newProxies(t)
	q := &queueSite{
		announcedSite: &announcedSite{Site: l, nodes: l.Watcher.(*lab.Sentineld).Nodes},
		lab:           s, proxies: proxies, synchronous: mode != "off",
	}
	// The workers keep the machine busy, which must not cause an unplanned failover.
	setOptions(t, q.nodes[0], &sentinelv1.MasterOptions{DownAfterMs: new(int64(4000)), AnnounceProxy: new("yes")})
	setOptions(t, q.nodes[0], &sentinelv1.MasterOptions{SyncReplication: &mode})
	return q
}

// startQueues starts the workloads, and waits until they are busy.
func (q *queueSite) startQueues(t *testing.T, workloads ...workload) {
	t.Helper()
	for _, w := range workloads {
		q.queues = append(q.queues, &jobQueue{
			workload: w, producer: q.startRole(t, w, "produce"), worker: q.startRole(t, w, "work"),
		})
	}
	q.waitBusy(t)
}

// startRole starts the producer or the worker of a workload.
func (q *queueSite) startRole(t *testing.T, w workload, role string) *client {
	t.Helper()
	script, err := filepath.Abs(w.script)
	if err != nil {
		t.Fatal(err)
	}
	p := launch(t, q.lab, launcher.ProgramOptions{
		Name: w.name + "-" + role, Path: filepath.Join(clientsDir, w.program), Args: []string{script, role},
		Env: []string{
			"SENTINELS=" + strings.Join(q.Addrs(), " "), "QUEUE=" + w.name,
			fmt.Sprint("BATCH=", w.batch), fmt.Sprint("CONCURRENCY=", w.concurrency),
			fmt.Sprint("JOB_MS=", w.jobTime.Milliseconds()),
		},
	})
	return &client{prefix: p.Name(), read: (&outputReader{process: p}).read}
}

// step runs an operation, restarts the processes that it has stopped, and waits until the queues
// are busy again.
func (q *queueSite) step(t *testing.T, name string, operation func() error) {
	t.Helper()
	begun := time.Now()
	if err := operation(); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	if err := q.Settle(t.Context()); err != nil {
		t.Fatalf("after %s: %v", name, err)
	}
	q.waitBusy(t)
	for _, queue := range q.queues {
		queue.steps = append(queue.steps, queueStep{name: name, lastJob: queue.worker.last().n})
	}
	t.Logf("%s took %v", name, time.Since(begun).Round(time.Millisecond))
}

// waitBusy waits until the in-sync set is complete, and every queue has a backlog and runs jobs.
func (q *queueSite) waitBusy(t *testing.T) {
	t.Helper()
	if q.synchronous {
		q.waitInSync(t)
	}
	now := time.Now()
	for _, queue := range q.queues {
		waitProgress(t, []*client{queue.producer, queue.worker}, now, 2*queue.concurrency)
		if queue.jobTime > 0 {
			queue.waitForBacklog(t)
		}
	}
}

// roll runs "sentinelctl roll". Its command shuts a server down, and the test starts the server
// again, as a service manager would.
func (q *queueSite) roll(t *testing.T, sentinelctl string) error {
	t.Helper()
	var oldPIDs []int
	for _, server := range q.Group.Servers {
		oldPIDs = append(oldPIDs, server.PID())
	}
	p := launch(t, q.lab, launcher.ProgramOptions{
		Name: "roll", Path: sentinelctl, Env: []string{"CLI=" + filepath.Join(clientsDir, "redis-cli")},
		Args: []string{
			"--endpoints", q.nodes[0].GRPCAddr(),
			"roll", lab.MasterName, "--exec", `"$CLI" -h "$HOST" -p "$PORT" SHUTDOWN NOSAVE`,
		},
	})
	lab.Poll.For(t, "roll exits", func(context.Context) error {
		if err := q.Group.Start(t.Context()); err != nil {
			return err
		}
		if p.Running() {
			return fmt.Errorf("it has printed:\n%s", p.Log(4<<10))
		}
		return nil
	})
	skipped := slices.ContainsFunc(q.Group.Servers, func(s *lab.Server) bool {
		return slices.Contains(oldPIDs, s.PID())
	})
	if p.ExitCode() != 0 || skipped {
		return fmt.Errorf("got exit code %d, want 0 and a restart of every server:\n%s", p.ExitCode(), p.Log(4<<10))
	}
	return nil
}

// checkAllJobsRun fails the test unless every job that has been enqueued so far runs.
func (q *queueSite) checkAllJobsRun(t *testing.T) {
	t.Helper()
	queues := slices.DeleteFunc(slices.Clone(q.queues), func(j *jobQueue) bool { return j.dropsJobs })
	enqueued := map[*jobQueue][]write{}
	for _, queue := range queues {
		queue.catchUp(t)
		enqueued[queue] = queue.producer.acked(time.Time{})
	}
	// BullMQ needs up to a minute to find a stalled job.
	err := lab.Poll.Within(90*time.Second).Until(t.Context(), func(context.Context) error {
		var problems []string
		for _, queue := range queues {
			queue.catchUp(t)
			problems = append(problems, queue.describeMissing(enqueued[queue])...)
		}
		if len(problems) > 0 {
			return fmt.Errorf("enqueued jobs have not run:\n%s", strings.Join(problems, "\n"))
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	for _, queue := range queues {
		duplicates := len(queue.worker.writes) - len(queue.finished())
		t.Logf("%s: %d jobs were enqueued, and %d runs were duplicates; errors of the producer: %v", queue.name,
			len(enqueued[queue]), duplicates, queue.producer.errorCounts(time.Time{}))
	}
}

// checkLeaveFrozenNode freezes the node that all clients use, and waits until every queue works again.
func (q *queueSite) checkLeaveFrozenNode(t *testing.T) {
	t.Helper()
	if elsewhere := proxyConnections(t, q.nodes[1]) + proxyConnections(t, q.nodes[2]); elsewhere > 0 {
		t.Fatalf("%d connections do not use the first node", elsewhere)
	}
	if err := q.nodes[0].Freeze(); err != nil {
		t.Fatal(err)
	}
	frozen := time.Now()
	for _, queue := range q.queues {
		// A job that is enqueued after the freeze can run only if both programs have moved.
		queue.waitForNewJob(t)
		t.Logf("%s: the producer paused for %v, and the worker for %v", queue.name,
			queue.producer.outage(frozen, time.Now()), queue.worker.outage(frozen, time.Now()))
	}
}

// jobQueue is a running workload.
type jobQueue struct {
	workload
	producer, worker *client
	steps            []queueStep
}

// queueStep records how far a worker had got after an operation, to attribute lost jobs to it.
type queueStep struct {
	name    string
	lastJob int
}

// catchUp reads the new output of the producer and the worker.
func (j *jobQueue) catchUp(t *testing.T) {
	t.Helper()
	for _, c := range []*client{j.producer, j.worker} {
		if err := c.catchUp(); err != nil {
			t.Fatal(err)
		}
	}
}

// waitForBacklog waits until the worker is at least one batch behind the producer.
func (j *jobQueue) waitForBacklog(t *testing.T) {
	t.Helper()
	lab.Poll.True(t, j.name+" has a backlog", func() bool {
		j.catchUp(t)
		return j.producer.last().n-j.worker.last().n >= j.batch
	})
}

// waitForNewJob waits until a job runs that the producer has not yet begun to enqueue.
func (j *jobQueue) waitForNewJob(t *testing.T) {
	t.Helper()
	j.catchUp(t)
	begun := j.producer.last().n + j.batch
	lab.Poll.True(t, j.name+" runs a new job", func() bool {
		j.catchUp(t)
		return j.worker.last().n > begun
	})
}

// finished returns the numbers of the jobs that have run.
func (j *jobQueue) finished() map[int]bool {
	finished := map[int]bool{}
	for _, run := range j.worker.writes {
		finished[run.n] = true
	}
	return finished
}

// describeMissing returns a line for each step with jobs that have not run.
func (j *jobQueue) describeMissing(jobs []write) []string {
	finished := j.finished()
	missing := make([][]int, len(j.steps))
	for _, job := range jobs {
		if finished[job.n] {
			continue
		}
		step := slices.IndexFunc(j.steps, func(s queueStep) bool { return job.n <= s.lastJob })
		if step < 0 {
			step = len(j.steps) - 1
		}
		missing[step] = append(missing[step], job.n)
	}
	var lines []string
	for i, numbers := range missing {
		if len(numbers) > 0 {
			lines = append(lines, fmt.Sprintf("%s: %d around %s: %v", j.name, len(numbers), j.steps[i].name, numbers))
		}
	}
	return lines
}
