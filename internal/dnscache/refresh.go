package dnscache

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// refreshInterval is the pause between two rounds of lookups. With many names, the pause is
	// pausePerHost for each name instead, which limits the load on the DNS server.
	refreshInterval = 3 * time.Second
	pausePerHost    = 20 * time.Millisecond
	// refreshTimeout exceeds the 5 s after which resolvers retry, so that one lost packet or one
	// dead server does not count as an outage.
	refreshTimeout = 6 * time.Second
	// refreshParallel limits the number of concurrent lookups.
	refreshParallel = 16
)

// Run looks up the names that hosts returns, and forgets all other names, periodically until ctx is
// done. hosts returns a new slice, which may contain duplicates, empty strings and IP addresses.
func (c *Cache) Run(ctx context.Context, hosts func() []string) {
	for ctx.Err() == nil {
		names := slices.DeleteFunc(hosts(), func(host string) bool { return host == "" || isIP(host) })
		slices.Sort(names)
		names = slices.Compact(names)
		c.retain(names)
		var each errgroup.Group
		each.SetLimit(refreshParallel)
		for _, host := range names {
			each.Go(func() error {
				limited, cancel := context.WithTimeout(ctx, refreshTimeout)
				defer cancel()
				if ips, err := c.lookup(limited, host); ctx.Err() == nil {
					c.record(host, ips, err, true)
				}
				return nil
			})
		}
		_ = each.Wait() // failures are recorded
		select {
		case <-ctx.Done():
		case <-time.After(max(refreshInterval, time.Duration(len(names))*pausePerHost)):
		}
	}
}
