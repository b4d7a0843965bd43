package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestDataRestoreStaysInEffect injects faults after a restore has succeeded.
func TestDataRestoreStaysInEffect(t *testing.T) {
	tier.Extended(t)
	l := newDataLab(t)
	for name, test := range map[string]struct {
		config string
		run    func(*restoreCase)
	}{
		"restart":       {"appendonly yes", (*restoreCase).survivesRestart},
		"outage":        {"save 3600 1", (*restoreCase).waitsForFailedMaster},
		"lost-disk":     {`save ""`, (*restoreCase).keepsReplacedData},
		"later-crash":   {`save ""`, (*restoreCase).needsNoQuarantineAfterCrash},
		"interrupt":     {`save ""`, (*restoreCase).survivesInterruptedWait},
		"crash-in-wait": {"appendonly yes", (*restoreCase).stopsWaitingIfMasterIsDown},
		"min-replicas":  {`save ""`, (*restoreCase).warnsAboutWritesAfterSwitch},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test.run(newRestoreCase(l.newDataGroup(t, name, groupOptions{config: []string{test.config}})))
		})
	}
}

// delayResyncs makes the target wait for so many seconds before it serves a full resync.
func (c *restoreCase) delayResyncs(seconds string) {
	c.configure(c.target, "repl-diskless-sync", "yes")
	c.configure(c.target, "repl-diskless-sync-delay", seconds)
}

// restoreAndCrash kills the new master while it has the only copy of the restored data.
func (c *restoreCase) restoreAndCrash() {
	c.delayResyncs("3600")
	c.startRestore(c.file, "--to", c.target.At, "--no-wait", "--skip-backup").
		expectExit(exit.OK, "only "+c.target.At+" may have")
	c.must(c.target.Kill())
}

// waitAdvice waits until the output of doctor contains the text.
func (c *restoreCase) waitAdvice(want string) {
	c.eventually("doctor prints the choices", waitLimit, func(context.Context) error {
		r := c.start("doctor")
		_ = r.Wait() // The exit code depends on the other groups too.
		if out := strings.Join(strings.Fields(r.stdout.String()), " "); !strings.Contains(out, want) {
			return fmt.Errorf("want %q in %s", want, out)
		}
		return nil
	})
}

// restartAndResync starts the target, and waits until every instance has the restored data.
func (c *restoreCase) restartAndResync() {
	c.must(c.target.Restart(c.t.Context()))
	c.delayResyncs("3") // That is enough time for a wrong failover or quarantine.
	c.waitRestored(c.target, c.restored)
}

func (c *restoreCase) survivesRestart() {
	c.restoreAndCrash()
	c.restartAndResync()
}

func (c *restoreCase) waitsForFailedMaster() {
	c.restoreAndCrash()
	c.waitAdvice(c.target.At + " had the restored data")
	c.restartAndResync()
}

func (c *restoreCase) keepsReplacedData() {
	c.restoreAndCrash()
	c.must(os.Remove(filepath.Join(c.target.Dir(), "dump.rdb")))
	c.must(c.target.Restart(c.t.Context()))
	c.waitAdvice("is quarantined: it has the data that a restore replaced")
	if got := c.masterAtLeader(); len(c.failovers()) > 0 {
		c.t.Errorf("the replaced data was promoted: %v", got)
	}
}

func (c *restoreCase) needsNoQuarantineAfterCrash() {
	c.startRestore(c.file, "--to", c.target.At).expectExit(exit.OK, "has the restored data too")
	c.waitRestored(c.target, c.restored)
	c.must(c.target.Client.Set(c.t.Context(), "later", 1, 0).Err())
	digest := c.digest(c.target)
	c.waitDigest(digest)
	c.must(c.target.Kill())
	master := c.waitNewMaster(c.target)
	c.must(c.target.Restart(c.t.Context()))
	c.waitRestored(master, digest)
}

func (c *restoreCase) survivesInterruptedWait() {
	c.delayResyncs("3600")
	interrupt := func(p *os.Process) { c.must(p.Signal(os.Interrupt)) }
	if code := c.restoreWithFault("waiting for a replica", interrupt, "--skip-backup"); code != exit.OK {
		c.t.Errorf("got the exit code %d; want 0", code)
	}
	c.delayResyncs("0")
	c.waitRestored(c.target, c.restored)
}

func (c *restoreCase) stopsWaitingIfMasterIsDown() {
	c.delayResyncs("3600")
	kill := func(*os.Process) { c.must(c.target.Kill()) }
	if code := c.restoreWithFault("waiting for a replica", kill, "--skip-backup"); code != exit.OK {
		c.t.Errorf("got the exit code %d; want 0", code)
	}
	c.restartAndResync()
}

func (c *restoreCase) warnsAboutWritesAfterSwitch() {
	for _, v := range c.Servers {
		c.configure(v, "min-replicas-to-write", "1")
	}
	c.startRestore(c.file, "--dry-run").expectExit(exit.OK, "writes fail after the switch")
}
