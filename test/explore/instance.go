package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

const redisPort = "6379"

// instance is one server of a group.
type instance struct {
	*launcher.Process
	group      *group
	name, host string
	release    *release
	// client uses a Unix socket, which no partition affects.
	client              *redis.Client
	frozen, partitioned bool
	// linksBroken is set while the instance cannot reach the other instances.
	linksBroken bool
	// hasOwnClient is set while a client stays with the instance, because it was the master when its partition began.
	hasOwnClient bool
	// partitionCommands counts the commands that it has acknowledged in its current partition, and commandsPerWrite is
	// their number per write before that partition.
	partitionCommands int
	commandsPerWrite  float64
	// recoveredAt is when the last fault ended that kept it from serving the nodes.
	recoveredAt time.Time
	// unprovenAt is when the nodes last had no proof that it was a replica with all writes.
	unprovenAt time.Time
	repoints   repoints

	// contents are the writes in its memory at the last reading or, if fromFiles is set, in its files.
	contents  contents
	fromFiles bool
	// filesOutdated is set once its disk has been rolled back, or its AOF has been turned on or off.
	filesOutdated bool
	// hasReplacedData is set while it has the data that a restore replaced, even after all of those values have expired.
	hasReplacedData bool
	// rolledBackPastRestore is set from a rollback after a restore until the next reading. Those files have the replaced
	// data, even if the backup has all of their values too.
	rolledBackPastRestore bool
	// role is nil until the current process has been read.
	role *role
	// differedAt is when it last had a change that the master was missing.
	differedAt time.Time
}

// addInstance creates the next instance of the group with its files, but does not start it.
func (g *group) addInstance(setup instanceSetup) (in *instance, err error) {
	index := len(g.instances)
	in = &instance{
		group: g, name: string(rune('A' + index)), release: setup.release,
		host: fmt.Sprint(g.subnet(), 1+index),
	}
	args := []string{filepath.Join(g.lab.Dir(), g.name+in.name, "redis.conf")}
	if g.story.safeRestarts && g.story.restartArgument {
		args = append(args, "--replicaof", "127.0.0.1", "1")
	}
	if in.Process, err = g.lab.Program(launcher.ProgramOptions{
		Name: g.name + in.name, Path: g.program(in.release), Args: args,
	}); err != nil {
		return nil, err
	}
	in.client = connect("unix", in.path("socket"))
	g.instances = append(g.instances, in)
	return in, errors.Join(os.Mkdir(in.path("data"), 0o700),
		os.WriteFile(in.path("safe-restart.conf"), []byte("replicaof 127.0.0.1 1\n"), 0o600),
		os.WriteFile(in.path("redis.conf"), []byte(strings.Join(in.configuration(setup), "\n")+"\n"), 0o600))
}

// configuration returns the lines of redis.conf. Each release keeps its default settings for resyncs.
func (in *instance) configuration(setup instanceSetup) (lines []string) {
	s, first := in.group.story, in.group.instances[0]
	if s.safeRestarts && !s.restartArgument {
		lines = append(lines, "include "+in.path("safe-restart.conf"))
	}
	lines = append(lines, "bind "+in.host, "port "+redisPort, "unixsocket "+in.path("socket"), "protected-mode no",
		"dir "+in.path("data"), `save ""`, fmt.Sprint("replica-priority ", setup.priority),
		fmt.Sprint("repl-backlog-ttl ", s.backlogTTL.Seconds()))
	if in.release != redis60 {
		lines = append(lines, in.linesForRedis7()...)
	}
	if s.smallBacklog {
		lines = append(lines, "repl-backlog-size 16kb")
	}
	if s.user != nil {
		lines = append(lines, s.user.configuration())
	}
	if setup.persistence == rdb {
		lines = append(lines, "save 45 1")
	}
	if setup.persistence == aof {
		lines = append(lines, "appendonly yes")
	}
	if s.replicaOfInFile && in != first {
		lines = append(lines, "replicaof "+first.host+" "+redisPort)
	}
	return lines
}

// linesForRedis7 returns the lines of redis.conf that Redis 6.0 neither accepts nor needs. It connects from its first
// bind address.
func (in *instance) linesForRedis7() []string {
	lines := []string{"bind-source-addr " + in.host}
	if in.group.story.user != nil {
		lines = append(lines, allChannels)
	}
	return lines
}

func connect(network, addr string) *redis.Client {
	o := lab.Plain(addr)
	o.Network, o.ReadTimeout, o.DialerRetries = network, 2*time.Second, 1
	return redis.NewClient(o)
}

func (w *world) program(r *release) string { return filepath.Join(w.servers, r.dir, "redis-server") }

func (in *instance) path(name string) string { return filepath.Join(filepath.Dir(in.LogPath()), name) }

func (in *instance) peers() []*instance {
	return slices.DeleteFunc(slices.Clone(in.group.instances), func(other *instance) bool { return other == in })
}

func (in *instance) responds() bool { return in.Running() && !in.frozen }

// start starts the server unless it runs. If its release cannot load the files, it is upgraded.
func (in *instance) start(ctx context.Context) error {
	if in.Running() {
		return nil
	}
	in.fromFiles = false
	if err := in.Launch(); err != nil {
		return err
	}
	err := awaitLoaded(ctx, in.path("socket"), in.Ended())
	if errors.Is(err, errExited) && in.release != in.group.story.upgrade() {
		in.group.logf("%s cannot load its files, and is upgraded", in.name)
		return in.apply(ctx, []action{(*instance).upgrade, (*instance).start})
	}
	if err != nil {
		return fmt.Errorf("start %s: %w\n%s", in.name, err, in.Log(600))
	}
	return nil
}

var errExited = errors.New("the server has exited")

// awaitLoaded waits until the server with the given socket has loaded its data.
func awaitLoaded(ctx context.Context, socket string, exited <-chan struct{}) error {
	ctx, cancel := context.WithTimeout(ctx, lab.Limit)
	defer cancel()
	for {
		select {
		case <-exited:
			return errExited
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(20 * time.Millisecond):
		}
		client := connect("unix", socket) // A client backs off after failed dials.
		if errors.Join(client.DBSize(ctx).Err(), client.Close()) == nil {
			return nil
		}
	}
}

// kill sends SIGKILL to the server and, like a service manager, to its children. A child that saves or rewrites a
// file would otherwise change the directory while the test copies it.
func (in *instance) kill(context.Context) error {
	in.frozen = false
	if in.Running() {
		if err := syscall.Kill(-in.PID(), syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
			return err
		}
	}
	return in.Kill()
}

// shutDown sends SIGTERM. Like a service manager, it kills a server that does not exit.
func (in *instance) shutDown(ctx context.Context) error {
	if in.responds() && in.Signal(syscall.SIGTERM) == nil {
		select {
		case <-in.Ended():
		case <-time.After(15 * time.Second): // A master waits up to 10 s for its replicas.
		}
	}
	return in.kill(ctx)
}

// upgrade replaces the program of a stopped server.
func (in *instance) upgrade(context.Context) error {
	in.release = in.group.story.upgrade()
	in.SetProgram(in.group.program(in.release))
	return in.appendToConfig(strings.Join(in.linesForRedis7(), "\n"))
}

func (in *instance) appendToConfig(line string) error {
	text, err := os.ReadFile(in.path("redis.conf"))
	if err != nil {
		return err
	}
	return os.WriteFile(in.path("redis.conf"), fmt.Appendln(text, line), 0o600)
}
