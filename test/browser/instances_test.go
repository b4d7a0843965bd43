package browser

import (
	"context"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
)

// TestDashboardListsInstancesByHost checks the page of instances while a host dies and returns.
func TestDashboardListsInstancesByHost(t *testing.T) {
	t.Parallel()
	_, site, nodes := newGroup(t)
	far, err := site.Group.Add(launcher.RedisOptions{
		Host: "127.0.0.2", ReplicaOf: site.Master.At, Config: []string{"maxmemory 64mb", "replica-priority 0"},
	})
	if err == nil {
		err = far.Start(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	runScenario(t, "instances", "http://"+nodes.Nodes[0].HTTPAddr(), map[string]func(context.Context) (string, error){
		"kill":  func(context.Context) (string, error) { return "", far.Kill() },
		"start": func(ctx context.Context) (string, error) { return "", far.Start(ctx) },
	})
}
