//go:build linux

package systemd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/writer"
)

const (
	// masterName is the name of the group, which has one Redis instance on each host.
	masterName = "mymaster"
	redisPort  = "6379"
	redisUnit  = "redis-server.service"
	// downAfter is long enough for a two-core machine that is also booting hosts and unpacking
	// packages.
	downAfter = 2 * time.Second
)

// redisDropIn keeps the distribution's unit from restarting a killed server.
const redisDropIn = "/etc/systemd/system/" + redisUnit + ".d/no-restart.conf"

// redisConf is appended to the distribution's configuration file.
const redisConf = `bind 0.0.0.0
protected-mode no
appendonly yes
repl-diskless-sync-delay 0
`

// startRedis configures, enables and starts Redis on h. If master is not nil, the instance
// replicates from it.
func startRedis(t *testing.T, h, master *host) {
	t.Helper()
	const path = "/etc/redis/redis.conf"
	config := sh(t, h, "cat", path) + "\n" + redisConf
	if h.redisPassword != "" {
		config += "requirepass " + h.redisPassword + "\nmasterauth " + h.redisPassword + "\n"
	}
	if master != nil {
		config += "replicaof " + master.addr + " " + redisPort + "\n"
	}
	must(t, errors.Join(
		h.write(path, config, 0o640),
		h.write(redisDropIn, "[Service]\nRestart=no\n", 0o644),
	))
	sh(t, h, "systemctl", "daemon-reload")
	sh(t, h, "systemctl", "enable", "--now", redisUnit)
}

// groupState is the part of a group's state that changes only if a failover is attempted.
type groupState struct {
	master *host
	epoch  uint64
	// failovers is the number of failovers in the history.
	failovers int
}

// groupState returns the state of the group as reported by the node on asked.
func (l *lab) groupState(t *testing.T, asked *host) groupState {
	t.Helper()
	var p groupState
	poll.For(t, asked.name+" shows the master", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		m, err := asked.api.Masters.GetMaster(ctx, &sentinelv1.GetMasterRequest{Name: masterName})
		if err != nil {
			return err
		}
		f, err := asked.api.Admin.ListFailovers(ctx, &sentinelv1.ListFailoversRequest{Name: masterName})
		if err != nil {
			return err
		}
		p = groupState{epoch: m.GetMaster().GetEpoch(), failovers: len(f.GetFailovers())}
		for _, h := range l.hosts {
			if formatAddr(m.GetMaster().GetAddress()) == h.redis() {
				p.master = h
				return nil
			}
		}
		return fmt.Errorf("the master is %v", m.GetMaster().GetAddress())
	})
	return p
}

// awaitInSync waits until every node knows that the replicas have the master's current replication
// ID. Until then, no replica can replace the master.
func (l *lab) awaitInSync(t *testing.T, master *host) {
	t.Helper()
	poll.Within(longTimeout).For(t, "every node knows that the replicas are in sync", func(ctx context.Context) error {
		for _, h := range l.hosts {
			r, err := h.api.Masters.GetMaster(ctx, &sentinelv1.GetMasterRequest{Name: masterName})
			if err != nil {
				return err
			}
			history := ""
			for _, in := range r.GetMaster().GetInstances() {
				if formatAddr(in.GetAddress()) == master.redis() {
					history = in.GetReplId()
				}
			}
			for _, in := range r.GetMaster().GetInstances() {
				if formatAddr(in.GetAddress()) != master.redis() && (history == "" || in.GetSyncedReplId() != history) {
					return fmt.Errorf("%s: %s is recorded as in sync with the replication ID %q, but its master has %q",
						h.name, formatAddr(in.GetAddress()), in.GetSyncedReplId(), history)
				}
			}
		}
		return nil
	})
}

// checkNoFailover checks that no failover has happened or been attempted since before was read.
func (l *lab) checkNoFailover(t *testing.T, asked *host, before groupState) {
	t.Helper()
	if now := l.groupState(t, asked); now != before {
		t.Fatalf("the master is %s of epoch %d after %d failovers; it was %s of %d after %d", now.master.name,
			now.epoch, now.failovers,
			before.master.name, before.epoch, before.failovers)
	}
}

// redis returns the address of the host's Redis instance.
func (h *host) redis() string { return net.JoinHostPort(h.addr, redisPort) }

