package soak

import (
	"context"
	"errors"
	"fmt"

	"github.com/redis/go-redis/v9"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// proxies of all nodes are opened, lead clients to the master, and are closed while those are connected.
func proxies(ctx context.Context, l *life) (int, error) {
	const n = 9
	clients := make([]*redis.Client, n)
	for i := range clients {
		clients[i] = redis.NewClient(lab.Plain(fmt.Sprintf("%s:%d", hosts[i%len(hosts)], l.spare)))
		defer func() { _ = clients[i].Close() }()
	}
	if _, err := l.any().Admin.AddProxy(ctx, &sentinelv1.AddProxyRequest{Proxy: &sentinelv1.Proxy{Name: lab.MasterName, Port: uint32(l.spare)}}); err != nil {
		return 0, err
	}
	err := each(n, func(i int) error {
		return lab.Poll.Until(ctx, func(ctx context.Context) error { return clients[i].Set(ctx, "through", "a proxy", 0).Err() })
	})
	_, removed := l.any().Admin.RemoveProxy(ctx, &sentinelv1.RemoveProxyRequest{Port: uint32(l.spare)})
	return n, errors.Join(err, removed)
}
