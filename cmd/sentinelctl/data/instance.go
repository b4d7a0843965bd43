// Package data backs up and restores the data of a Redis group. It connects directly to Redis with
// the operator's credentials, so no data passes through the nodes. See DESIGN.md.
package data

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/internal/release"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// instance is a Redis instance of a group.
type instance struct {
	server Redis
	group  *sentinelv1.Master
	at     *sentinelv1.Address
}

func (in instance) String() string { return client.HostPort(in.at) }

// is reports whether the instance has the given address.
func (in instance) is(at *sentinelv1.Address) bool {
	return at != nil && in.String() == client.HostPort(at)
}

// do sends one command, and returns the strings of its reply.
func (in instance) do(ctx context.Context, command ...string) ([]string, error) {
	return in.server.Do(ctx, in.group, in.at, command...)
}

// setting returns the value of a configuration parameter, or "" if it cannot be read.
func (in instance) setting(ctx context.Context, name string) string {
	reply, err := in.do(ctx, "CONFIG", "GET", name)
	if err != nil || len(reply) != 2 {
		return ""
	}
	return reply[1]
}

// minReplicas returns min-replicas-to-write, or 0 if it cannot be read.
func (in instance) minReplicas(ctx context.Context) int {
	n, _ := strconv.Atoi(in.setting(ctx, "min-replicas-to-write"))
	return n
}

// replicateFrom makes the instance a replica of the server at the given address.
func (in instance) replicateFrom(ctx context.Context, at *sentinelv1.Address) error {
	return in.replicaOf(ctx, at.GetHost(), fmt.Sprint(at.GetPort()))
}

// checkReplicaOfAllowed fails if the user may not run REPLICAOF. It changes nothing, because Redis rejects the invalid
// port after it has checked the permission.
func (in instance) checkReplicaOfAllowed(ctx context.Context) error {
	err := in.replicaOf(ctx, "permission", "check")
	if exit.Code(err, false, false) == exit.Forbidden || redis.HasErrorPrefix(err, "unknown command") {
		return err
	}
	return nil
}

func (in instance) replicaOf(ctx context.Context, host, port string) error {
	_, err := in.do(ctx, "REPLICAOF", host, port)
	if redis.HasErrorPrefix(err, "NOPERM") {
		return exit.With(exit.Forbidden, fmt.Errorf("%w; use --redis-user with a Redis user that has +replicaof", err))
	}
	return err
}

// promote makes the instance a master.
func (in instance) promote(ctx context.Context) error {
	_, err := in.do(ctx, "REPLICAOF", "NO", "ONE")
	return err
}

// info reads INFO.
func (in instance) info(ctx context.Context) (info, error) {
	reply, err := in.do(ctx, "INFO")
	if err != nil {
		return info{}, err
	}
	return parseInfo(strings.Join(reply, "")), nil
}

// info is a reply to INFO.
type info struct {
	fields  map[string]string
	modules []string
	keys    int64
	// databases is the highest number of a database with keys, plus one.
	databases int
}

func parseInfo(text string) info {
	i := info{fields: map[string]string{}, modules: redisconn.ModuleNames(text)}
	for name, value := range detector.InfoFields(text) {
		i.fields[name] = value
		var database int
		var keys int64
		if _, err := fmt.Sscanf(name+":"+value, "db%d:keys=%d", &database, &keys); err == nil {
			i.keys, i.databases = i.keys+keys, max(i.databases, database+1)
		}
	}
	return i
}

// number returns a numeric field, or 0 if it is absent.
func (i info) number(name string) int64 {
	n, _ := strconv.ParseInt(i.fields[name], 10, 64)
	return n
}

func (i info) release() release.Release {
	return release.FromInfo(i.fields)
}

func (i info) isMaster() bool { return i.fields["role"] == "master" }

func (i info) replID() string { return i.fields["master_replid"] }

// isSyncing reports whether the instance is receiving or loading an RDB file.
func (i info) isSyncing() bool {
	return i.number("master_sync_in_progress") != 0 || i.number("loading") != 0
}

// replicatesFrom reports whether the instance is configured as a replica of the given address.
func (i info) replicatesFrom(at *sentinelv1.Address) bool {
	return i.fields["master_host"] == at.GetHost() && i.number("master_port") == int64(at.GetPort())
}

// hasSynced reports whether the instance is a connected replica with the given replication ID.
func (i info) hasSynced(replID string) bool {
	return i.fields["master_link_status"] == "up" && i.replID() == replID && !i.isSyncing()
}

// isInSync reports whether the cluster sees a replica of m as in sync, and lets clients use it.
func isInSync(m *sentinelv1.Master, in *sentinelv1.Instance) bool {
	master, seen := masterOf(m), in.GetObservation()
	replicates := in != master && seen.GetLinkUp() && in.GetReplId() == master.GetReplId()
	excluded := in.GetMaintenance() != nil || in.GetQuarantine() != nil || in.GetDetached()
	return replicates && !excluded && !seen.GetDown() && !seen.GetLoading()
}

func masterOf(m *sentinelv1.Master) *sentinelv1.Instance { return render.InstanceAt(m, m.GetAddress()) }

func hasReplica(m *sentinelv1.Master) bool { return len(m.GetInstances()) > 1 }
