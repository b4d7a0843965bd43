package soak

import (
	"context"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/test/lab"
)

// churnReloads moves the Sentinel port of every node to another port and back.
func churnReloads(ctx context.Context, l *fixture) (int, error) {
	return 2 * len(l.nodes), runConcurrently(len(l.nodes), func(i int) error {
		n := l.nodes[i]
		for _, change := range []struct{ line, addr string }{
			{fmt.Sprintf("port %d", l.sparePort), fmt.Sprintf("%s:%d", hosts[i], l.sparePort)},
			{"", n.Addr()},
		} {
			if err := n.configure(change.line); err != nil {
				return err
			}
			if err := lab.Poll.Until(ctx, func(ctx context.Context) error {
				c := redis.NewClient(lab.Plain(change.addr))
				defer func() { _ = c.Close() }()
				return c.Ping(ctx).Err()
			}); err != nil {
				return fmt.Errorf("%s at %s: %w: %s", n.Name(), change.addr, err, strings.TrimSpace(n.Log(500)))
			}
		}
		return nil
	})
}
