package soak

import (
	"context"
	"errors"
	"fmt"

	"github.com/redis/go-redis/v9"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// churnUsers creates users, authenticates and subscribes as each, and removes them while they are
// connected.
func churnUsers(ctx context.Context, l *fixture) (int, error) {
	const n = 20
	return n, runConcurrently(n, func(int) error {
		name := fmt.Sprintf("user%d", l.next())
		if _, err := l.nextNode().Admin.SetUser(ctx,
			&sentinelv1.SetUserRequest{Name: name, Rules: []string{"on", ">secret", "+@all", "&*"}}); err != nil {
			return err
		}
		o := lab.Plain(l.nextNode().Addr())
		o.Username, o.Password = name, "secret"
		c := redis.NewClient(o)
		defer func() { _ = c.Close() }()
		if err := lab.Poll.Until(ctx, func(ctx context.Context) error { return c.Ping(ctx).Err() }); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		s := c.Subscribe(ctx, "*")
		defer func() { _ = s.Close() }()
		_, err := s.Receive(ctx)
		_, removed := l.nextNode().Admin.RemoveUser(ctx, &sentinelv1.RemoveUserRequest{Name: name})
		return errors.Join(err, removed)
	})
}
