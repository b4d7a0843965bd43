package goredis

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/raftsentinel/raftsentinel/api/client"
)

// dialTimeout is go-redis's own default.
const dialTimeout = 5 * time.Second

// By default, go-redis retries a command three times and waits at least 8 ms before each retry.
// This client learns the new master as soon as a switch is committed, so it retries sooner, and
// therefore needs more retries.
const (
	minRetryBackoff = time.Millisecond
	maxRetries      = 10
)

// Client is a [redis.Client] that tracks one master. It supports all go-redis features. Use the
// embedded Client field if you need a *redis.Client.
type Client struct {
	*redis.Client
	tracker *masterTracker
}

// New returns a client for the named master and tracks that master until [Client.Close] is called.
// New does not block. The first command waits until the cluster has reported the master's address.
// A nil opt is treated as the zero value.
//
// All options in opt apply, except those that select the server. Network and Addr are ignored, and
// Dialer is called with the master's address. Maintenance notifications, which a server uses to
// redirect its clients, are disabled.
//
// A command that needs a connection waits up to DialTimeout for a master to accept it, even during
// an outage or a failover. go-redis retries this up to MaxRetries times. Set DialTimeout higher
// than the master's down-after-milliseconds, and use contexts to limit individual commands.
//
// DialerRetries defaults to 1, because the dialer does its own retrying. MinRetryBackoff defaults
// to 1 ms and MaxRetries to 10, so that commands wait no longer than a switchover takes.
//
// The client keeps using the last known master if the cluster has no leader, is unreachable, or no
// longer monitors the master.
func New(cluster *client.Client, master string, opt *redis.Options) *Client {
	var o redis.Options
	if opt != nil {
		o = *opt
	}
	if o.DialTimeout <= 0 {
		o.DialTimeout = dialTimeout
	}
	if o.DialerRetries == 0 {
		o.DialerRetries = 1
	}
	if o.MinRetryBackoff == 0 {
		o.MinRetryBackoff = minRetryBackoff
	}
	if o.MaxRetries == 0 {
		o.MaxRetries = maxRetries
	}
	f := newMasterTracker(cluster, master, dialer(&o), o.DialTimeout)
	o.Network, o.Addr, o.Dialer = "tcp", master, f.dial
	o.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
	c := &Client{Client: redis.NewClient(&o), tracker: f}
	c.AddHook(errorHook{f})
	f.start()
	return c
}

// Close closes the connections and stops the watch. It does not close the [client.Client], which
// belongs to the caller.
func (c *Client) Close() error {
	err := c.Client.Close()
	c.tracker.stop()
	return err
}

// dialer returns opt.Dialer if it is set. Otherwise it returns a dial function with TCP keepalives,
// which uses TLS if opt has a TLSConfig.
func dialer(opt *redis.Options) func(ctx context.Context, network, addr string) (net.Conn, error) {
	if opt.Dialer != nil {
		return opt.Dialer
	}
	d := &net.Dialer{
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: 30 * time.Second, Interval: 5 * time.Second, Count: 3},
	}
	if opt.TLSConfig != nil {
		return (&tls.Dialer{NetDialer: d, Config: opt.TLSConfig}).DialContext
	}
	return d.DialContext
}
