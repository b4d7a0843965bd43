package daemon

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// A master is not healthy if two of three voters have no response and no verdict for it yet,
// because it could not be failed over.
func TestCkquorumFailsIfTooFewNodesReachTheMaster(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		master, replica := raftfsm.Addr{Host: "10.0.0.1", Port: 6379}, raftfsm.Addr{Host: "10.0.0.2", Port: 6379}
		w.redis.Add(master.String())
		w.redis.Add(replica.String()).Replicate(master)
		nodes := w.runThreeNodes()
		leader := slices.IndexFunc(nodes, func(n *runner) bool { return n.Status().Role == "leader" })
		far := func(change func(string, raftfsm.Addr)) {
			for i, n := range nodes {
				if i != leader {
					change(n.config.Bind[0].Host, master)
				}
			}
		}
		far(w.redis.Drop)
		nodes[leader].mustCommand("SENTINEL", "MONITOR", "m", master.Host, fmt.Sprint(master.Port), "2")
		time.Sleep(12 * time.Second)
		if votes := nodes[leader].master().Votes; len(votes) > 0 {
			t.Fatalf("got down votes, want none yet: %v", votes)
		}
		for _, n := range nodes {
			if _, err := n.command("SENTINEL", "CKQUORUM", "m"); err == nil ||
				!strings.Contains(err.Error(), "NOQUORUM 1 usable Sentinels. ") {
				t.Errorf("got %v; want an error that contains %q", err, "NOQUORUM 1 usable Sentinels. ")
			}
		}
		nodesOnly := *nodes[0].live.Load()
		nodesOnly.CkquorumNodesOnly = true
		full := nodes[0].live.Swap(&nodesOnly)
		if got, err := nodes[0].command("SENTINEL", "CKQUORUM", "m"); !strings.HasPrefix(fmt.Sprint(got), "OK 3 ") {
			t.Errorf("with ckquorum-nodes-only: got %v, %v; want 3 usable nodes", got, err)
		}
		nodes[0].live.Store(full)
		far(w.redis.Heal)
		w.waitUntil("CKQUORUM returns OK", func() bool {
			got, err := nodes[0].command("SENTINEL", "CKQUORUM", "m")
			return err == nil && strings.HasPrefix(fmt.Sprint(got), "OK 3 usable Sentinels. ")
		})
		for _, n := range nodes {
			n.stopAndCheck()
		}
	})
}
