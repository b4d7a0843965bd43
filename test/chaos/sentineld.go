package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/internal/lostwrites"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// callTimeout limits one call to a node.
const callTimeout = 5 * time.Second

// sentineld is a monitorSystem whose nodes each have a proxy for every group.
type sentineld struct {
	nodes   []*node
	cluster *lab.Cluster
	api     map[*node]*lab.Node
	// ctl is the path of sentinelctl, and endpoints is the value of its --endpoints flag.
	ctl, endpoints string
}

func newSentineld(ctx context.Context, w *world, binary, ctl string) (*sentineld, error) {
	secret := filepath.Join(w.lab.Dir(), "secret")
	if err := os.WriteFile(secret, []byte(strings.Repeat("secret", 8)), 0o600); err != nil {
		return nil, err
	}
	o := launcher.ClusterOptions{Binary: binary, Config: []string{"protected-mode no", "cluster-secret-file " + secret}}
	for _, g := range w.groups {
		o.Config = append(o.Config, fmt.Sprint("proxy ", g.Name, " ", g.proxyPort))
		// Synchronous mode promises nothing to clients that connect to the master directly.
		if !g.guards.synchronous() {
			w.addWriters(g, bySentinel)
		}
		w.addWriters(g, byProxy)
	}
	for _, n := range w.nodes {
		o.Hosts = append(o.Hosts, n.host)
	}
	c, err := w.lab.NewCluster(len(w.nodes), o)
	if err != nil {
		return nil, err
	}
	d := &sentineld{
		nodes: w.nodes, api: map[*node]*lab.Node{}, cluster: c, ctl: ctl, endpoints: strings.Join(c.GRPCAddrs(), ","),
	}
	for i, n := range w.nodes {
		p := c.Nodes[i]
		if err := n.attach(ctx, p.Process, p.Addr(), filepath.Join(p.Dir(), "data")); err != nil {
			return nil, err
		}
		if n.site != noSite {
			if err := p.AppendConfig("zone " + n.site); err != nil {
				return nil, err
			}
		}
		n.client, d.api[n] = p.Client, p
	}
	return d, nil
}

func (d *sentineld) monitor(ctx context.Context, g *group) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	milliseconds := func(guard guards, on int64) *int64 {
		if !g.guards.has(guard) {
			on = 0
		}
		return &on
	}
	options := &sentinelv1.MasterOptions{
		Quorum: new(int32(len(d.nodes)/2 + 1)), DownAfterMs: new(downAfter.Milliseconds()),
		FailoverTimeoutMs: new(failoverTimeout.Milliseconds()),
		// Otherwise a master that fails every few seconds would count as flapping.
		FailoverCooldownMs: new(int64(0)),
		CrashAfterMs:       milliseconds(crashAfter, 500), MaxFailoverLossMs: milliseconds(maxLoss, 1000),
		RestartGuard: new(g.guards.has(restartGuard)), Fence: new(g.guards.has(fence)),
		KeepLostWrites: new(g.guards.has(keepLost)), SyncReplication: new(g.guards.syncMode()),
	}
	if g.home != noSite {
		// These guards are enabled by default.
		options.CrashAfterMs, options.RestartGuard, options.KeepLostWrites = nil, nil, nil
	}
	_, err := d.api[d.nodes[0]].Admin.MonitorMaster(ctx,
		&sentinelv1.MonitorMasterRequest{Name: g.Name, Address: lab.Address(g.master.addr), Options: options})
	return err
}

func (d *sentineld) leader(ctx context.Context, _ *node) (*node, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	leader, err := d.cluster.Leader(ctx)
	if err != nil {
		return nil, err
	}
	return d.nodes[slices.Index(d.cluster.Nodes, leader)], nil
}

func (d *sentineld) transferLeadership(ctx context.Context, from, to *node) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := d.api[from].Cluster.TransferLeadership(ctx, &sentinelv1.TransferLeadershipRequest{Node: to.Name()})
	return err
}

func (d *sentineld) switchover(ctx context.Context, at *node, g *group) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	stream, err := d.api[at].Admin.SwitchoverMaster(ctx, &sentinelv1.SwitchoverMasterRequest{Name: g.Name})
	if err == nil {
		_, err = stream.Recv()
	}
	return err
}

// master returns the committed record of a group, as read through a node.
func (d *sentineld) master(ctx context.Context, at *node, g *group) (*sentinelv1.Master, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	r, err := d.api[at].Masters.GetMaster(ctx,
		&sentinelv1.GetMasterRequest{Name: g.Name, Consistency: sentinelv1.Consistency_CONSISTENCY_LINEARIZABLE})
	return r.GetMaster(), err
}

// checkMembers returns an error unless the in-sync set has want replicas, and none is still joining.
func checkMembers(set *sentinelv1.SyncSet, want int) error {
	replicas := set.GetReplicas()
	if len(replicas) != want || slices.ContainsFunc(replicas, (*sentinelv1.SyncReplica).GetJoining) {
		return fmt.Errorf("the in-sync set has %v, want %d members", replicas, want)
	}
	return nil
}

