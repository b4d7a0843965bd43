package browser

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/api/client"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// changingGroup changes the best replica and the master of a site.
type changingGroup struct {
	*lab.Site
	admin sentinelv1.AdminServiceClient
}

// best returns the address of the replica that a switchover would promote.
func (g changingGroup) best(ctx context.Context) (at string, err error) {
	err = lab.Poll.Until(ctx, func(ctx context.Context) error {
		x, err := g.admin.ExplainMaster(ctx, &sentinelv1.ExplainMasterRequest{Name: lab.MasterName})
		if at = client.HostPort(x.GetPlannedWinner()); err == nil && !x.GetCanSwitchover() {
			return fmt.Errorf("no switchover is possible: %v", x.GetSwitchoverBlockers())
		}
		return err
	})
	return at, err
}

// setPriorityOfBest gives the best replica another priority, and returns that replica once another one is the best.
// It also moves the offsets.
func (g changingGroup) setPriorityOfBest(ctx context.Context, priority string) (*lab.Server, error) {
	before, err := g.best(ctx)
	if err != nil {
		return nil, err
	}
	replica := g.Group.Server(before)
	if err := replica.Client.ConfigSet(ctx, "replica-priority", priority).Err(); err != nil {
		return nil, err
	}
	if err := g.Master.Client.Incr(ctx, "counter").Err(); err != nil {
		return nil, err
	}
	return replica, lab.Poll.Until(ctx, func(ctx context.Context) error {
		now, err := g.best(ctx)
		if now == before {
			return fmt.Errorf("%s is still the best replica", now)
		}
		return err
	})
}

// awaitNewMaster waits until the cluster has replaced the master, and returns the new address.
func (g changingGroup) awaitNewMaster(ctx context.Context, node *lab.Node) (at string, err error) {
	err = lab.Poll.Until(ctx, func(ctx context.Context) error {
		m, err := node.Master(ctx, lab.MasterName)
		if at = client.HostPort(m.GetAddress()); at == g.Master.At {
			return fmt.Errorf("%s is still the master", at)
		}
		return err
	})
	return at, err
}

// failoverKinds lists the kinds of all failovers, newest first.
func (g changingGroup) failoverKinds(ctx context.Context) (string, error) {
	all, err := g.admin.ListFailovers(ctx, &sentinelv1.ListFailoversRequest{})
	var kinds []string
	for _, f := range all.GetFailovers() {
		kinds = append(kinds, strings.ToLower(strings.TrimPrefix(f.GetKind().String(), "FAILOVER_KIND_")))
	}
	return strings.Join(kinds, " "), err
}

// TestConfirmationDoesWhatItsPreviewShowed changes the best replica and the master while a dialog is open.
func TestConfirmationDoesWhatItsPreviewShowed(t *testing.T) {
	t.Parallel()
	_, site, nodes := newGroup(t)
	node := nodes.Nodes[0]
	_, err := node.Admin.SetUser(t.Context(),
		&sentinelv1.SetUserRequest{Name: "ada", Rules: []string{"on", ">orders", "&*", "+@all"}})
	if err != nil {
		t.Fatal(err)
	}
	g := changingGroup{site, node.Admin}
	var excluded *lab.Server
	runScenario(t, "confirmations", "http://"+node.HTTPAddr(), map[string]func(context.Context) (string, error){
		"settle":    func(ctx context.Context) (string, error) { return "", g.Settle(ctx) },
		"failovers": g.failoverKinds,
		"replica": func(ctx context.Context) (string, error) {
			if err := g.Settle(ctx); err != nil {
				return "", err
			}
			return g.best(ctx)
		},
		"outrank": func(ctx context.Context) (string, error) {
			_, err := g.setPriorityOfBest(ctx, "200")
			return "", err
		},
		"exclude": func(ctx context.Context) (_ string, err error) {
			excluded, err = g.setPriorityOfBest(ctx, "0")
			return "", err
		},
		"include": func(ctx context.Context) (string, error) {
			return "", excluded.Client.ConfigSet(ctx, "replica-priority", "100").Err()
		},
		"crash": func(ctx context.Context) (string, error) {
			if err := g.Master.Kill(); err != nil {
				return "", err
			}
			return g.awaitNewMaster(ctx, node)
		},
		"switchover": func(ctx context.Context) (string, error) {
			if err := g.SentinelFailover(ctx); err != nil {
				return "", err
			}
			return g.awaitNewMaster(ctx, node)
		},
	})
}

// TestDashboardVerdictNavigationAndDialogResults checks the verdict's colours, long names, the focus, and a dialog's
// results. The scenario mocks the node.
func TestDashboardVerdictNavigationAndDialogResults(t *testing.T) {
	t.Parallel()
	runScenario(t, "details", "http://dashboard.invalid", nil)
}
