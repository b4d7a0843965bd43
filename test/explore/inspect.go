package main

import (
	"cmp"
	"context"
	"os"
	"time"
)

// role is what an instance reports about its replication.
type role struct {
	// masterHost is "" for a master.
	masterHost string
	linkUp     bool
}

func (r role) String() string {
	switch {
	case r.masterHost == "":
		return "a master"
	case r.masterHost == nodesHost:
		return "a replica of the unused address"
	case r.linkUp:
		return "a replica of " + r.masterHost
	}
	return "a disconnected replica of " + r.masterHost
}

func (in *instance) followsMaster() bool {
	return in.role != nil && *in.role == role{in.group.master.host, true}
}

// inspect reads all instances, and lets the ledger find the writes that have vanished.
func (g *group) inspect(ctx context.Context) {
	var readings []reading
	for _, in := range g.instances {
		afterFault := !in.Running() && !in.fromFiles
		if afterFault {
			found, err := in.readFiles(ctx)
			g.excuseOldFiles(in, found)
			in.contents, in.fromFiles, in.role, g.err = found, true, nil, cmp.Or(g.err, err)
			// Its files are from before the restore, even if their values have expired, or the backup has them too.
			notResynced := (in.hasReplacedData || in.rolledBackPastRestore) && in.hasFiles()
			in.hasReplacedData = g.ledger.hasReplaced(found) || notResynced
			in.rolledBackPastRestore, in.unprovenAt = false, time.Now()
			g.logf("  %s is down, with %d values in its files", in.name, len(found))
		} else if in.responds() {
			in.readMemory(ctx)
		}
		readings = append(readings, reading{in.name, in.contents, afterFault, in == g.master})
	}
	g.lookUpMaster(ctx) // An old master may have resynced since the last lookup.
	g.checkRestore()
	g.checkRepoints()
	g.inspectedAt = time.Now()
	if lost := g.ledger.compare(readings, g.inspectedAt); lost != (losses{}) {
		g.logf("  last copies vanished: %d in the fault; in a resync, %d with an exception and %d without",
			lost.inFault, lost.excused, lost.unexcused)
	}
	for _, in := range g.master.peers() {
		if g.ledger.hasChangeMissingFrom(in.contents, g.master.contents, g.inspectedAt) ||
			g.ledger.hasReplaced(in.contents) && g.ledger.isMissingRestored(g.master.contents) {
			in.differedAt = g.inspectedAt
		}
	}
}

// readMemory reads a running server. If it is loading or has closed the connection, the last reading stays.
func (in *instance) readMemory(ctx context.Context) {
	info, err := in.client.InfoMap(ctx, "replication").Result()
	if err != nil {
		return
	}
	found, err := in.group.story.workload.read(ctx, in.client)
	if err != nil {
		return
	}
	now := role{info["Replication"]["master_host"], info["Replication"]["master_link_status"] == "up"}
	if in.role == nil || *in.role != now {
		in.group.logf("  %s is %v, with %d values", in.name, now, len(found))
	}
	in.contents, in.role = found, &now
	in.hasReplacedData = in.group.ledger.hasReplaced(found) || in.hasReplacedData && !now.linkUp
}

func (in *instance) hasFiles() bool {
	files, _ := os.ReadDir(in.path("data"))
	return len(files) > 0
}
