package clients

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/writer"
)

// writeEvery is the pause between two writes of a client.
const writeEvery = 5 * time.Millisecond

// write is the outcome of one write of a client.
type write struct {
	n     int
	at    time.Time
	error string // empty if the write was acknowledged
}

// client writes the keys prefix:1, prefix:2 and so on, and continues after errors.
type client struct {
	prefix string
	// read returns the outcomes that were reported since the last call.
	read   func() ([]write, error)
	writes []write
}

func (c *client) key(w write) string { return fmt.Sprintf("%s:%d", c.prefix, w.n) }

// catchUp appends the newly reported outcomes to c.writes.
func (c *client) catchUp() error {
	more, err := c.read()
	c.writes = append(c.writes, more...)
	if err != nil {
		return fmt.Errorf("%s: %w", c.prefix, err)
	}
	return nil
}

// acked returns the writes that were acknowledged at or after from.
func (c *client) acked(from time.Time) []write {
	var out []write
	for _, w := range c.writes {
		if w.error == "" && !w.at.Before(from) {
			out = append(out, w)
		}
	}
	return out
}

// outage returns the longest gap between two acknowledgements that ended after from and no later
// than to.
func (c *client) outage(from, to time.Time) time.Duration {
	var longest time.Duration
	var last time.Time
	for _, w := range c.acked(time.Time{}) {
		if !last.IsZero() && w.at.After(from) && !w.at.After(to) {
			longest = max(longest, w.at.Sub(last))
		}
		last = w.at
	}
	return longest
}

// newClients starts a writer with each Sentinel client library.
func newClients(t *testing.T, s *lab.Lab, sentinels []string) []*client {
	t.Helper()
	return append(startScripts(t, s, sentinels),
		startScript(t, s, "redis-rb", "ruby", "redis_rb.rb", sentinels),
		startScript(t, s, "Predis", "php", "predis.php", sentinels),
		startGoRedis(t, s, sentinels),
	)
}

// startScripts starts the Python and Node.js clients with additional environment variables.
func startScripts(t *testing.T, s *lab.Lab, sentinels []string, env ...string) []*client {
	t.Helper()
	return []*client{
		startScript(t, s, "redis-py", "python3", "redis_py.py", sentinels, env...),
		startScript(t, s, "ioredis", "node", filepath.Join("node", "ioredis.cjs"), sentinels, env...),
		startScript(t, s, "node-redis", "node", filepath.Join("node", "node_redis.cjs"), sentinels, env...),
	}
}

// startScript starts a client script from this package's directory.
func startScript(t *testing.T, s *lab.Lab, name, program, file string, sentinels []string, env ...string) *client {
	t.Helper()
	here, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	p := launch(t, s, launcher.ProgramOptions{
		Name: name, Path: filepath.Join(clientsDir, program),
		Args: append([]string{filepath.Join(here, file), lab.MasterName, name}, sentinels...),
		Env:  append(env, "NODE_PATH="+filepath.Join(clientsDir, "node_modules")),
	})
	f := &outputReader{process: p}
	return &client{prefix: name, read: f.read}
}

// outputReader reads the output of a running client process incrementally.
type outputReader struct {
	process *launcher.Process
	offset  int64
}

// read parses the complete lines that are new since the last call. It skips lines that are not JSON
// objects.
func (f *outputReader) read() ([]write, error) {
	if err := checkRunning(f.process); err != nil {
		return nil, err
	}
	file, err := os.Open(f.process.LogPath())
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	text, err := io.ReadAll(io.NewSectionReader(file, f.offset, 1<<30))
	if err != nil {
		return nil, err
	}
	text = text[:bytes.LastIndexByte(text, '\n')+1]
	f.offset += int64(len(text))
	var out []write
	for line := range bytes.Lines(text) {
		if !bytes.HasPrefix(line, []byte("{")) {
			continue
		}
		var answer struct {
			N     int     `json:"n"`
			At    float64 `json:"at"`
			Error string  `json:"error"`
		}
		if err := json.Unmarshal(line, &answer); err != nil {
			return out, fmt.Errorf("%q: %w", line, err)
		}
		out = append(out, write{n: answer.N, at: time.UnixMicro(int64(answer.At * 1e6)), error: answer.Error})
	}
	return out, nil
}

// startGoRedis starts a go-redis writer in this process.
func startGoRedis(t *testing.T, s *lab.Lab, sentinels []string) *client {
	t.Helper()
	const prefix = "go-redis"
	c := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: lab.MasterName, SentinelAddrs: sentinels})
	s.Own(c)
	return startLoop(t, prefix, func(ctx context.Context, n int) error {
		return c.Set(ctx, fmt.Sprintf("%s:%d", prefix, n), n, 0).Err()
	})
}

// startLoop calls run repeatedly until the test ends, and reports each outcome in the same form as
// the scripts do.
func startLoop(t *testing.T, prefix string, run func(ctx context.Context, n int) error) *client {
	t.Helper()
	var mu sync.Mutex
	var unread []write
	t.Cleanup(writer.Start(t.Context(),
		writer.Options{Interval: writeEvery}, func(ctx context.Context, next *writer.Write) error {
			w := write{n: next.Seq + 1}
			err := run(ctx, w.n)
			if w.at = time.Now(); err != nil {
				w.error = err.Error()
			}
			mu.Lock()
			defer mu.Unlock()
			unread = append(unread, w)
			return err
		}).Stop)
	return &client{prefix: prefix, read: func() ([]write, error) {
		mu.Lock()
		defer mu.Unlock()
		out := unread
		unread = nil
		return out, nil
	}}
}
