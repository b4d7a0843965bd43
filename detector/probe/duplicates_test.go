package probe

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"

	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

// dialTwoNetworks makes each instance at 10.0.0.x reachable at 10.0.1.x too.
func dialTwoNetworks(n *fakeredis.Net) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		return n.From("a")(ctx, network, strings.Replace(addr, "10.0.1.", "10.0.0.", 1))
	}
}

func TestDuplicateAddressesAreRemoved(t *testing.T) {
	for _, state := range []string{"verified", "unverified", "guessed"} {
		t.Run(state, func(t *testing.T) {
			withHarness(t, dialTwoNetworks, func(r *harness) {
				apply := func(c *raftlogv1.Command) {
					if err := r.fakeCluster.apply(c).Err(); err != nil {
						r.t.Fatal(err)
					}
				}
				r.net.Add(master)
				r.net.Add(replica).Replicate(addrOf(master))
				apply(&raftlogv1.Command{Op: &raftlogv1.Command_SetFeatureLevel{
					SetFeatureLevel: &raftlogv1.SetFeatureLevel{Level: raftfsm.Level},
				}})
				apply(&raftlogv1.Command{Op: &raftlogv1.Command_Monitor{Monitor: &raftlogv1.Monitor{
					Name: "m", Address: addrOf(master).Proto(), Options: options("quorum", "2"),
					Replicas:   []*raftlogv1.Address{addrOf("10.0.1.1:6379").Proto(), addrOf("10.0.1.2:6379").Proto()},
					Unverified: state != "verified",
				}}})
				if m := must(r.fakeCluster.State().Master("m")); state == "guessed" {
					apply(&raftlogv1.Command{Op: &raftlogv1.Command_Guess{
						Guess: &raftlogv1.Guess{Master: "m", Generation: m.Generation, Chosen: m.Address.Proto()},
					}})
				}
				r.start()
				time.Sleep(3 * time.Second)
				if got := must(r.fakeCluster.State().Master("m")).Replicas(); len(got) != 1 ||
					got[0].RunID != r.at(replica).State().RunID {
					r.t.Errorf("got %+v; want the replica once", got)
				}
				before := len(r.fakeCluster.facts())
				time.Sleep(5 * time.Minute)
				if n := len(r.fakeCluster.facts()) - before; n > 0 {
					r.t.Errorf("got %d further entries; want none", n)
				}
			})
		})
	}
}
