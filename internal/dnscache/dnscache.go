// Package dnscache keeps the last known addresses of host names, for use during a DNS outage.
//
// While DNS responds, every connection uses a new lookup. A recreated pod has a new address, and
// its old address may belong to another pod, so a cached address is only a last resort.
package dnscache

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// lookupWait is how long a connection waits for DNS if an address of the host is already known.
const lookupWait = 200 * time.Millisecond

// LookupFunc returns the IP addresses of a host name, as [net.Resolver.LookupHost] does.
type LookupFunc = func(ctx context.Context, host string) ([]string, error)

// DialFunc opens a connection, as [net.Dialer.DialContext] does.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Cache is safe for concurrent use. [Cache.Run] keeps its addresses current.
type Cache struct {
	lookup LookupFunc

	mu    sync.Mutex
	hosts map[string]entry
}

// entry holds the results of the lookups of one host name.
type entry struct {
	// answered is set once DNS has responded. ips is the last response, which is empty if the name
	// does not exist.
	answered bool
	ips      []string
	// skipUntil is the time until which connections do not wait for DNS, because a lookup failed.
	skipUntil time.Time
	// failure is the error of the last background lookup, unless DNS has responded since.
	failure error
}

// New returns an empty cache.
func New(lookup LookupFunc) *Cache { return &Cache{lookup: lookup, hosts: map[string]entry{}} }

// IsNotFound reports whether DNS responded that a name does not exist.
func IsNotFound(err error) bool {
	dns, ok := errors.AsType[*net.DNSError](err)
	return ok && dns.IsNotFound
}

// Resolve returns the address to dial for HOST:PORT. knownIP is an address of the host from another
// source, or "". During an outage, knownIP is used unless the last DNS response contradicts it.
func (c *Cache) Resolve(ctx context.Context, address, knownIP string) (string, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil || isIP(host) {
		return address, err
	}
	ips, _, err := c.addresses(ctx, host, knownIP)
	if len(ips) != 1 {
		return address, err // given the name, the dialer tries all of its addresses
	}
	return net.JoinHostPort(ips[0], port), nil
}

// Dialer returns a dial function that passes the result of [Cache.Resolve] to dial.
func (c *Cache) Dialer(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		address, err := c.Resolve(ctx, address, "")
		if err != nil {
			return nil, err
		}
		return dial(ctx, network, address)
	}
}

// UseKnownIP reports whether ip should be used in place of host: DNS is failing, and its last
// response does not contradict ip. It waits for at most lookupWait.
func (c *Cache) UseKnownIP(ctx context.Context, host, ip string) bool {
	if ip == "" || c.get(host).fallback(ip) != ip {
		return false
	}
	ips, cached, _ := c.addresses(ctx, host, ip)
	return cached && ips[0] == ip
}

// Failures returns the errors of the background lookups that are failing, by host name. A response
// that a name does not exist is not a failure.
func (c *Cache) Failures() map[string]error {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := map[string]error{}
	for host, e := range c.hosts {
		if e.failure != nil {
			out[host] = e.failure
		}
	}
	return out
}

// addresses looks up a host. If DNS fails or is slow, it returns one last known address and sets
// cached. If no address is known, it waits for DNS for as long as ctx allows.
func (c *Cache) addresses(ctx context.Context, host, knownIP string) (ips []string, cached bool, err error) {
	e := c.get(host)
	last, limited := e.fallback(knownIP), ctx
	if last != "" {
		if time.Now().Before(e.skipUntil) {
			return []string{last}, true, nil
		}
		wait := lookupWait
		if end, ok := ctx.Deadline(); ok {
			wait = min(wait, time.Until(end)/2)
		}
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, wait)
		defer cancel()
	}
	ips, err = c.lookup(limited, host)
	if ctx.Err() != nil { // the caller gave up, which is no evidence about DNS
		return ips, false, err
	}
	if answered := c.record(host, ips, err, false); answered || last == "" {
		return ips, false, err
	}
	return []string{last}, true, nil
}

// fallback returns the address to use during an outage, or "" if there is none.
func (e entry) fallback(knownIP string) string {
	switch {
	case !e.answered, slices.Contains(e.ips, knownIP):
		return knownIP
	case len(e.ips) > 0:
		return e.ips[0]
	}
	return ""
}

func (c *Cache) get(host string) entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.hosts[host]
}

// record stores the result of a lookup, and reports whether DNS responded.
func (c *Cache) record(host string, ips []string, err error, background bool) (answered bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil || IsNotFound(err) {
		c.hosts[host] = entry{answered: true, ips: ips}
		return true
	}
	e := c.hosts[host]
	e.skipUntil = time.Now().Add(refreshInterval + refreshTimeout)
	if background {
		e.failure = err
	}
	c.hosts[host] = e
	return false
}

// retain forgets all hosts except the given ones, which must be sorted.
func (c *Cache) retain(hosts []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.hosts, func(host string, _ entry) bool {
		_, found := slices.BinarySearch(hosts, host)
		return !found
	})
}

func isIP(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil
}
