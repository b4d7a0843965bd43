package soak

import (
	"context"
	"fmt"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

// churnMasters adds and removes masters. Some are healthy, some accept connections but never
// respond, and some are down.
func churnMasters(ctx context.Context, l *fixture) (int, error) {
	const n = 30
	net := l.newFakeNet()
	defer net.Close()
	return n, runConcurrently(n, func(i int) error {
		k := l.next()
		r := net.Add(address(6, k) + ":6379")
		if i%3 > 0 {
			if err := r.ListenHere(); err != nil {
				return err
			}
		}
		if i%3 == 1 {
			r.Hang()
		}
		name := fmt.Sprintf("gone%d", k)
		if err := l.monitor(ctx, name, r.Addr().Host); err != nil {
			return err
		}
		// Remove the master at varying stages of a probe.
		time.Sleep(time.Duration(k%70) * 10 * time.Millisecond)
		return l.remove(ctx, name)
	})
}

// newFakeNet returns a uniquely named network of fake servers, so that they are not mistaken for
// earlier servers at a new address.
func (l *fixture) newFakeNet() *fakeredis.Net { return fakeredis.NewNetNamed(fmt.Sprint(l.next())) }

// monitor starts monitoring a master at port 6379 of host.
func (l *fixture) monitor(ctx context.Context, name, host string) error {
	quorum, after := int32(2), int64(300)
	_, err := l.nextNode().Admin.MonitorMaster(ctx, &sentinelv1.MonitorMasterRequest{
		Name: name, Address: &sentinelv1.Address{Host: host, Port: 6379},
		Options: &sentinelv1.MasterOptions{Quorum: &quorum, DownAfterMs: &after}, Force: true,
	})
	return err
}

func (l *fixture) remove(ctx context.Context, name string) error {
	_, err := l.nextNode().Admin.RemoveMaster(ctx, &sentinelv1.RemoveMasterRequest{Name: name})
	return err
}

// address returns one of 62,500 addresses in 127.network.0.0/16. Each address stands for a separate
// machine.
func address(network, n int) string {
	return fmt.Sprintf("127.%d.%d.%d", network, n/250%250, n%250+1)
}
