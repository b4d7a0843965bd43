package notify

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// A script that asks for a retry or is killed runs again after 30 s, 60 s and so on, ten times in
// all.
func TestScriptRetriesWithExponentialBackoff(t *testing.T) {
	for _, c := range []struct {
		name    string
		takes   time.Duration
		end     exitStatus
		starts  []int
		notices []string
	}{
		{
			"requests a retry", 0,
			exitStatus{code: 1},
			[]int{0, 30, 90, 210, 450, 930, 1890, 3810, 7650, 15330},
			[]string{"-script-error /s 0 1"},
		},
		{
			"killed", time.Second,
			exitStatus{signal: 11},
			[]int{0, 31, 92, 213, 454, 935, 1896, 3817, 7658, 15339},
			[]string{"-script-error /s 11 0"},
		},
		{"hangs", forever, exitStatus{}, []int{0, 90, 210, 390, 690, 1230, 2250, 4230, 8130, 15870}, []string{
			"-script-timeout /s 1", "-script-timeout /s 2", "-script-timeout /s 3", "-script-timeout /s 4",
			"-script-timeout /s 5",
			"-script-timeout /s 6", "-script-timeout /s 7", "-script-timeout /s 8", "-script-timeout /s 9",
			"-script-timeout /s 10",
			"-script-error /s 9 0",
		}},
		{"permanent failure", 0, exitStatus{code: 2}, []int{0}, []string{"-script-error /s 0 2"}},
		{"done in time", 59 * time.Second, exitStatus{}, []int{0}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			withScripts(t, func(t *testing.T, th *scriptHarness) {
				th.setBehavior(func([]string) (time.Duration, exitStatus) { return c.takes, c.end })
				th.node.monitorWithReplica("m", 1, "client-reconfig-script /s")
				s, stop := th.open()
				defer stop()
				th.node.switchTo(self, "m", 2)
				time.Sleep(10 * time.Hour)
				var want []string
				for _, at := range c.starts {
					want = append(want, fmt.Sprintf("%d /s %s", at, switch12))
				}
				th.expect(want...)
				if got := th.notices.list(); !slices.Equal(got, c.notices) {
					t.Errorf("published\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(c.notices, "\n"))
				}
				if running, queued := s.Counts(); running != 0 || queued != 0 {
					t.Errorf("got %d running, %d in the queue; want %d, %d", running, queued, 0, 0)
				}
			})
		})
	}
}

// A failed fork is published each time, and is retried.
func TestFailedForkIsPublishedAndRetried(t *testing.T) {
	withScripts(t, func(t *testing.T, th *scriptHarness) {
		th.node.monitorWithReplica("m", 1, "client-reconfig-script /s")
		s, stop := th.open()
		defer stop()
		fails := 2
		s.launch = func(file string, argv, environ []string) (*process, error) {
			if fails--; fails >= 0 {
				return nil, fmt.Errorf("fork/exec %s: %w", file, syscall.EAGAIN)
			}
			return th.launch(file, argv, environ)
		}
		th.node.switchTo(self, "m", 2)
		time.Sleep(time.Hour)
		th.expect("90 /s " + switch12)
		if got, want := th.notices.list(), []string{
			"-script-error /s 99 0", "-script-error /s 99 0",
		}; !slices.Equal(got, want) {
			t.Errorf("published %q, want %q", got, want)
		}
	})
}

