package ports

import (
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftsentinel/raftsentinel/api/access"
)

const (
	// maxClients limits the connections to the Sentinel port and to the gRPC port, each.
	// maxHTTPClients limits those to the HTTP port. Both apply however many descriptors there are.
	maxClients     = 16000
	maxHTTPClients = 4000
)

// Budget divides the process's file descriptors between the node's own work and its clients.
//
// The clients of the Sentinel, gRPC and proxy ports share three quarters of Limit, minus one
// descriptor per probed instance. The remaining quarter is left for new probes, Raft, commands to
// Redis and files. Each port can use 1/64 of Limit even if other ports have taken its share.
type Budget struct {
	Limit int
	// Probed returns the number of probed instances. It is called at most once a second.
	Probed             func() int
	instances          atomic.Int64
	instancesCountedAt atomic.Int64 // Unix time in seconds
	// Sentinel, GRPC and Proxies return the number of descriptors that their clients use.
	Sentinel, GRPC, Proxies func() int
}

// DescriptorLimit returns how many file descriptors the process may open, or 1024 if that is
// unknown.
func DescriptorLimit() int {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		return 1024
	}
	return int(min(limit.Cur, 1<<22))
}

// available returns how many descriptors the clients of one port may use in total at the moment.
// taken returns how many they already use.
func (d *Budget) available(taken func() int) int {
	if now := time.Now().Unix(); d.instancesCountedAt.Swap(now) != now {
		d.instances.Store(int64(d.Probed()))
	}
	others := d.Sentinel() + d.GRPC() + d.Proxies() - taken()
	return max(d.Limit*3/4-int(d.instances.Load())-others, d.Limit/64, 1)
}

// ProxyClients returns the current client limit of all proxies together. Each client uses two
// descriptors, and the proxies get at most half of Limit.
func (d *Budget) ProxyClients() int { return max(1, min(d.Limit/2, d.available(d.Proxies))/2) }

// httpClients returns the connection limit of the HTTP port. It does not depend on the other ports,
// because an unanswered health check may get the node restarted.
func (d *Budget) httpClients() int { return max(1, min(d.Limit/32, maxHTTPClients)) }

// Limiters holds the connection limiter of each port.
type Limiters struct{ Sentinel, GRPC, HTTP *access.Limiter }

// Limiters creates the connection limiters that enforce the budget.
func (d *Budget) Limiters(log *slog.Logger) Limiters {
	spare := max(1, d.Limit/64)
	return Limiters{
		Sentinel: access.NewLimiter("sentinel", func() int {
			return min(maxClients, d.available(d.Sentinel))
		}, spare, log),
		GRPC: access.NewLimiter("grpc", func() int { return min(maxClients, d.available(d.GRPC)) }, spare, log),
		HTTP: access.NewLimiter("http", d.httpClients, spare, log),
	}
}
