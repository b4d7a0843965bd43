package ports

import (
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftsentinel/raftsentinel/api/access"
)

const (
	// maxClients bounds the connections to the Sentinel port, and to the gRPC port, maxHTTP those to the HTTP port, however many descriptors there are.
	maxClients     = 16000
	maxHTTPClients = 4000
)

// Budget are shared by the node's own work and its clients. Three quarters of the limit, less one for each instance that is probed, are for clients of all
// ports together. So whatever they take, a quarter of the limit is left for probes that begin, for Raft, orders to Redis and files. A port whose share
// others have taken can count on a 64th of the limit.
type Budget struct {
	Limit int
	// probed counts the instances. It is asked once a second.
	Probed             func() int
	instances          atomic.Int64
	instancesCountedAt atomic.Int64 // in Unix seconds
	// sentinel, grpc and proxies count the descriptors that the clients of each have.
	Sentinel, GRPC, Proxies func() int
}

// DescriptorLimit is how many the process may have.
func DescriptorLimit() int {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		return 1024
	}
	return int(min(limit.Cur, 1<<22))
}

// available is how many descriptors the clients of a port may have now, of which own are counted by taken.
func (d *Budget) available(taken func() int) int {
	if now := time.Now().Unix(); d.instancesCountedAt.Swap(now) != now {
		d.instances.Store(int64(d.Probed()))
	}
	others := d.Sentinel() + d.GRPC() + d.Proxies() - taken()
	return max(d.Limit*3/4-int(d.instances.Load())-others, d.Limit/64, 1)
}

// ProxyClients is how many clients the proxies may have now: they take two descriptors each, and have half of all at most.
func (d *Budget) ProxyClients() int { return max(1, min(d.Limit/2, d.available(d.Proxies))/2) }

// httpClients is how many connections the HTTP port may have. Clients of other ports take none of them: whoever gets no answer there may restart the node.
func (d *Budget) httpClients() int { return max(1, min(d.Limit/32, maxHTTPClients)) }

// places are those of the clients of each port.
type Limiters struct{ Sentinel, GRPC, HTTP *access.Places }

func (d *Budget) Limiters(log *slog.Logger) Limiters {
	spare := max(1, d.Limit/64)
	return Limiters{
		Sentinel: access.NewPlaces("sentinel", func() int { return min(maxClients, d.available(d.Sentinel)) }, spare, log),
		GRPC:     access.NewPlaces("grpc", func() int { return min(maxClients, d.available(d.GRPC)) }, spare, log),
		HTTP:     access.NewPlaces("http", d.httpClients, spare, log),
	}
}
