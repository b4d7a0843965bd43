package failover_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/detector"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// ctlRedis connects a process to the instances. It reaches every instance that responds.
type ctlRedis struct {
	*process
	lastInfo infoRequest
}

// infoRequest is the number of an INFO among the requests of a process, and the data that its server had then.
type infoRequest struct {
	number int
	addr   raftfsm.Addr
	data   data
}

// errorReply is an error that Redis returns.
type errorReply string

func (e errorReply) Error() string { return string(e) }

// RedisError makes go-redis recognize the error as a reply.
func (errorReply) RedisError() {}

func (p *ctlRedis) Do(
	ctx context.Context, _ *sentinelv1.Master, at *sentinelv1.Address, command ...string,
) ([]string, error) {
	a := addrOfMessage(at)
	timeout := fmt.Errorf("%s: %w", a, os.ErrDeadlineExceeded)
	return exchange(ctx, p.process, strings.Join(command, " "), timeout, func() ([]string, error) {
		switch r := p.c.server(a); {
		case r.responds():
			return p.execute(r, command)
		case !r.up && !r.cut:
			return nil, exit.Failedf("%s: %w", a, syscall.ECONNREFUSED)
		}
		p.wait(requestTimeout)
		return nil, exit.Failedf("%w", timeout)
	})
}

func (p *ctlRedis) execute(r *redis, command []string) ([]string, error) {
	c := p.c
	switch line := strings.Join(command, " "); {
	case line == "INFO":
		p.lastInfo = infoRequest{len(p.sent), r.addr, r.data}
		return []string{infoText(r.info(c.servers, c.now))}, nil
	case strings.HasPrefix(line, "CONFIG GET "):
		return []string{command[2], settingText(r, command[2])}, nil
	case line == "CONFIG REWRITE":
		r.rewrite()
	case r.loads(c.now):
		return nil, errorReply("LOADING Redis is loading the dataset in memory")
	case line == "BGSAVE":
		r.save()
	case line == "REPLICAOF NO ONE" && r.unfit:
		return nil, errorReply("ERR the command is rejected")
	case line == "REPLICAOF NO ONE":
		r.promote()
	case command[0] == "REPLICAOF":
		to, err := raftfsm.ParseAddr(net.JoinHostPort(command[1], command[2]))
		if err != nil {
			c.t.Fatal(err)
		}
		if master := c.server(to); master != nil {
			c.checkUndo(r, to, p.verifiableData(master))
		}
		r.follow(to)
	default:
		c.t.Fatalf("the simulated Redis does not know %s", line)
	}
	return []string{"OK"}, nil
}

// verifiableData returns the data of a master at the last moment at which the process could check it. If the
// previous request read the master, no command could have noticed a later change.
func (p *ctlRedis) verifiableData(master *redis) *data {
	if p.lastInfo.addr == master.addr && p.lastInfo.number == len(p.sent)-1 {
		return &p.lastInfo.data
	}
	return &master.data
}

// settingText returns the value of a configuration parameter, or "" if it is not simulated.
func settingText(r *redis, name string) string {
	switch {
	case name == "min-replicas-to-write":
		return fmt.Sprint(r.limits.ToWrite)
	case name == "save" && r.saves:
		return "3600 1"
	case name == "repl-diskless-load" && !r.leftover:
		return "swapdb"
	}
	return ""
}

// infoText formats the fields of INFO that a restore reads.
func infoText(i *detector.Info) string {
	var b strings.Builder
	field := func(name string, value any) { fmt.Fprintf(&b, "%s:%v\r\n", name, value) }
	either := func(name string, condition bool, ifTrue, ifFalse any) {
		if condition {
			field(name, ifTrue)
		} else {
			field(name, ifFalse)
		}
	}
	field("redis_version", i.Version)
	field("run_id", i.RunID)
	field("config_file", "redis.conf")
	either("loading", i.Loading, 1, 0)
	either("aof_enabled", i.AOF, 1, 0)
	either("role", i.Role == raftfsm.RoleMaster, "master", "slave")
	if i.Role == raftfsm.RoleReplica {
		field("master_host", i.MasterHost)
		field("master_port", i.MasterPort)
		either("master_link_status", i.MasterLinkUp, "up", "down")
		either("master_sync_in_progress", i.SyncInProgress, 1, 0)
	}
	field("master_replid", i.ReplID)
	field("master_replid2", i.ReplID2)
	field("db0", fmt.Sprint("keys=", i.Keys))
	return b.String()
}
