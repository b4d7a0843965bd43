//go:build failpoints

package executor

import (
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/procedure"
)

// stopTime is how long the kernel may take to stop all threads.
const stopTime = 10 * time.Millisecond

// armed holds the failpoints that have not been reached yet, in order.
var armed = struct {
	sync.Mutex
	points []string
}{points: strings.Split(os.Getenv("SENTINELD_FAILPOINT"), ",")}

// hit kills or freezes the process if p is the next armed failpoint.
func hit(p procedure.Point) {
	armed.Lock()
	defer armed.Unlock() // no other goroutine passes a point in the meantime
	if len(armed.points) == 0 {
		return
	}
	name, how, _ := strings.Cut(armed.points[0], ":")
	if name != string(p) {
		return
	}
	armed.points = armed.points[1:]
	signal := syscall.SIGKILL
	if how == "freeze" {
		signal = syscall.SIGSTOP
	}
	if err := syscall.Kill(os.Getpid(), signal); err != nil {
		panic("failpoint " + name + ": " + err.Error())
	}
	if signal == syscall.SIGKILL {
		select {}
	}
	// Another thread may receive the signal first, and this one must not continue until then.
	time.Sleep(stopTime)
}
