package scale

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/harness"
)

// clockTick is the kernel's unit of CPU time, 1/USER_HZ. USER_HZ is 100 on every Linux platform
// that Go supports.
const clockTick = 10 * time.Millisecond

// cpuOf returns the user and system CPU time of a process (proc(5), stat).
func cpuOf(p *harness.Process) (time.Duration, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.PID()))
	if err != nil {
		return 0, err
	}
	// The program name is in parentheses and may contain spaces.
	_, rest, _ := strings.Cut(string(text), ") ")
	fields := strings.Fields(rest)
	if len(fields) < 13 {
		return 0, fmt.Errorf("stat of %s: %q", p.Name(), text)
	}
	var ticks int64
	for _, f := range fields[11:13] {
		n, err := strconv.ParseInt(f, 10, 64)
		if err != nil {
			return 0, err
		}
		ticks += n
	}
	return time.Duration(ticks) * clockTick, nil
}

// memoryOf returns the resident memory of a process in bytes (proc(5), statm).
func memoryOf(p *harness.Process) (float64, error) {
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
func maxMemory(procs []*harness.Process) (float64, error) {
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

func timesOf(procs []*harness.Process) (cpuTimes, error) {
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