// At most 16 jobs run and 256 are queued. Beyond that, the oldest waiting job is dropped.
func TestScriptQueueLimitsDropTheOldestJobs(t *testing.T) {
	withScripts(t, func(t *testing.T, th *scriptHarness) {
		th.setBehavior(func([]string) (time.Duration, exitStatus) { return 10 * time.Second, exitStatus{} })
		th.node.commitAs(self, monitor("m", 1))
		s, stop := th.open()
		defer stop()
		th.node.commitAs(self, set("m", "notification-script /s")) // begins to run
		synctest.Wait()
		var many []*raftlogv1.Command
		for i := range 300 {
			many = append(many, set("m", fmt.Sprint("failover-timeout ", 1000+i)))
		}
		th.node.commitAs(self, many...)
		synctest.Wait()
		if running, queued := s.Counts(); running != 16 || queued != 256 {
			t.Errorf("%d running, %d in the queue; want 16 and 256", running, queued)
		}
		pending := s.Pending()
		if j := pending[0]; !j.Running || !strings.HasSuffix(j.Argv[2], "notification-script /s") {
			t.Errorf("got first job %+v; want the running job, ending in %q", j, "notification-script /s")
		}
		if got := pending[1].Argv[2]; !strings.HasSuffix(got, "failover-timeout 1045") {
			t.Errorf("the oldest queued job is %q, want the 46th because 45 were dropped", got)
		}
		if lines, all := th.log.count("dropping the oldest scripts"), th.log.count("master=m scripts=45"); lines != 1 ||
			all != 1 {
			t.Errorf("got %d lines about dropped scripts, %d of all 45; want %d, %d", lines, all, 1, 1)
		}
		th.node.commitAs(self, many[0], many[1]) // These are logged later, and together.
		synctest.Wait()
		if lines := th.log.count("dropping the oldest scripts"); lines != 1 {
			t.Errorf("got %d log lines before the log interval has passed; want %d", lines, 1)
		}
		time.Sleep(10 * time.Second)
		synctest.Wait()
		if lines, rest := th.log.count("dropping the oldest scripts"), th.log.count("master=m scripts=2"); lines != 2 ||
			rest != 1 {
			t.Errorf("got %d lines, %d of the 2 that came later; want %d, %d", lines, rest, 2, 1)
		}
		if running, queued := s.Counts(); running != 16 || queued != 240 {
			t.Errorf("%d running, %d in the queue; want 16 and 240", running, queued)
		}
		time.Sleep(time.Hour)
		if runs, most := th.count(); runs != 256 || most != 16 {
			t.Errorf("%d ran, %d concurrently; want 256 and 16", runs, most)
		}
	})
}

// TestRetryDelayIsCappedAndDoesNotOverflow checks that doubling a long delay is capped and does not
// overflow.
func TestRetryDelayIsCappedAndDoesNotOverflow(t *testing.T) {
	now := time.Unix(0, 0)
	for _, d := range []time.Duration{time.Hour, 30 * time.Hour, math.MaxInt64} {
		q, last := queue{}, time.Duration(0)
		j := &job{}
		for j.startRun(now); ; j.startRun(now) {
			delay, again := q.finishRun(j, exitStatus{code: 1}, now, d)
			if !again {
				break
			}
			if delay < last || j.runs > 1 && delay > maxRetryDelay && delay != d || delay <= 0 {
				t.Fatalf("%s: after run %d the delay is %s; the previous delay was %s", d, j.runs, delay, last)
			}
			last = min(delay, maxRetryDelay)
		}
	}
}

// The settings of SENTINEL DEBUG apply immediately, and a waiting job reports its remaining delay.
func TestScriptSettingsApplyImmediately(t *testing.T) {
	withScripts(t, func(t *testing.T, th *scriptHarness) {
		th.setBehavior(func([]string) (time.Duration, exitStatus) { return forever, exitStatus{} })
		th.node.monitorWithReplica("m", 1, "client-reconfig-script /s")
		s, stop := th.open()
		defer stop()
		if s.ScriptMaxRuntime() != time.Minute || s.ScriptRetryDelay() != 30*time.Second {
			t.Errorf("limit %s, delay %s; want %s, %s", s.ScriptMaxRuntime(), s.ScriptRetryDelay(), time.Minute,
				30*time.Second)
		}
		th.node.switchTo(self, "m", 2)
		time.Sleep(5 * time.Second)
		if j := s.Pending()[0]; !j.Running || j.RunTime != 5*time.Second || j.PID != 1 || j.Runs != 1 ||
			j.RunDelay != 0 {
			t.Errorf("running: %+v; want one run for 5s by process 1", j)
		}
		s.SetScriptRetryDelay(7 * time.Second)
		s.SetScriptMaxRuntime(6 * time.Second)
		time.Sleep(3 * time.Second)
		if j := s.Pending()[0]; j.Running || j.RunTime != 0 || j.PID != 0 || j.Runs != 1 ||
			j.RunDelay != 5*time.Second {
			t.Errorf("scheduled: %+v; want one run, and the next in 5s", j)
		}
		time.Sleep(6 * time.Second)
		th.expect("0 /s "+switch12, "13 /s "+switch12)
	})
}

