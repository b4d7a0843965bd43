package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/cmd/sentineld/daemon"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/setup"
	"github.com/raftsentinel/raftsentinel/internal/terminal"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
)

const (
	forceNewClusterFlag = "--force-new-cluster"
	yesFlag             = "--yes"
)

// recoverCluster implements `sentineld recover`, which makes a surviving node the only member of a
// new cluster, and returns the exit code. Without --force-new-cluster, it only prints the usage. It
// asks for confirmation unless --yes is given.
func recoverCluster(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	forced, yes := slices.Contains(args, forceNewClusterFlag), slices.Contains(args, yesFlag)
	if !forced {
		fmt.Fprintln(stderr, recoverUsage)
		return exitUsage
	}
	args = slices.DeleteFunc(slices.Clone(args), func(a string) bool {
		return a == forceNewClusterFlag || a == yesFlag
	})
	config, ok := loadConfig(args, identity.HasCluster, stderr)
	if !ok {
		return exitUsage
	}
	r, err := daemon.OpenRecovery(ctx, config)
	if err == nil {
		err = errors.Join(confirmAndRecover(r, yes, stdin, stdout, stderr), r.Close())
	}
	if err == nil {
		return exitDone
	}
	fmt.Fprintln(stderr, "sentineld: recover:", err)
	switch {
	case errors.Is(err, setup.ErrConfig), errors.Is(err, errNoTerminal):
		return exitUsage
	case daemon.RecoveryRefused(err):
		return exitRefused
	}
	return exitFailed
}

var (
	errNoTerminal = errors.New("cannot ask for confirmation without a terminal; pass --yes to confirm")
	errDeclined   = errors.New("not confirmed; nothing was changed")
)

// confirmAndRecover describes the recovery, asks for confirmation unless yes is set, runs the
// recovery and prints the result. A node that is already the only member needs no confirmation.
func confirmAndRecover(r *daemon.Recovery, yes bool, stdin io.Reader, stdout, stderr io.Writer) error {
	before := r.State()
	if r.IsOnlyMember() {
		if _, err := r.Run(); err != nil {
			return err
		}
		_, err := fmt.Fprintf(stdout, "node %s is already the only member of cluster %s; nothing was changed\n",
			r.RaftID(), before.Cluster().PublicID)
		return err
	}
	if warning := r.Warning(); warning != "" {
		fmt.Fprintf(stderr, "warning: %s.\n", warning)
	}
	what := fmt.Sprintf(
		"make node %s the only member of a new cluster, starting from this node's copy of the state of cluster %s (%s): %s at revision %d",
		r.RaftID(),
		before.Cluster().Name,
		before.Cluster().PublicID,
		text.Count(before.MasterCount(), "master"),
		before.Index(),
	)
	if lost := r.LostMembers(); len(lost) > 0 {
		what += fmt.Sprintf(
			". Any later changes known only to nodes %s will be lost. Never start those nodes again with their existing data",
			strings.Join(lost, ", "),
		)
	}
	switch {
	case yes:
		fmt.Fprintf(stderr, "This will %s.\n", what)
	case !terminal.IsTerminal(stdin):
		return fmt.Errorf("this would %s; %w", what, errNoTerminal)
	default:
		wanted, err := terminal.Confirm(stdin, stderr, what)
		if err == nil && !wanted {
			err = errDeclined
		}
		if err != nil {
			return err
		}
	}
	if _, err := r.Run(); err != nil {
		return fmt.Errorf("%w; run the command again", err)
	}
	after := r.State()
	_, err := fmt.Fprintf(
		stdout,
		"cluster %s was recovered as cluster %s: %s at revision %d, highest epoch %d\nstart this node now, then empty the data directories "+
			"of the other nodes and start them\n",
		before.Cluster().PublicID,
		after.Cluster().PublicID,
		text.Count(after.MasterCount(), "master"),
		after.Index(),
		after.Epoch(),
	)
	return err
}

const recoverUsage = `usage: sentineld recover --force-new-cluster [CONFIG-FILE] [--directive value ...] [--yes]

Recover a cluster that has permanently lost a majority of its nodes, or in which a majority has damaged files. Do not use this
command for anything else. If a majority of the nodes can be restarted, restart them instead. To replace a minority of the
nodes, start empty nodes with the same names.

Stop one surviving node and run this command there, with that node's configuration. The node becomes the only member of a new
cluster and keeps its copy of the state: masters, options, epochs and failover history. Changes known only to the lost nodes
are lost. Then start this node. Empty the data directories of all other nodes and start them; they join the new cluster.

Never start a lost node with its old data. If such a node contacts the new cluster first, it detects the recovery and stays
out. But if two or more of them reach each other first, they can bring the old cluster back alongside the new one.`
