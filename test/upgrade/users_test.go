package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

const (
	password = "a-long-secret"
	fileUser = "app"
)

// startLogins looks up a master as fileUser at every node until the test ends.
func (c *cluster) startLogins() {
	for _, n := range c.nodes {
		client := c.lab.Login(n.Addr(), fileUser, password)
		c.background(func(ctx context.Context) { c.witness.logIn(ctx, n, client, c.groups[0]) })
	}
}

// logIn repeatedly looks up a master as the user from a node's configuration file. A starting node
// may refuse connections, but must never reject this user.
func (w *witness) logIn(ctx context.Context, n *node, client *redis.Client, s *group) {
	for ; ctx.Err() == nil; wait.Sleep(ctx, 20*time.Millisecond) {
		_, err := lab.LookUp(ctx, client, s.Name)
		if err != nil &&
			slices.ContainsFunc([]string{"WRONGPASS", "NOPERM", "NOAUTH"}, func(p string) bool {
				return strings.HasPrefix(err.Error(), p)
			}) {
			w.fault("%s rejects the user from its configuration file: %v", n.Name(), err)
		}
	}
}

// checkClusterUsers creates cluster users at each node, and checks that they can authenticate at every node.
func (c *cluster) checkClusterUsers() {
	c.t.Helper()
	for i, n := range c.nodes {
		user := fmt.Sprintf("ada-%d-%d", c.kills, i)
		err := n.Client.Do(c.t.Context(), "ACL", "SETUSER", user, "on", ">"+password, "+@all").Err()
		code, _, errs := c.ctl("user", "set", user+"-ctl", "on", ">"+password, "+@all")
		if err != nil || code != 0 {
			c.t.Errorf("%s: ACL SETUSER: %v; user set: exit %d: %s; want no error and 0", n.Name(), err, code, errs)
		}
		for _, at := range c.nodes {
			c.lookUpAs(at, user)
			c.lookUpAs(at, user+"-ctl")
		}
	}
}

// lookUpAs waits until the user can look up a master at a node.
func (c *cluster) lookUpAs(n *node, user string) {
	c.t.Helper()
	client := c.lab.Login(n.Addr(), user, password)
	defer func() { _ = client.Close() }()
	lab.Poll.For(c.t, user+" can look up a master at "+n.Name(), func(ctx context.Context) error {
		at, err := lab.LookUp(ctx, client, c.groups[0].Name)
		if err == nil && at != c.groups[0].master().Addr() {
			err = fmt.Errorf("got %s", at)
		}
		return err
	})
}