// A switch is announced only while it is current, and never concurrently with another switch of the
// same master.
func TestSupersededSwitchIsNotAnnounced(t *testing.T) {
	type step struct {
		at int // seconds
		do func(th *scriptHarness)
	}
	back := func(th *scriptHarness) { th.node.switchTo(self, "m", 1) }
	for _, c := range []struct {
		name   string
		takes  time.Duration
		end    exitStatus
		steps  []step
		starts []string
	}{
		{"in one state", 0, exitStatus{}, []step{{10, func(th *scriptHarness) {
			st := th.node.State()
			for i := range 3 {
				st = th.node.after(st, entry{self, adopt(st, "m", 1+i%2)})
			}
			th.node.Publish(st)
		}}}, []string{"0 /s " + switch12, "10 /s " + switch21}},
		{"while it waits for a retry", 0, exitStatus{code: 1}, []step{{10, back}, {20, func(th *scriptHarness) {
			th.setBehavior(succeed)
		}}}, []string{
			"0 /s " + switch12, "10 /s " + switch21, "40 /s " + switch21,
		}},
		{
			"while it runs", 20 * time.Second,
			exitStatus{},
			[]step{{10, back}},
			[]string{"0 /s " + switch12, "20 /s " + switch21},
		},
		{"twice while it runs", 20 * time.Second, exitStatus{}, []step{
			{10, back}, {11, func(th *scriptHarness) { th.node.switchTo(self, "m", 2) }},
		}, []string{"0 /s " + switch12, "20 /s " + switch12}},
		{
			"removed", 0,
			exitStatus{code: 1},
			[]step{{10, func(th *scriptHarness) { th.node.commitAs(self, remove("m")) }}},
			[]string{"0 /s " + switch12},
		},
		{"removed and added again", 0, exitStatus{code: 1}, []step{{10, func(th *scriptHarness) {
			th.node.commitAs(self, remove("m"))
			th.node.monitorWithReplica("m", 2, "client-reconfig-script /s")
		}}}, []string{"0 /s " + switch12}},
	} {
		t.Run(c.name, func(t *testing.T) {
			withScripts(t, func(t *testing.T, th *scriptHarness) {
				th.setBehavior(func([]string) (time.Duration, exitStatus) { return c.takes, c.end })
				th.node.monitorWithReplica("m", 1, "client-reconfig-script /s")
				_, stop := th.open()
				defer stop()
				th.node.switchTo(self, "m", 2)
				for _, step := range c.steps {
					time.Sleep(time.Until(th.began.Add(time.Duration(step.at) * time.Second)))
					step.do(th)
				}
				time.Sleep(time.Hour)
				th.expect(c.starts...)
			})
		})
	}
}

// Like clients, scripts get the IP address of a host that is configured by name. A new address
// counts as a switch, and supersedes the previous one.
func TestScriptsGetTheResolvedAddressOfAHostName(t *testing.T) {
	withScripts(t, func(t *testing.T, th *scriptHarness) {
		c := monitor("m", 1, "client-reconfig-script /s", "notification-script /n")
		c.GetMonitor().Address.Host = "redis"
		th.node.commitAs(self, c)
		_, stop := th.open()
		defer stop()
		th.setBehavior(func(argv []string) (time.Duration, exitStatus) {
			if argv[len(argv)-2] == "10.1.0.1" { // it fails until another address is announced
				return 0, exitStatus{code: 1}
			}
			return 0, exitStatus{}
		})
		resolve := func(ip string) {
			m, _ := th.node.State().Master("m")
			th.node.commitAs("other",
				&raftlogv1.Command{Op: &raftlogv1.Command_ResolveHosts{ResolveHosts: &raftlogv1.ResolveHosts{
					Master: "m", Generation: m.Generation,
					Hosts: []*raftlogv1.ResolvedHost{{Address: m.Address.Proto(), Ip: ip}},
				}}})
			synctest.Wait()
		}
		resolve("10.1.0.1")
		th.node.commitAs(self, set("m", "notification-script "))
		time.Sleep(10 * time.Second)
		resolve("10.1.0.2")
		time.Sleep(time.Hour)
		synctest.Wait()
		th.mu.Lock()
		slices.Sort(th.starts)
		th.mu.Unlock()
		th.expect(
			"0 /n +switch-master m redis 1 10.1.0.1 1",
			"0 /s m observer start redis 1 10.1.0.1 1",
			"10 /s m observer start 10.1.0.1 1 10.1.0.2 1",
		)
	})
}

