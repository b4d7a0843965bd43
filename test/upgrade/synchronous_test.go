package upgrade

import (
	"context"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/writer"
)

// redisUser is created on the master only. It reaches the other instances through replicate-users.
const redisUser = "shop"

// synchronousGroup is a group in strict synchronous mode with replicated users. Its writers use the nodes' proxies.
type synchronousGroup struct {
	*group
	writers []*writer.Writer
}

// addProxies configures a proxy for the named master on each node, and returns their addresses. The nodes must not have
// started yet.
func (c *cluster) addProxies(master string) (addrs []string) {
	c.t.Helper()
	for _, n := range c.nodes {
		port := must(c.lab.Port())(c.t)
		if err := n.AppendConfig(fmt.Sprintf("proxy %s %d", master, port)); err != nil {
			c.t.Fatal(err)
		}
		addrs = append(addrs, fmt.Sprintf("127.0.0.1:%d", port))
	}
	return addrs
}

// makeSynchronous turns on synchronous mode and replicate-users for g, and starts a writer on each of its proxies.
func (c *cluster) makeSynchronous(g *group, proxies []string) *synchronousGroup {
	c.t.Helper()
	ctx := c.t.Context()
	if code, out, errs := c.ctl("set", g.Name, "sync-replication=strict", "replicate-users=yes", "--yes"); code != 0 {
		c.t.Fatalf("set exited with %d; want 0\n%s%s", code, out, errs)
	}
	rules := []string{"on", ">" + password, "~*", "+@read", "+@write", "+@connection"}
	if err := g.master().Client.ACLSetUser(ctx, redisUser, rules...).Err(); err != nil {
		c.t.Fatal(err)
	}
	s := &synchronousGroup{group: g}
	c.waitRedisUser(s)
	for i, addr := range proxies {
		options := writer.Options{Prefix: fmt.Sprint("synchronous", i), Interval: 5 * time.Millisecond}
		w := writer.Start(ctx, options, writer.To(c.lab.Login(addr, redisUser, password)))
		c.t.Cleanup(w.Stop)
		lab.Poll.For(c.t, "the proxy at "+addr+" acknowledges writes", w.Progress(1))
		s.writers = append(s.writers, w)
	}
	return s
}

// waitRedisUser waits until every instance has the replicated user. An instance loses it whenever it restarts.
func (c *cluster) waitRedisUser(s *synchronousGroup) {
	c.t.Helper()
	for _, server := range s.Servers {
		options := lab.Plain(server.Addr())
		options.Username, options.Password = redisUser, password
		client := redis.NewClient(options)
		lab.Poll.For(c.t, server.Name()+" has the user "+redisUser, func(ctx context.Context) error {
			return client.Ping(ctx).Err()
		})
		_ = client.Close()
	}
}

// checkNothingLost stops the writers, and checks that the group has kept its user and every acknowledged write.
func (c *cluster) checkNothingLost(s *synchronousGroup) {
	c.t.Helper()
	c.waitRedisUser(s)
	if len(s.masters) == 1 {
		c.t.Errorf("%s has never failed over, so the test shows nothing", s.Name)
	}
	acknowledged := 0
	for _, w := range s.writers {
		lab.Poll.For(c.t, "each proxy acknowledges writes", w.Progress(1))
		w.Stop()
		missing := must(writer.Missing(c.t.Context(), s.master().Client, w.Acknowledged()))(c.t)
		if len(missing) > 0 {
			c.t.Errorf("%s has lost %d of %d acknowledged writes, beginning with %s", s.Name, len(missing), w.Count(),
				missing[0].Key)
		}
		acknowledged += w.Count()
	}
	c.t.Logf("synchronous mode acknowledged %d writes during %d failovers", acknowledged, len(s.masters)-1)
}
