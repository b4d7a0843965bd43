package probe

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

// BenchmarkInstance measures the heap, stack and goroutines per probed instance over real sockets.
// The cost of the simulated instance's side is measured first and subtracted.
func BenchmarkInstance(b *testing.B) {
	const groups = 500
	n := fakeredis.NewNet()
	defer n.Close()
	ports := map[string]string{}
	for i := range groups {
		a := fmt.Sprintf("10.1.%d.%d:6379", i/200, 1+i%200)
		l, err := n.Add(a).Listen()
		if err != nil {
			b.Fatal(err)
		}
		ports[a] = l.String()
	}
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		var d net.Dialer
		return d.DialContext(ctx, network, ports[addr])
	}
	serving, served := servingCost(b, dial, ports)
	for b.Loop() {
		cluster := newFakeCluster(b)
		f, err := New(Options{
			Cluster: cluster, Dialer: redisconn.Dialer{DialContext: dial}, Log: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			b.Fatal(err)
		}
		for a := range ports {
			cluster.monitor(a, a)
		}
		before, running := memory()
		ctx, cancel := context.WithCancel(b.Context())
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			_ = f.Run(ctx)
		}()
		for a := range ports {
			for o, _ := f.Observe(addrOf(a)); o.Info == nil; o, _ = f.Observe(addrOf(a)) {
				select {
				case <-f.Changed():
				case <-time.After(10 * time.Millisecond):
				}
			}
		}
		after, now := memory()
		b.ReportMetric(float64(after-before-serving)/groups, "B/instance")
		b.ReportMetric(float64(now-running-served)/groups, "goroutines/instance")
		cancel()
		<-ended
	}
}

// servingCost measures one connection to each instance: the simulated side plus a bare client
// socket.
func servingCost(
	b *testing.B,
	dial func(context.Context, string, string) (net.Conn, error),
	ports map[string]string,
) (int64, int) {
	before, running := memory()
	var conns []net.Conn
	for a := range ports {
		c, err := dial(b.Context(), "tcp", a)
		if err != nil {
			b.Fatal(err)
		}
		conns = append(conns, c)
		fmt.Fprint(c, "INFO replication\r\n")
		if _, err := c.Read(make([]byte, 4096)); err != nil {
			b.Fatal(err)
		}
	}
	after, now := memory()
	for _, c := range conns {
		_ = c.Close()
	}
	return after - before, now - running
}

// memory returns the heap and stack bytes in use, and the number of goroutines.
func memory() (bytes int64, goroutines int) {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc + m.StackInuse), runtime.NumGoroutine()
}
