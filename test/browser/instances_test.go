package browser

import (
	"context"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// TestDashboardListsInstancesByHost checks the page of instances while a host dies and returns, and the other
// pages while its replica is dead and in maintenance mode.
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
		"maintain": func(ctx context.Context) (string, error) {
			_, err := nodes.Nodes[0].Admin.StartMaintenance(ctx,
				&sentinelv1.StartMaintenanceRequest{Instance: lab.Address(far.At), Reason: "new memory"})
			return "", err
		},
	})
}
