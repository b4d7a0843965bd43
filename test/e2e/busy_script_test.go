package e2e

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// startEndlessCommand sends a command that does not finish, and returns the channel for its error.
func startEndlessCommand(t *testing.T, c *redis.Client, args ...any) <-chan error {
	done := make(chan error, 1)
	go func() { done <- c.WithTimeout(3*waitLimit).Do(t.Context(), args...).Err() }()
	return done
}

// TestPrintedCommandsStopEndlessScriptInSyncMode stops an endless script with the commands that status
// prints.
func TestPrintedCommandsStopEndlessScriptInSyncMode(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newSyncGroup("on", groupOptions{downAfter: 10 * time.Minute, config: []string{"lua-time-limit 100"}})
	master := s.Servers[0]
	startEndlessCommand(t, s.proxies[0].Client, "EVAL", "while true do end", 0)
	s.waitDoctorFinding("master_silent", "direct connection", "SHUTDOWN NOSAVE")
	s.eventually("the proxies are not reported as the cause", waitLimit, func(context.Context) error {
		if f := s.doctorFindings()["sync_proxy_blocked"]; f != nil {
			return fmt.Errorf("doctor finds %v", f)
		}
		return nil
	})
	s.runCommands(s.waitDoctorFinding("master_silent", "kill the script"))
	s.finish(s.writeThrough(s.proxies[0]), master)
	s.checkNoFailover()
}

// TestPrintedCommandsStopEndlessScriptWithTLSAndPassword pastes each printed command, for a master that
// requires a client certificate and a password.
func TestPrintedCommandsStopEndlessScriptWithTLSAndPassword(t *testing.T) {
	tier.LongOnly(t)
	const password = "redis-secret"
	f := newSecureLab(t, "yes")
	f.waitHealthy("the cluster is formed")
	servers := f.startServers("requirepass "+password, "masterauth "+password, "lua-time-limit 100")
	master := servers[0]
	f.adminCtl("monitor", "m", "127.0.0.1", strconv.Itoa(master.Port()), "2",
		"--set", "auth-pass=@"+f.passwordFile(password), "--set", "down-after-milliseconds=600000")
	f.waitFailoverReady()
	client := f.connect(master, password)
	paste := func(ending string) string {
		t.Helper()
		command := regexp.MustCompile(`redis-cli .* ` + ending).FindString(f.waitStatus("kill the script"))
		ctx, cancel := context.WithTimeout(t.Context(), waitLimit)
		defer cancel()
		sh := exec.CommandContext(ctx, "sh", "-c", "exec "+command)
		sh.Stdin = strings.NewReader(password + "\n")
		out, err := sh.CombinedOutput()
		if err != nil || command == "" {
			t.Fatalf("%q: %v: %s", command, err, out)
		}
		return string(out)
	}
	checkKilled := func(done <-chan error) {
		t.Helper()
		if err := <-done; !strings.Contains(fmt.Sprint(err), "killed") {
			t.Fatalf("the script returned %v; want an error that it was killed", err)
		}
		f.waitHealthy("the master responds again")
	}

	script := startEndlessCommand(t, client, "EVAL", "while true do end", 0)
	paste("SCRIPT KILL")
	checkKilled(script)

	const library = "#!lua name=l\nredis.register_function('f', function() while true do end end)"
	err := client.FunctionLoad(t.Context(), library).Err()
	if !strings.Contains(fmt.Sprint(err), "unknown command") { // Redis 6 has no functions.
		f.must(err)
		function := startEndlessCommand(t, client, "FCALL", "f", 0)
		paste("FUNCTION KILL")
		checkKilled(function)
	}

	// The shutdown must not wait for lagging replicas.
	for _, replica := range servers[1:] {
		f.must(replica.Freeze())
	}
	f.must(client.Set(t.Context(), "unreplicated", "write", 0).Err())
	startEndlessCommand(t, client, "EVAL", "redis.call('set', 'k', 'v') while true do end", 0)
	if out := paste("SCRIPT KILL"); !strings.Contains(out, "UNKILLABLE") {
		t.Fatalf("SCRIPT KILL printed %q; want UNKILLABLE", out)
	}
	paste("SHUTDOWN NOSAVE.*")
	f.eventually("the master exits", waitLimit, func(context.Context) error {
		if master.Running() {
			return fmt.Errorf("%s is running", master.Name())
		}
		return nil
	})
}