func succeed([]string) (time.Duration, exitStatus) { return 0, exitStatus{} }

// A hanging script delays Run by no more than the grace period.
func TestRunKillsHangingScriptsAfterTheGracePeriod(t *testing.T) {
	withScripts(t, func(t *testing.T, th *scriptHarness) {
		th.setBehavior(func([]string) (time.Duration, exitStatus) { return forever, exitStatus{} })
		th.node.monitorWithReplica("m", 1, "client-reconfig-script /s")
		_, stop := th.open()
		th.node.switchTo(self, "m", 2)
		synctest.Wait()
		began := time.Now()
		stop()
		if took := time.Since(began); took != killGracePeriod {
			t.Errorf("Run took %s to return, want %s", took, killGracePeriod)
		}
	})
}

// TestRunReturnsEvenIfAScriptCannotBeKilled checks that a hung file system does not keep a node
// from stopping.
func TestRunReturnsEvenIfAScriptCannotBeKilled(t *testing.T) {
	withScripts(t, func(t *testing.T, th *scriptHarness) {
		th.node.monitorWithReplica("m", 1, "client-reconfig-script /s")
		s, stop := th.open()
		back := make(chan struct{})
		s.launch = func(string, []string, []string) (*process, error) {
			<-back
			return nil, syscall.EIO
		}
		th.node.switchTo(self, "m", 2)
		synctest.Wait()
		began := time.Now()
		stop()
		if took := time.Since(began); took != 2*killGracePeriod || th.log.count("failed to kill scripts") != 1 {
			t.Errorf("Run took %s to return, and logged %d lines; want %s and one line", took,
				th.log.count("failed to kill scripts"), 2*killGracePeriod)
		}
		close(back)
	})
}

// The node can begin to stop between the creation of a script's process and the moment at which
// the process is recorded. That script must get the same grace period as the others.
func TestScriptThatStartsDuringShutdownGetsTheGracePeriod(t *testing.T) {
	for _, c := range []struct {
		name       string
		launchTime time.Duration
		want       []string
	}{
		{"within the grace period", 100 * time.Millisecond, []string{"terminated after 100ms", "killed after 500ms"}},
		{"after the grace period", 600 * time.Millisecond, []string{"killed after 600ms"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			withScripts(t, func(t *testing.T, th *scriptHarness) {
				th.node.monitorWithReplica("m", 1, "client-reconfig-script /s")
				s, stop := th.open()
				began := time.Now()
				var signals []string
				killed := make(chan struct{})
				s.launch = func(string, []string, []string) (*process, error) {
					time.Sleep(c.launchTime)
					wait := func() exitStatus {
						<-killed
						return exitStatus{signal: int(syscall.SIGKILL)}
					}
					kill := func(sig syscall.Signal) {
						select {
						case <-killed:
							return
						default:
						}
						signals = append(signals, fmt.Sprintf("%s after %s", sig, time.Since(began)))
						if sig == syscall.SIGKILL {
							close(killed)
						}
					}
					return &process{pid: 1, wait: wait, kill: kill}, nil
				}
				th.node.switchTo(self, "m", 2)
				synctest.Wait()
				stop()
				if !slices.Equal(signals, c.want) {
					t.Errorf("signals: got %q; want %q", signals, c.want)
				}
			})
		})
	}
}