// awaitNewMaster waits until all the given nodes return the same master, other than before, over
// the Sentinel protocol. It returns that master's host.
func (l *lab) awaitNewMaster(t *testing.T, before *host, nodes ...*host) *host {
	t.Helper()
	var master *host
	poll.For(t, "every node reports the same new master", func(ctx context.Context) error {
		master = nil
		for _, n := range nodes {
			named, err := l.lookupMaster(ctx, n)
			if err != nil {
				return err
			}
			if named == before || master != nil && named != master {
				return fmt.Errorf("%s reports the master %s", n.name, named.name)
			}
			master = named
		}
		return nil
	})
	return master
}

// lookupMaster returns the host of the master that a node returns over the Sentinel protocol.
func (l *lab) lookupMaster(ctx context.Context, node *host) (*host, error) {
	c := redis.NewSentinelClient(&redis.Options{
		Addr: net.JoinHostPort(node.addr, l.clients.port), Username: l.clients.user, Password: l.clients.password,
		TLSConfig: l.clients.tls, MaxRetries: -1,
	})
	defer func() { _ = c.Close() }()
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	addr, err := c.GetMasterAddrByName(ctx, masterName).Result()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", node.name, err)
	}
	for _, h := range l.hosts {
		if h.redis() == net.JoinHostPort(addr[0], addr[1]) {
			return h, nil
		}
	}
	return nil, fmt.Errorf("%s reports the master %v", node.name, addr)
}

// awaitReplication waits until, according to ROLE, every other instance replicates from master and
// has reached the offset that master had at the start.
func (l *lab) awaitReplication(t *testing.T, master *host) {
	t.Helper()
	had := int64(-1)
	poll.Within(longTimeout).For(t, "every Redis replicates from "+master.name, func(ctx context.Context) error {
		role, err := master.role(ctx)
		if err != nil {
			return err
		}
		if role.name != "master" {
			return fmt.Errorf("%s has the role %v", master.name, role)
		}
		if had < 0 {
			had = role.offset
		}
		for _, h := range l.others(master) {
			role, err := h.role(ctx)
			if err != nil {
				return err
			}
			if role.follows != master.addr || role.link != "connected" || role.offset < had {
				return fmt.Errorf("%s has the role %v; want the offset %d", h.name, role, had)
			}
		}
		return nil
	})
}

// role is a parsed reply to ROLE.
type role struct {
	name string // name is "master" or "slave".
	// follows and link are the master's host and the link state. Only a replica has them.
	follows, link string
	// offset is the replication offset.
	offset int64
}

// role sends ROLE to the host's Redis instance.
func (h *host) role(ctx context.Context) (role, error) {
	c := redis.NewClient(&redis.Options{Addr: h.redis(), Password: h.redisPassword, MaxRetries: -1})
	defer func() { _ = c.Close() }()
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	reply, err := c.Do(ctx, "ROLE").Slice()
	if err != nil {
		return role{}, fmt.Errorf("%s: %w", h.name, err)
	}
	var out role
	switch {
	case len(reply) == 3 && reply[0] == "master":
		out.name = "master"
		out.offset, _ = reply[1].(int64)
	case len(reply) == 5 && reply[0] == "slave":
		out.name, out.follows, out.link = "slave", fmt.Sprint(reply[1]), fmt.Sprint(reply[3])
		out.offset, _ = reply[4].(int64)
	default:
		return role{}, fmt.Errorf("%s replied %v to ROLE", h.name, reply)
	}
	return out, nil
}

// startWriter starts a client that finds the master through the Sentinel protocol and writes every
// 5 ms.
func (l *lab) startWriter(t *testing.T) *writer.Writer {
	t.Helper()
	var sentinels []string
	for _, h := range l.hosts {
		sentinels = append(sentinels, net.JoinHostPort(h.addr, l.clients.port))
	}
	c := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName: masterName, SentinelAddrs: sentinels, MaxRetries: -1, DialTimeout: time.Second,
		ReadTimeout: time.Second, WriteTimeout: time.Second, Password: l.hosts[0].redisPassword,
		SentinelUsername: l.clients.user, SentinelPassword: l.clients.password, TLSConfig: l.clients.tls,
	})
	w := writer.Start(t.Context(), writer.Options{Prefix: "written", Period: 5 * time.Millisecond}, writer.To(c))
	t.Cleanup(func() {
		w.Stop()
		_ = c.Close()
	})
	return w
}

// countMissing returns the number of writes that the host's Redis does not have.
func (h *host) countMissing(t *testing.T, writes []writer.Write) int {
	t.Helper()
	c := redis.NewClient(&redis.Options{Addr: h.redis(), Password: h.redisPassword})
	defer func() { _ = c.Close() }()
	missing, err := writer.Missing(t.Context(), c, writes)
	must(t, err)
	return len(missing)
}
