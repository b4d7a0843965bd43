package e2e

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestInputIsNeverMisread sends the values that earlier releases accepted by mistake, or refused although their
// meaning is clear.
func TestInputIsNeverMisread(t *testing.T) {
	tier.Extended(t)
	l := newLab(t, "zone north")
	s := l.newServers("input", groupOptions{replicas: 1})
	s.monitor(l.Nodes[0], groupOptions{})
	sentinel := l.client(l.Nodes[0].Addr(), "")

	l.wantCtlWords(exit.Usage, "(wildcard) address", "set", s.Name, "announce-proxy=0.0.0.0:6400")
	if err := sentinel.Do(t.Context(), "SENTINEL", "SET", s.Name, "announce-proxy", "[::]:6400").Err(); err == nil {
		t.Error("SENTINEL SET has accepted a wildcard address")
	}
	l.wantCtlWords(exit.Usage, "write north", "set", s.Name, "home-zone=North")
	l.wantCtlWords(exit.Usage, "write north", "zone", "set", "NORTH", "10.0.1.0/24")
	l.ctl(l.Nodes[0], exit.OK, "set", s.Name, "home-zone=West")
	l.wantCtlWords(exit.Usage, "write West", "zone", "set", "west", "10.0.2.0/24")
	other := l.newServers("other", groupOptions{})
	other.monitor(l.Nodes[0], groupOptions{})
	l.wantCtlWords(exit.Usage, "write West", "set", other.Name, "home-zone=west")
	l.ctl(l.Nodes[0], exit.OK, "set", s.Name, "home-zone=west")
	l.wantCtlWords(exit.Usage, "a network such as 127.0.1.0/24", "zone", "set", "east", "127.0.1.x")
	l.ctl(l.Nodes[0], exit.OK, "zone", "set", "north", "127.0.0.0/8", "db9")
	l.wantCtlWords(exit.OK, "127.0.0.0/8 db9 (no match)", "zone", "list")

	l.ctl(l.Nodes[0], exit.OK, "set", s.Name, "keep-lost-writes=Yes")
	l.must(sentinel.Do(t.Context(), "SENTINEL", "SET", s.Name, "restart-guard", "OFF").Err())
	l.wantCtlWords(exit.OK, "keep-lost-writes on restart-guard no", "master", s.Name)
	l.ctl(l.Nodes[0], exit.OK, "settings", "resolve-hostnames=On")
	l.wantCtlWords(exit.OK, "resolve-hostnames yes", "settings")

	l.checkZoneLimitOfApply()
}

// checkZoneLimitOfApply checks that a dry run and a real run agree about files near the limit of the zone map.
func (l *testLab) checkZoneLimitOfApply() {
	zoneLines := func(zone string, n int) string {
		var lines strings.Builder
		for i := range n {
			fmt.Fprintf(&lines, "sentinel zone %s %[1]s%d.example.com\n", zone, i)
		}
		return lines.String()
	}
	apply := func(content string, dryRunCode, code int, words string) {
		file := filepath.Join(l.t.TempDir(), "zones.conf")
		l.must(os.WriteFile(file, []byte(content), 0o600))
		l.ctl(l.Nodes[0], dryRunCode, "apply", file, "--dry-run")
		l.wantCtlWords(code, words, "apply", file)
	}
	apply(zoneLines("a", 1000), exit.CheckFailed, exit.OK, "(zone a) - set")
	apply(zoneLines("b", 20)+zoneLines("c", 20), exit.Usage, exit.Usage, "the limit is 1024")
	l.wantCtlWords(exit.OK, "has no patterns", "zone", "remove", "b")
	apply(zoneLines("a", 1)+zoneLines("b", 1000), exit.CheckFailed, exit.OK, "(zone b) - set")

	taken := zoneLines("b", 1) + zoneLines("c", 1000) + "sentinel zone c db9\n"
	apply(taken, exit.CheckFailed, exit.Refused, "db9 already belongs to zone north")
	l.wantCtlWords(exit.OK, "b999.example.com", "zone", "list")

	apply("sentinel monitor new 127.0.0.1 1 1\nsentinel home-zone new NORTH\n", exit.Usage, exit.Usage, "write north")
	apply("sentinel monitor new 127.0.0.1 1 1\nsentinel home-zone new WEST\n", exit.Usage, exit.Usage, "write west")

	wildcard := "sentinel monitor new 127.0.0.1 1 1\nsentinel announce-proxy new 0.0.0.0:1\n"
	apply(zoneLines("d", 1)+wildcard, exit.Usage, exit.Usage, "(wildcard) address")
	l.wantCtlWords(exit.OK, "has no patterns", "zone", "remove", "d")
}

