package ctl

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// This file implements "monitor --replica".

// parseReplicas parses the values of --replica.
func parseReplicas(master *sentinelv1.Address, values []string) (replicas []*sentinelv1.Address, err error) {
	for _, value := range values {
		address, err := session.ParseAddress(value)
		if err != nil {
			return nil, err
		}
		if proto.Equal(address, master) {
			return nil, exit.Usagef("--replica %s is the address of the master; list only its replicas", value)
		}
		replicas = append(replicas, address)
	}
	return replicas, nil
}

// keepCrashDetection adds the default crash-after-milliseconds to a request for a new master with
// replicas. The cluster takes such a request for an import, and would not add the default.
func keepCrashDetection(ctx context.Context, a *app, q *sentinelv1.MonitorMasterRequest) error {
	o := q.GetOptions()
	if len(q.GetReplicas()) == 0 || o.CrashAfterMs != nil {
		return nil
	}
	_, err := a.session.API.GetMaster(ctx, &sentinelv1.GetMasterRequest{Name: q.GetName()})
	if status.Code(err) != codes.NotFound {
		return err // An existing master keeps its value.
	}
	given := raftfsm.Options{DownAfter: time.Duration(o.GetDownAfterMs()) * time.Millisecond}
	o.CrashAfterMs = new(given.InitialCrashAfter().Milliseconds())
	return nil
}

// replicaWarnings returns a warning for each replica of the request that is not in the group, has not
// responded, or is a master.
func replicaWarnings(ctx context.Context, a *app, q *sentinelv1.MonitorMasterRequest) (warnings []string) {
	if len(q.GetReplicas()) == 0 {
		return nil
	}
	name := q.GetName()
	resp, err := a.session.API.GetMaster(ctx, &sentinelv1.GetMasterRequest{Name: name})
	if err != nil {
		return []string{"could not check the replicas; run: sentinelctl replicas " + text.Args(name)}
	}
	instances := map[string]*sentinelv1.Instance{}
	for _, in := range resp.GetMaster().GetInstances() {
		instances[client.HostPort(in.GetAddress())] = in
	}
	masterRunID := instances[client.HostPort(resp.GetMaster().GetAddress())].GetObservation().GetRunId()
	for _, replica := range q.GetReplicas() {
		address := client.HostPort(replica)
		switch in := instances[address]; {
		case in == nil:
			warnings = append(warnings, fmt.Sprintf(
				"%s was not added to %s. If the server is already listed under another address, no action is "+
					"needed. Otherwise, make it a replica of the master with REPLICAOF, which replaces its data. "+
					"--replica works only for a new master, and for a running replica that belongs to no other master",
				address, name))
		case !in.GetUnconfirmed():
		case in.GetObservation().GetInfoAgeMs() < 0:
			warnings = append(warnings, fmt.Sprintf(
				"replica %s has not responded yet. It may have data, so an empty master stays read-only until it "+
					"responds. If the address is wrong, run: sentinelctl forget %s", address, text.Args(address)))
		case masterRunID != "" && in.GetObservation().GetRunId() == masterRunID:
			warnings = append(warnings, address+" is another address of the master, so it is ignored")
		case in.GetObservation().GetFollows() == nil:
			warnings = append(warnings, fmt.Sprintf(
				"%s is a master, so it will not become a replica of %s. To add it, make it a replica of the master "+
					"with REPLICAOF, which replaces its data", address, name))
		}
	}
	return warnings
}
