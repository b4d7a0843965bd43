package launcher

import (
	"fmt"
	"net"
	"path/filepath"
	"strconv"
)

// RedisOptions configure a Redis server. The zero value is an empty master on a free port.
type RedisOptions struct {
	// Name must be unique in the launcher. The default is redis-PORT.
	Name string
	// Binary is the path of the server. The default comes from [FindRedis].
	Binary string
	// Host is the address to bind and announce. The default is 127.0.0.1. Another address, such as
	// 127.0.0.2, simulates another machine.
	Host string
	// Port defaults to a free port.
	Port int
	// ReplicaOf is the master's HOST:PORT. If it is empty, the server is a master.
	ReplicaOf string
	// Config holds extra lines for redis.conf, which override those of the launcher.
	Config []string
}

// Redis is a Redis server process. Its configuration file is written only once, so changes by
// CONFIG REWRITE survive a restart.
type Redis struct {
	*Process
	host string
	port int
	dir  string
}

// Redis creates a server with its directory and redis.conf, without starting it. Persistence is off
// unless o.Config enables it.
func (l *Launcher) Redis(o RedisOptions) (*Redis, error) {
	var err error
	if o.Binary == "" {
		if o.Binary, err = l.redisServer(); err != nil {
			return nil, err
		}
	}
	if o.Port == 0 {
		if o.Port, err = l.block.allocPort(); err != nil {
			return nil, err
		}
	}
	if o.Host == "" {
		o.Host = loopback
	}
	if o.Name == "" {
		o.Name = fmt.Sprintf("redis-%d", o.Port)
	}
	dir, err := l.createDir(o.Name)
	if err != nil {
		return nil, err
	}
	lines := []string{
		"bind " + o.Host,
		"replica-announce-ip " + o.Host,
		fmt.Sprintf("port %d", o.Port),
		fmt.Sprintf("dir %q", dir),
		"daemonize no",
		"protected-mode no",
		`save ""`,
		"appendonly no",
		"repl-diskless-sync yes",
		"repl-diskless-sync-delay 0",
	}
	if o.ReplicaOf != "" {
		host, port, err := net.SplitHostPort(o.ReplicaOf)
		if err != nil {
			return nil, fmt.Errorf("%s: replica of %q: %w", o.Name, o.ReplicaOf, err)
		}
		lines = append(lines, fmt.Sprintf("replicaof %s %s", host, port))
	}
	conf := filepath.Join(dir, "redis.conf")
	if err := writeLines(conf, append(lines, o.Config...)); err != nil {
		return nil, fmt.Errorf("%s: %w", o.Name, err)
	}
	r := &Redis{host: o.Host, port: o.Port, dir: dir}
	r.Process = &Process{
		name: o.Name, path: o.Binary, args: []string{conf}, dir: dir,
		logPath: filepath.Join(dir, "log"), ready: []string{r.Addr()},
	}
	return r, l.add(r.Process)
}

// Port returns the server's port.
func (r *Redis) Port() int { return r.port }

// Addr returns the server's HOST:PORT.
func (r *Redis) Addr() string { return net.JoinHostPort(r.host, strconv.Itoa(r.port)) }

// Dir returns the directory that contains the data, redis.conf and the log.
func (r *Redis) Dir() string { return r.dir }
