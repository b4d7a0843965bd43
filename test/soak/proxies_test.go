package soak

import (
	"context"
	"errors"
	"fmt"

	"github.com/redis/go-redis/v9"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// churnProxies adds a proxy on all nodes, writes through it, and removes it while the clients are
// connected.
func churnProxies(ctx context.Context, l *fixture) (int, error) {
	const n = 9
	clients := make([]*redis.Client, n)
	for i := range clients {
		clients[i] = redis.NewClient(lab.Plain(fmt.Sprintf("%s:%d", hosts[i%len(hosts)], l.sparePort)))
		defer func() { _ = clients[i].Close() }()
	}
	if _, err := l.nextNode().Admin.AddProxy(ctx,
		&sentinelv1.AddProxyRequest{
			Proxy: &sentinelv1.Proxy{Name: lab.MasterName, Port: uint32(l.sparePort)},
		}); err != nil {
		return 0, err
	}
	err := runConcurrently(n, func(i int) error {
		return lab.Poll.Until(ctx, func(ctx context.Context) error {
			return clients[i].Set(ctx, "through", "a proxy", 0).Err()
		})
	})
	_, removed := l.nextNode().Admin.RemoveProxy(ctx, &sentinelv1.RemoveProxyRequest{Port: uint32(l.sparePort)})
	return n, errors.Join(err, removed)
}
