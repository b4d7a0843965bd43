package ctl

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/config/options"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// mastersCmd returns "masters", which lists all monitored masters.
func mastersCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:        "masters",
		SuggestFor: []string{"list", "ls"},
		Short:      "List the monitored masters",
		Long: `List the monitored masters. If anything is wrong, the command first prints the first line of status
to stderr. The NOTE column gives the reason for the STATUS. Common values of STATUS are:

  ok           The master is up and has no problems. If it failed now, a replica could take over.
  no-failover  The master is up, but if it failed now, no automatic failover would be possible.
  silent       The master does not respond, but is not yet considered down.
  sdown        At least one node considers the master down (subjectively down).
  odown        A quorum of nodes considers the master down (objectively down).
  unknown      The nodes have no evidence that the master's clients are served.
  problem      The master or one of its replicas has some other problem.

A master without replicas cannot be failed over, but its STATUS is still ok. The NOTE column points
out that it has no replica. In the REPLICAS column, "1/2 available" means that one of two replicas
is in maintenance mode or has a fault. "sentinelctl replicas NAME" shows which.`,
		Example: `  sentinelctl masters

  # Print the list as JSON for a script
  sentinelctl masters -o json`,
		Args: argsBetween(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			r := a.session.Reader()
			all, err := r.Masters(cmd.Context())
			if err != nil {
				return err
			}
			c, v := readFailoverChecks(cmd.Context(), a.console, r, all.GetMasters()), r.Verdict(cmd.Context())
			printHeadline(a.console, v, "sentinelctl status")
			return r.Print(all, func() *render.Table {
				return mastersTable(all.GetMasters(), c, v)
			}, append(c.jsonFields(all.GetMasters()), verdictField(v))...)
		},
	}
}

// mastersTable returns one row for each master. c and v refine the status and the note, and either
// may be nil.
func mastersTable(masters []*sentinelv1.Master, c failoverChecks, v *sentinelv1.Verdict) *render.Table {
	worst := v.WorstProblems()
	t := render.NewTable("NAME", "STATUS", "ADDRESS", "ZONE", "EPOCH", "REPLICAS", "QUORUM", "NOTE")
	for _, m := range masters {
		t.Add(m.GetName(), render.MasterStatus(m, c[m.GetName()], worst[m.GetName()]), client.HostPort(m.GetAddress()),
			m.GetZone(), m.GetEpoch(), formatReplicaCount(m),
			fmt.Sprintf("%d/%d", m.GetOptions().GetQuorum(), m.GetVoters()),
			render.MasterNote(m, c[m.GetName()], worst[m.GetName()]))
	}
	return t.OmitIfEmpty("ZONE")
}

// formatReplicaCount returns the number of replicas, such as "2", or a ratio such as "1/2 available".
func formatReplicaCount(m *sentinelv1.Master) string {
	available, all := render.AvailableReplicas(m), m.GetReplicaCount()
	if available == all {
		return strconv.FormatUint(uint64(all), 10)
	}
	return fmt.Sprintf("%d/%d available", available, all)
}

// masterCmd returns "master", which shows the status and options of one master.
func masterCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:               "master NAME",
		Short:             "Show the status and options of a master",
		Example:           "  sentinelctl master mymaster",
		Args:              argsBetween(1, 1),
		ValidArgsFunction: completer{a}.master,
		RunE: func(cmd *cobra.Command, args []string) error {
			r := a.session.Reader()
			resp, err := r.Master(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			one := []*sentinelv1.Master{resp.GetMaster()}
			c, v := readFailoverChecks(cmd.Context(), a.console, r, one), r.Verdict(cmd.Context(), args[0])
			printHeadline(a.console, v, "sentinelctl explain "+text.Args(args[0]))
			return r.Print(resp, func() *render.Table {
				return masterTable(resp.GetMaster(), c, v)
			}, append(c.jsonFields(one), verdictField(v))...)
		},
	}
}

// masterTable returns the status and options of a master as name-value rows, with passwords masked.
// c and v refine the status and the note, and either may be nil.
func masterTable(m *sentinelv1.Master, c failoverChecks, v *sentinelv1.Verdict) *render.Table {
	worst := v.WorstProblems()
	t := render.NewTable()
	t.Add("name", m.GetName())
	t.Add("address", client.HostPort(m.GetAddress()))
	if m.GetZone() != "" {
		t.Add("zone", render.ZoneWithSource(render.InstanceAt(m, m.GetAddress())))
	}
	t.Add("status", render.MasterStatus(m, c[m.GetName()], worst[m.GetName()]))
	t.Add("note", render.MasterNote(m, c[m.GetName()], worst[m.GetName()]))
	t.Add("down votes", fmt.Sprintf("%d of %d", m.GetDownVotes(), m.GetVoters()))
	t.Add("replicas", formatReplicaCount(m))
	if set := m.GetSyncSet(); set != nil {
		t.Add("in-sync set", render.SyncSet(set))
	}
	t.Add("epoch", m.GetEpoch())
	t.Add("revision", m.GetRevision())
	t.Add("past failovers", m.GetHistoryCount())
	for _, o := range options.Shown(m.GetOptions()) {
		t.Add(o[0], o[1])
	}
	return t
}

