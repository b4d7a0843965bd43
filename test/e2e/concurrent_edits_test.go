package e2e

import (
	"context"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"google.golang.org/grpc/metadata"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestConcurrentEditsThroughTwoNodesAreBothApplied edits one user and one master's renamed commands
// through two nodes at the same time. A third node must then have both edits.
func TestConcurrentEditsThroughTwoNodesAreBothApplied(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("m", steady)
	ctx, reader := t.Context(), l.Nodes[2]
	// This waits for the feature level.
	s.setOption("quarantine", &sentinelv1.MasterOptions{Quarantine: new(true)})
	// Renamed commands are secrets, so the edits need credentials.
	l.ctl(reader, 0, "user", "set", "admin", "on", ">door", "+@all")
	var clients []*redis.Client
	for _, n := range l.Nodes[:2] {
		o := lab.Plain(n.Addr())
		o.Username, o.Password = "admin", "door"
		c := redis.NewClient(o)
		t.Cleanup(func() { _ = c.Close() })
		l.eventually("the node has the user", waitLimit, func(ctx context.Context) error { return c.Ping(ctx).Err() })
		clients = append(clients, c)
	}
	ctx = metadata.AppendToOutgoingContext(ctx, "authorization",
		"Basic "+base64.StdEncoding.EncodeToString([]byte("admin:door")))
	together := func(commands ...[]any) {
		t.Helper()
		l.must(lab.Each([]int{0, 1}, func(i int) error { return clients[i].Do(ctx, commands[i]...).Err() }))
	}
	for round := range 10 {
		a, b := fmt.Sprint("a", round), fmt.Sprint("b", round)

		together([]any{"ACL", "SETUSER", "app", "&" + a}, []any{"ACL", "SETUSER", "app", "&" + b})
		// Unlike ListUsers, a dry run reads the committed state.
		user, err := reader.Admin.SetUser(ctx, &sentinelv1.SetUserRequest{Name: "app", ValidateOnly: true})
		l.must(err)
		if got := user.GetUser().GetRules(); !strings.Contains(got, "&"+a) || !strings.Contains(got, "&"+b) {
			t.Errorf("got the rules %q; want the channels %s and %s", got, a, b)
		}

		together([]any{"SENTINEL", "SET", s.Name, "rename-command", "script", a},
			[]any{"SENTINEL", "SET", s.Name, "rename-command", "slowlog", b})
		m, err := reader.Masters.GetMaster(ctx, &sentinelv1.GetMasterRequest{Name: s.Name})
		l.must(err)
		if got := m.GetMaster().GetOptions().GetRenameCommand(); got["script"] != a || got["slowlog"] != b {
			t.Errorf("got the renamed commands %v; want %s and %s", got, a, b)
		}
	}
}
