package scale

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
)

// cpuOf returns the user and system CPU time of a process, from its CPU-time clock. Unlike the
// ticks in /proc, that clock counts nanoseconds.
func cpuOf(p *launcher.Process) (time.Duration, error) {
	// Linux derives the clock's ID from the PID, as clock_getcpuclockid(3) does.
	const schedulerClock = 2
	var t unix.Timespec
	if err := unix.ClockGettime(int32(^p.PID()<<3|schedulerClock), &t); err != nil {
		return 0, fmt.Errorf("CPU time of %s: %w", p.Name(), err)
	}
	return time.Duration(t.Nano()), nil
}

// memoryOf returns the resident memory of a process in bytes (proc(5), statm).
func memoryOf(p *launcher.Process) (float64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", p.PID()))
	if err != nil {
		return 0, err
	}
	fields := strings.Fields(string(text))
	if len(fields) < 2 {
		return 0, fmt.Errorf("statm of %s: %q", p.Name(), text)
	}
	pages, err := strconv.ParseInt(fields[1], 10, 64)
	return float64(pages) * float64(os.Getpagesize()), err
}

// maxMemory returns the resident memory of the largest process in bytes.
func maxMemory(procs []*launcher.Process) (float64, error) {
	var most float64
	for _, p := range procs {
		m, err := memoryOf(p)
		if err != nil {
			return 0, err
		}
		most = max(most, m)
	}
	return most, nil
}

// cpuTimes is a snapshot of the CPU times of several processes.
type cpuTimes struct {
	at  time.Time
	cpu []time.Duration
}

func timesOf(procs []*launcher.Process) (cpuTimes, error) {
	t := cpuTimes{at: time.Now()}
	for _, p := range procs {
		c, err := cpuOf(p)
		if err != nil {
			return t, err
		}
		t.cpu = append(t.cpu, c)
	}
	return t, nil
}

// busiest returns the highest CPU usage of any process since an earlier snapshot, in percent of one
// core.
func (t cpuTimes) busiest(since cpuTimes) float64 {
	var most time.Duration
	for i := range t.cpu {
		most = max(most, t.cpu[i]-since.cpu[i])
	}
	return 100 * float64(most) / float64(t.at.Sub(since.at))
}