func TestShowKeepsBinaryKeysAndValuesInJSON(t *testing.T) {
	tier.Extended(t)
	l, file := newEmptyLab(t), filepath.Join(t.TempDir(), "m-1.resp")
	l.must(os.WriteFile(file, []byte("*3\r\n$3\r\nSET\r\n$2\r\nk\xff\r\n$2\r\n\x80\x04\r\n"), 0o600))
	shown := l.startProgram(paths.ctl, "lost-writes", "show", file, "-o", "json").expectExit(exit.OK)
	var got struct {
		Writes []struct {
			Command [][]byte `json:"command_base64"`
		} `json:"writes"`
	}
	l.must(json.Unmarshal(shown.stdout.Bytes(), &got))
	want := [][]byte{[]byte("SET"), []byte("k\xff"), []byte("\x80\x04")}
	if len(got.Writes) != 1 || !reflect.DeepEqual(got.Writes[0].Command, want) {
		t.Errorf("got %q; want %q", got.Writes, want)
	}
}

func TestPodRestoreNamesTheCause(t *testing.T) {
	tier.Extended(t)
	l := newEmptyLab(t)
	server := l.newServers("cause", groupOptions{}).Servers[0]
	l.must(server.Client.Set(t.Context(), "key", "value", 0).Err())
	l.must(server.Client.Save(t.Context()).Err())
	rdb, err := os.ReadFile(filepath.Join(server.Dir(), "dump.rdb"))
	l.must(err)
	program, err := launcher.FindRedis(t.TempDir())
	l.must(err)
	var compressed bytes.Buffer
	compressor := gzip.NewWriter(&compressed)
	_, _ = compressor.Write(rdb) // Close reports an error.
	l.must(compressor.Close())
	for cause, input := range map[string][]byte{
		"compressed with gzip":   compressed.Bytes(),
		"newer than this server": append([]byte("REDIS0099"), rdb[9:]...),
		"truncated":              rdb[:len(rdb)-12],
		"pass -i":                nil,
	} {
		cmd := exec.CommandContext(t.Context(), paths.ctl, "pod", "restore")
		cmd.Env = append(os.Environ(), "SENTINELD_POD_PERSISTENCE=true", "REDIS_CONF=dir "+t.TempDir(),
			"PATH="+filepath.Dir(program))
		cmd.Stdin = bytes.NewReader(input)
		out, _ := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != exit.CheckFailed || !bytes.Contains(out, []byte(cause)) ||
			input != nil && bytes.Contains(out, []byte("pass -i")) {
			t.Errorf("got exit %d; want only the cause %q in\n%s", cmd.ProcessState.ExitCode(), cause, out)
		}
	}
}

// TestSlowCommandsShowProgressAndCanBeInterrupted runs commands on a terminal, and signals them once they
// have shown that they are waiting.
func TestSlowCommandsShowProgressAndCanBeInterrupted(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newServers("slow", groupOptions{replicas: 1})
	s.monitor(l.Nodes[0], groupOptions{})
	s.waitSettled(s.Servers[0])
	replica := s.Servers[1]
	l.signalOnTerminal("Continue? [y/N]", syscall.SIGTERM, "remove", s.Name)
	l.signalOnTerminal("Continue? [y/N]", syscall.SIGINT, "drill", s.Name, "--crash", "true $PORT")

	l.must(replica.Client.ConfigSet(t.Context(), "replica-read-only", "no").Err())
	for batch := range 600 { // Short scripts do not make the replica look unresponsive.
		l.must(
			replica.Client.Eval(t.Context(), "for i = 1, 500 do redis.call('SET', ARGV[1] .. ':' .. i, i) end return 0",
				nil, batch).
				Err(),
		)
	}
	l.signalOnTerminal("in this pass (", syscall.SIGINT, "lost-writes", "copy", s.Name, replica.At)

	l.must(replica.Client.ConfigSet(t.Context(), "rdb-key-save-delay", "100").Err())
	l.must(replica.Client.ConfigSet(t.Context(), "repl-diskless-sync", "yes").Err())
	l.signalOnTerminal("  downloaded ", syscall.SIGINT, "data", "backup", s.Name, t.TempDir(), "--from", replica.At)

	l.must(s.Servers[0].Kill())
	l.must(replica.Kill())
	l.eventually("the cluster is unhealthy", waitLimit, func(context.Context) error {
		if l.start("status", "--wait", "healthy", "--max-wait", "1s").Wait() == nil {
			return errors.New("status reports no problem")
		}
		return nil
	})
	l.signalOnTerminal("  working (", syscall.SIGINT, "status", "--wait", "healthy")
}

// signalOnTerminal runs sentinelctl on a terminal until it shows the text, sends it a signal, and checks that
// it exits as interrupted.
func (l *testLab) signalOnTerminal(text string, signal os.Signal, args ...string) {
	l.t.Helper()
	r, terminal := l.startOnTerminal(args...)
	var shown []byte
	for chunk := make([]byte, 4096); !bytes.Contains(shown, []byte(text)); {
		n, err := terminal.Read(chunk)
		if shown = append(shown, chunk[:n]...); err != nil {
			l.t.Fatalf("%v has exited without showing %q: %q", args, text, shown)
		}
	}
	l.must(r.Process.Signal(signal))
	_, _ = io.Copy(&r.stdout, terminal) // On Linux, the end of the output is an error.
	r.expectExit(exit.Interrupted, "interrupted")
}
