package ctl

import (
	"context"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/frozen"
	"github.com/raftsentinel/raftsentinel/internal/lostwrites"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// This file lists the lost-writes files of a node that is about to be removed.

// fileListTimeout limits the diagnosis that finds the files.
const fileListTimeout = 10 * time.Second

// warnAboutLostWrites names the unresolved lost-writes files of a node, because the cluster no longer reports them
// after the removal. It never prevents the removal.
func warnAboutLostWrites(ctx context.Context, a *app, id string) {
	listed, err := a.session.Reader().Nodes(ctx)
	i := slices.IndexFunc(listed.GetNodes(), func(n *sentinelv1.Node) bool {
		return n.GetNodeId() == id || n.GetRaftId() == id
	})
	if err != nil || i < 0 {
		return // The removal reports the error.
	}
	node := listed.GetNodes()[i]
	files, err := unresolvedLostWrites(ctx, a, node)
	if err != nil {
		a.console.Noticef("warning: the lost-writes files of node %s are unknown: %s", id, a.console.Describe(err))
	}
	for _, file := range files {
		a.console.Noticef("warning: node %s: %s", node.GetNodeId(), file)
	}
	if len(files) > 0 {
		a.console.Noticef("The removal deletes no file, but sentinelctl status no longer reports these files. " +
			"Replay or copy them before you empty the data directory or retire the host.")
	}
}

// unresolvedLostWrites describes the files of a node. It runs a diagnosis, because the findings in a status can be
// a minute old. If the node cannot be examined, it uses the failover history.
func unresolvedLostWrites(ctx context.Context, a *app, node *sentinelv1.Node) ([]string, error) {
	if node.GetHeard() {
		q := &sentinelv1.DiagnoseRequest{Consistency: a.session.Consistency()}
		if d, err := a.session.Diagnose(ctx, q, fileListTimeout); err == nil {
			return reportedLostWrites(d.GetFindings(), node.GetNodeId()), nil
		}
	}
	history, err := a.session.Reader().Failovers(ctx, &sentinelv1.ListFailoversRequest{}, 0)
	return recordedLostWrites(history.GetFailovers(), node.GetNodeId()), err
}

// reportedLostWrites describes the files that a reachable node reports as unresolved.
func reportedLostWrites(findings []*sentinelv1.Finding, node string) (files []string) {
	for _, f := range findings {
		if f.GetCode() == "lost_writes" && f.GetNodeId() == node {
			files = append(files, f.GetWhat())
		}
	}
	return files
}

// recordedLostWrites describes the files that an unreachable node has saved, according to the failover history.
func recordedLostWrites(history []*sentinelv1.Failover, node string) (files []string) {
	for _, f := range history {
		for _, path := range f.GetKeptFiles() {
			if frozen.KeptWritesOnNode(f.GetKeptWrites(), node, path) && !lostwrites.IsDone(path) {
				files = append(files, "lost writes were saved in "+path+", and may be unresolved")
			}
		}
	}
	return files
}
