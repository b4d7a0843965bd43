package saferestart

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/replay"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// helloChannel is the channel to which every Redis Sentinel subscribes, on a master and on its replicas.
const helloChannel = "__sentinel__:hello"

// checkNoSentinels returns an error if Redis Sentinels monitor an instance that the cluster does not know. If the
// instance is stopped, its master is checked instead.
func (c *Command) checkNoSentinels(ctx context.Context, t target) error {
	var server *replay.Server
	var err error
	switch host, port, isReplica := t.conf.master(); {
	case t.running:
		server, err = c.dialOwn(ctx, t.conf)
	case isReplica && net.JoinHostPort(host, port) != raftfsm.QuarantineAddr.String():
		server, err = c.dial(ctx, host, port)
	default:
		return nil
	}
	if err != nil {
		return fmt.Errorf("cannot check whether Redis Sentinels monitor it: %w", err)
	}
	defer server.Close()
	subscribed, err := server.Do(ctx, "PUBSUB", "CHANNELS", helloChannel)
	if err != nil {
		return fmt.Errorf("cannot check whether Redis Sentinels monitor it: %w", err)
	}
	if len(subscribed) > 0 {
		return errors.New("its group is still monitored by Redis Sentinel; finish the migration first")
	}
	return nil
}

// checkOwnRoleIsSaved is [monitored.checkRoleIsSaved] for an instance that the cluster does not know.
func (c *Command) checkOwnRoleIsSaved(ctx context.Context, t target) error {
	if !t.running {
		return errors.New("it is stopped and not monitored, so its role is unknown; start it, and assign its role")
	}
	server, err := c.dialOwn(ctx, t.conf)
	if err != nil {
		return fmt.Errorf("cannot read its role: %w", err)
	}
	defer server.Close()
	info, err := server.Info(ctx, "replication")
	if err != nil {
		return fmt.Errorf("cannot read its role: %w", err)
	}
	if info["role"] == "master" {
		return checkStartRole(t.conf, nil)
	}
	master := net.JoinHostPort(info["master_host"], info["master_port"])
	if master == raftfsm.QuarantineAddr.String() {
		return errors.New("it is still waiting for a role; assign one with REPLICAOF, and run CONFIG REWRITE")
	}
	return checkStartRole(t.conf, []string{master})
}

// dialOwn connects to the Redis on this host that has the given configuration.
func (c *Command) dialOwn(ctx context.Context, conf redisConf) (*replay.Server, error) {
	host, ports := "127.0.0.1", conf.ports()
	if ips := conf.boundIPs(); ips != nil {
		host = ips[0].String()
	}
	if len(ports) == 0 {
		return nil, errors.New("it has no TCP port")
	}
	return c.dial(ctx, host, ports[0])
}

func (c *Command) dial(ctx context.Context, host, port string) (*replay.Server, error) {
	at, err := session.NewAddress(host, port)
	if err != nil {
		return nil, err
	}
	return c.Redis.Dial(ctx, nil, at, "")
}