func (d *sentineld) checkStable(ctx context.Context, g *group, master *server) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for _, n := range d.nodes {
		m, err := d.master(ctx, n, g)
		if err != nil {
			return fmt.Errorf("%s: %w", n.Name(), err)
		}
		if err := errors.Join(g.Stable(m, g.Server(master.addr)), g.Complete(m)); err != nil {
			return fmt.Errorf("%s: %w", n.Name(), err)
		}
		if g.guards.synchronous() {
			if err := checkMembers(m.GetSyncSet(), len(g.servers)-1); err != nil {
				return fmt.Errorf("%s: %w", n.Name(), err)
			}
		}
		for _, in := range m.GetInstances() {
			if in.GetMaintenance() != nil {
				return fmt.Errorf("%s: %v", n.Name(), in)
			}
		}
	}
	q, err := d.api[d.nodes[0]].Admin.CheckQuorum(ctx, &sentinelv1.CheckQuorumRequest{Name: g.Name})
	if err == nil && (!q.GetOk() || int(q.GetUsable()) != len(d.nodes)) {
		return errors.New(q.GetMessage())
	}
	return err
}

// checkFailoverBlocked makes every node probe the group again. It returns an error unless each node
// reports that max-failover-loss-milliseconds or the fence blocks a failover. All nodes are checked
// because any of them may be the leader when the master dies.
func (d *sentineld) checkFailoverBlocked(ctx context.Context, g *group) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return lab.Each(d.nodes, func(n *node) error {
		x, err := d.api[n].Admin.ExplainMaster(ctx,
			&sentinelv1.ExplainMasterRequest{Name: g.Name, Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL})
		if err == nil && !slices.ContainsFunc(x.GetFailoverBlockers(), func(b *sentinelv1.Blocker) bool {
			return strings.Contains(b.GetDetail(), "max-failover-loss-milliseconds") ||
				strings.Contains(b.GetDetail(), "option fence")
		}) {
			return fmt.Errorf("%s reports the failover blockers %v", n.Name(), x.GetFailoverBlockers())
		}
		return err
	})
}

// endHold resumes the group with Enforce if it is held because of a second master, so that its
// instances replicate from the recorded master. It reports whether it ended a hold.
func (d *sentineld) endHold(ctx context.Context, g *group) bool {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	api := d.api[d.nodes[0]]
	// After an error, the reason is empty.
	m, _ := api.Masters.GetMaster(ctx, &sentinelv1.GetMasterRequest{Name: g.Name})
	if why := m.GetMaster().GetHold().GetReason(); !strings.Contains(why, "both report that they are masters") {
		return false
	}
	r, err := api.Admin.ResumeMaster(ctx, &sentinelv1.ResumeMasterRequest{Name: g.Name, Enforce: true})
	return err == nil && r.GetChanged()
}

// discardQuarantined discards the data of the quarantined instances of a group, and returns those
// for which that succeeded.
func (d *sentineld) discardQuarantined(ctx context.Context, at *node, g *group) (discarded []*sentinelv1.Instance) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	api := d.api[at]
	// After an error, there are no instances.
	m, _ := api.Masters.GetMaster(ctx, &sentinelv1.GetMasterRequest{Name: g.Name})
	for _, in := range m.GetMaster().GetInstances() {
		if in.GetQuarantine() == nil {
			continue
		}
		if _, err := api.Admin.DiscardQuarantine(ctx,
			&sentinelv1.DiscardQuarantineRequest{Name: g.Name, Instance: in.GetAddress()}); err == nil {
			discarded = append(discarded, in)
		}
	}
	return discarded
}

func (d *sentineld) history(ctx context.Context, g *group, since time.Time) (history, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var h history
	r, err := d.api[d.nodes[0]].Admin.ListFailovers(ctx,
		&sentinelv1.ListFailoversRequest{Name: g.Name, Consistency: sentinelv1.Consistency_CONSISTENCY_LINEARIZABLE})
	if err != nil {
		return h, err
	}
	for _, f := range r.GetFailovers() {
		if f.GetEndedAt() == nil || f.GetEndedAt().AsTime().After(since) {
			h.failovers = append(h.failovers, f)
		}
	}
	slices.SortFunc(h.failovers, func(a, b *sentinelv1.Failover) int { return int(a.GetEpoch()) - int(b.GetEpoch()) })
	if g.restart != nil {
		text, err := d.sentinelctl(ctx, "history", g.Name)
		if err != nil {
			return h, err
		}
		if h.restarted, err = restartsIn(text, since); err != nil {
			return h, err
		}
	}
	if g.guards.synchronous() {
		m, err := d.master(ctx, d.nodes[0], g)
		if err != nil {
			return h, err
		}
		h.syncSetReset = m.GetSyncSet().GetResetAt().AsTime().After(since)
	}
	h.kept, err = d.readKeptKeys(g, since)
	return h, err
}

// readKeptKeys returns the keys in the lost-writes files that the nodes wrote after since.
func (d *sentineld) readKeptKeys(g *group, since time.Time) (map[string]bool, error) {
	kept := map[string]bool{}
	for _, n := range d.nodes {
		files, err := filepath.Glob(filepath.Join(string(n.disk), lostwrites.Dir, g.Name+"-*.resp"))
		if err != nil {
			return nil, err
		}
		for _, path := range files {
			if info, err := os.Stat(path); err != nil || info.ModTime().Before(since) {
				continue
			}
			writes, err := lostwrites.Read(path, 0)
			if err != nil {
				return nil, err
			}
			for _, w := range writes {
				if w.Args[0] == "SET" {
					kept[w.Args[1]] = true
				}
			}
		}
	}
	return kept, nil
}