// replicasCmd returns "replicas", which lists the Redis replicas of one master, with the link
// status and replication lag that the responding node observes.
func replicasCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "replicas NAME",
		Short: "List the replicas of a master",
		Long: `List the replicas of a master, with their status, replication link, replication lag and priority.
The values come from the sentineld node that handles the request. In synchronous mode, the list also
shows whether each replica is a member of the in-sync set or is joining it. A member that may skip
writes is shown as unsuitable, and is not promoted automatically.

STATUS is the state of the replica. "sentinelctl instances --help" explains the states.`,
		Example:           "  sentinelctl replicas mymaster",
		Args:              argsBetween(1, 1),
		ValidArgsFunction: completer{a}.master,
		RunE: func(cmd *cobra.Command, args []string) error {
			r := a.session.Reader()
			all, err := r.Replicas(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			return r.Print(all, func() *render.Table { return replicasTable(all.GetReplicas(), all.GetSyncSet()) })
		},
	}
}

// replicasTable returns one row for each replica. It has a MAINTENANCE column only if a replica is
// in maintenance mode, and an IN-SYNC SET column only if set is not nil.
func replicasTable(replicas []*sentinelv1.Instance, set *sentinelv1.SyncSet) *render.Table {
	head := []string{
		"ADDRESS", "ZONE", "STATUS", "LINK", "REPLICA OF", "LAG", "OFFSET", "PRIORITY", "PING", "SEEN AS DOWN BY",
	}
	some := slices.ContainsFunc(replicas, func(in *sentinelv1.Instance) bool { return in.GetMaintenance() != nil })
	if set != nil {
		head = append(head, "IN-SYNC SET")
	}
	if some {
		head = append(head, "MAINTENANCE")
	}
	t := render.NewTable(head...)
	for _, in := range replicas {
		row := slices.Insert(replicaRow(in), 1, any(in.GetZone()))
		if set != nil {
			row = append(row, render.Membership(set, in.GetAddress()))
		}
		if some {
			row = append(row, render.Maintenance(in.GetMaintenance()))
		}
		t.Add(row...)
	}
	return t.OmitIfEmpty("ZONE")
}

// replicaRow returns the cells of one row of [replicasTable]. Unknown values are shown as "?". If
// the replica is down or disconnected, its last known link status and offset are shown with their
// age.
func replicaRow(in *sentinelv1.Instance) []any {
	var by []string
	for _, v := range in.GetVotes() {
		by = append(by, fmt.Sprintf("%s (%s)", v.GetNodeId(), render.Enum(v.GetCause())))
	}
	o := in.GetObservation()
	if o == nil || o.GetInfoAgeMs() < 0 {
		return []any{
			client.HostPort(in.GetAddress()), render.InstanceState(in), "?", "?", "?", "?", "?", "?",
			strings.Join(by, ", "),
		}
	}
	priority := "?" // An instance in the master role reports no priority.
	if o.GetFollows() != nil {
		priority = strconv.Itoa(int(o.GetPriority()))
	}
	if o.GetDown() || !o.GetConnected() { // The values are stale, so show their age.
		old := render.Age(time.Duration(o.GetInfoAgeMs())*time.Millisecond) + " ago"
		return []any{
			client.HostPort(in.GetAddress()), render.InstanceState(in),
			strings.TrimLeft(render.Link(o)+", "+old, ", "), client.HostPort(o.GetFollows()),
			"?", fmt.Sprintf("%d, %s", o.GetOffsetBytes(), old), priority, "?", strings.Join(by, ", "),
		}
	}
	return []any{
		client.HostPort(in.GetAddress()), render.InstanceState(in), render.Link(o), client.HostPort(o.GetFollows()),
		render.Bytes(o.GetLagBytes()), o.GetOffsetBytes(), priority, fmt.Sprintf("%.2f ms", o.GetPingMs()),
		strings.Join(by, ", "),
	}
}

// masterAddrJSON is the JSON output of get-master-addr.
type masterAddrJSON struct {
	Name      string `json:"name"`
	Host      string `json:"host"`
	Port      uint32 `json:"port"`
	Epoch     uint64 `json:"epoch"`
	ClusterID string `json:"cluster_id"`
	Revision  uint64 `json:"revision"`
	AgeMs     int64  `json:"age_ms"`
	Local     bool   `json:"local"`
}

// masterAddrCmd returns "get-master-addr", which prints a master's current address as HOST PORT.
func masterAddrCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "get-master-addr NAME",
		Short: "Print the current address of a master as HOST PORT",
		Example: `  sentinelctl get-master-addr mymaster

  # Connect to the current master
  read -r host port <<<"$(sentinelctl get-master-addr mymaster)"
  redis-cli -h "$host" -p "$port" ping`,
		Args:              argsBetween(1, 1),
		ValidArgsFunction: completer{a}.master,
		RunE: func(cmd *cobra.Command, args []string) error {
			r := a.session.Reader()
			resp, err := r.Master(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			defer r.NoteIfLocal()
			addr := resp.GetMaster().GetAddress()
			if a.console.JSON {
				return a.console.WriteValue(masterAddrJSON{
					Name: resp.GetMaster().GetName(), Host: addr.GetHost(), Port: addr.GetPort(),
					Epoch:     resp.GetMaster().GetEpoch(),
					ClusterID: resp.GetClusterId(), Revision: resp.GetRevision(), AgeMs: resp.GetAgeMs(),
					Local: r.IsLocal(),
				})
			}
			_, err = fmt.Fprintf(a.console.Out, "%s %d\n", addr.GetHost(), addr.GetPort())
			return err
		},
	}
}
