package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"

	"github.com/raftsentinel/raftsentinel/test/lab"
)

// copyDir replaces one directory of the instance with a copy of another.
func (in *instance) copyDir(from, to string) error {
	return errors.Join(os.RemoveAll(in.path(to)), os.CopyFS(in.path(to), os.DirFS(in.path(from))))
}

// snapshotDisk saves the files that [instance.rollBackDisk] returns to, at a moment when none is being replaced.
func (in *instance) snapshotDisk(ctx context.Context) error {
	return lab.Poll.Until(ctx, func(ctx context.Context) error {
		info, err := in.client.InfoMap(ctx, "persistence").Result()
		if p := info["Persistence"]; p["aof_rewrite_in_progress"] != "0" || p["aof_rewrite_scheduled"] != "0" {
			return errors.Join(err, errors.New("the AOF is being rewritten"))
		}
		return in.copyDir("data", "snapshot")
	})
}

func (in *instance) rollBackDisk(context.Context) error {
	in.filesOutdated, in.rolledBackPastRestore = true, in.group.restored
	in.fromFiles = false
	return in.copyDir("snapshot", "data")
}

func (in *instance) wipeDisk(context.Context) error {
	in.fromFiles = false
	return errors.Join(os.RemoveAll(in.path("data")), os.Mkdir(in.path("data"), 0o700))
}

// readFiles returns the writes that a stopped server will load. It loads a copy of the files into a scratch server,
// because the server itself may resync before it can be read.
func (in *instance) readFiles(ctx context.Context) (contents, error) {
	if err := in.copyDir("data", "scratch"); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	socket := in.path("scratch/socket")
	server := exec.CommandContext(ctx, in.group.program(in.group.story.upgrade()), in.path("redis.conf"),
		"--dir", in.path("scratch"), "--port", "0", "--unixsocket", socket, "--replicaof", "127.0.0.1", "1",
		"--logfile", "log")
	if err := server.Start(); err != nil {
		return nil, err
	}
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = server.Wait() // It is killed.
	}()
	if err := awaitLoaded(ctx, socket, exited); err != nil {
		return nil, fmt.Errorf("load the files of %s: %w", in.name, err)
	}
	client := connect("unix", socket)
	found, err := in.group.story.workload.read(ctx, client)
	return found, errors.Join(err, client.Close())
}
