package pod

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/raftsentinel/raftsentinel/internal/private"
)

// Init copies the running sentinelctl binary into dir, from which the Redis container runs it.
func Init(dir string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	program, err := os.ReadFile(self)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "sentinelctl"), program, 0o755) //nolint:gosec // it is a program
}

// Start writes $REDIS_CONF to file, prepares the data directory, and replaces the process with
// Redis, as a replica of an unreachable master. It returns only on error.
//
// The file is written at every start, because CONFIG REWRITE stores a role in it and init
// containers do not run again after a crash.
func (h *Hooks) Start(ctx context.Context, file string) error {
	server, err := findServer()
	if err != nil {
		return err
	}
	_ = private.Tree(file) // CONFIG REWRITE may have widened the mode. That must not keep Redis from starting.
	if err := os.WriteFile(file, []byte(redisConf()+"\nreplicaof 127.0.0.1 1\n"), 0o600); err != nil {
		return err
	}
	files := dataFilesOf(redisConf())
	if err := files.restoreStaged(ctx, h.Console, filepath.Dir(file)); err != nil {
		return err
	}
	if err := files.checkPosition(); err != nil {
		h.Console.Noticef("warning: could not update the replication offset of the volume: %v", err)
	}
	if err := files.ensureAOF(h.Console); err != nil {
		return err
	}
	if h.Dirs.Run != "" {
		err := errors.Join(
			h.saveInitialSecret(),
			os.WriteFile(h.pidFile(), []byte(strconv.Itoa(os.Getpid())), 0o600),
		)
		if err != nil {
			return err
		}
	}
	return fmt.Errorf("%s: %w", server, syscall.Exec(server, []string{filepath.Base(server), file}, os.Environ()))
}

// redisConf returns the Redis configuration that the chart passes to the pod.
func redisConf() string { return os.Getenv("REDIS_CONF") }

// findServer returns the path of the image's Redis or Valkey server.
func findServer() (string, error) {
	for _, name := range []string{"valkey-server", "redis-server"} {
		if server, err := exec.LookPath(name); err == nil {
			return server, nil
		}
	}
	return "", errors.New(
		"the image has neither redis-server nor valkey-server in its PATH; set redis.image to a Redis or Valkey image",
	)
}
