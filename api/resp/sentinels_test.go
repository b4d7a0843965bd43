package resp

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

// sentinelEntry returns the exact reply about a member. Ages are in milliseconds.
func sentinelEntry(node, host, flags, ping, ok, down string) string {
	id := api.SentinelID(node)
	if down != "" {
		down = "s-down-time " + down + " "
	}
	return "[name " + id + " ip " + host + " port 26379 runid " + id + " flags " + flags + " link-pending-commands " +
		choose(down == "", "0", "1") + " link-refcount 1 last-ping-sent " + ping + " last-ok-ping-reply " + ok +
		" last-ping-reply " + ok +
		" " + down + "down-after-milliseconds 30000 last-hello-message " + ok + " voted-leader ? voted-leader-epoch 0]"
}

const (
	upFlags   = "sentinel"
	downFlags = "s_down,sentinel,disconnected"
)

// TestSentinelsOnTheLeaderReflectItsContacts checks that members are counted once they join, listed
// once they register, and shown as down when the leader loses contact. Their ages come from the
// leader's last contact.
func TestSentinelsOnTheLeaderReflectItsContacts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t, nil)
		c := r.client(t)
		c.converse(
			step{"SENTINEL SENTINELS m", "-ERR No such master with that name"},
			step{"SENTINEL MONITOR m 10.0.0.1 6379 2", "+OK"},
			step{"SENTINEL SENTINELS m", "[]"},
			step{"SENTINEL MASTER m", "[…num-other-sentinels 2 …]"},
			step{"INFO sentinel", "…,sentinels=3\r\n"},
		)
		r.node.register(t, "a", "10.1.0.1")
		r.node.register(t, "b", "10.1.0.2")
		ago := func(ms int) time.Time { return time.Now().Add(-time.Duration(ms) * time.Millisecond) }
		setContacts := func(b, c api.Contact) {
			r.node.SetContacts(map[string]api.Contact{"a-1": {Reachable: true, At: time.Now()}, "b-1": b, "c-1": c})
		}
		setContacts(api.Contact{Reachable: true, At: ago(70)}, api.Contact{})
		c.converse(step{"SENTINEL SENTINELS m", "[" + sentinelEntry("b", "10.1.0.2", upFlags, "0", "70", "") + "]"})
		// The age of a member that was never reached counts from the first report about it.
		r.node.register(t, "c", "10.1.0.3")
		time.Sleep(2500 * time.Millisecond)
		setContacts(api.Contact{At: ago(1900)}, api.Contact{})
		c.converse(
			step{"SENTINEL SENTINELS m", "[" + sentinelEntry("b", "10.1.0.2", downFlags, "1900", "1900", "900") + " " +
				sentinelEntry("c", "10.1.0.3", downFlags, "2500", "2500", "2500") + "]"},
		)
		time.Sleep(2 * time.Second)
		setContacts(api.Contact{At: ago(3900)}, api.Contact{Reachable: true, At: ago(20)})
		c.converse(
			step{"SENTINEL SENTINELS m", "[" + sentinelEntry("b", "10.1.0.2", downFlags, "3900", "3900", "2900") + " " +
				sentinelEntry("c", "10.1.0.3", upFlags, "0", "20", "") + "]"},
		)
	})
}

// TestSentinelsOnAFollowerCachesTheLeadersReport checks that a follower queries the leader at most
// once a second for all clients, with a short timeout. The last report stays in use until there is
// a new one.
func TestSentinelsOnAFollowerCachesTheLeadersReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t, nil)
		r.node.register(t, "b", "10.1.0.2")
		r.node.register(t, "c", "10.1.0.3")
		c := r.client(t)
		c.do("SENTINEL", "MONITOR", "m", "10.0.0.1", "6379", "2")
		r.node.Set(func(b *fakenode.Behavior) {
			b.Status.Role, b.Status.RaftID, b.Status.Heard = "follower", "c-1", nil
		})
		var mu sync.Mutex
		asked, heard, fail, wait := 0, true, errors.New("no leader"), 50*time.Millisecond
		contact := new(int64)
		r.api.nodes = func(ctx context.Context) (*sentinelv1.ListNodesResponse, error) {
			mu.Lock()
			defer mu.Unlock()
			asked++
			select {
			case <-time.After(wait):
			case <-ctx.Done():
				return nil, ctx.Err()
			}
			return &sentinelv1.ListNodesResponse{Nodes: []*sentinelv1.Node{
				{RaftId: "a-1", Heard: new(true)},
				{RaftId: "b-1", Heard: &heard, LastContactMs: contact},
				{RaftId: "c-1", Heard: new(true)},
			}}, fail
		}
		entry := func(flags, ping, ok, down string) string {
			return "[" + sentinelEntry("b", "10.1.0.2", flags, ping, ok, down) + "]"
		}
		// Before the first report, no member is shown as down.
		c.converse(step{"SENTINEL SENTINELS m", entry(upFlags, "0", "0", "")})
		time.Sleep(time.Second)
		asked, fail, *contact = 0, nil, 30
		var wg sync.WaitGroup
		for range 20 {
			one := r.client(t)
			wg.Go(func() { one.converse(step{"SENTINEL SENTINELS m", entry(upFlags, "0", "30", "")}) })
		}
		wg.Wait()
		time.Sleep(900 * time.Millisecond)
		heard, *contact = false, 1500
		c.converse(step{"SENTINEL SENTINELS m", entry(upFlags, "0", "930", "")})
		if asked != 1 {
			t.Errorf("the leader was asked %d times, want once", asked)
		}
		time.Sleep(time.Second)
		c.converse(step{"SENTINEL SENTINELS m", entry(downFlags, "1500", "1500", "500")})
		// The new leader has had no contact with the member, so the previous report applies.
		time.Sleep(time.Second)
		contact = nil
		c.converse(step{"SENTINEL SENTINELS m", entry(downFlags, "2550", "2550", "1550")})
		time.Sleep(time.Second)
		fail, wait = errors.New("no leader"), time.Hour
		began := time.Now()
		c.converse(step{"SENTINEL SENTINELS m", entry(downFlags, "3750", "3750", "2750")})
		c.converse(step{"SENTINEL SENTINELS m", entry(downFlags, "3750", "3750", "2750")})
		if took := time.Since(began); took != contactQueryTimeout {
			t.Errorf("an unresponsive leader delayed the reply by %v, want %v", took, contactQueryTimeout)
		}
		// A distant leader delays no reply either, and its report serves the next caller.
		time.Sleep(time.Second)
		r.node.Set(func(b *fakenode.Behavior) { b.Status.Delays = timing.NewDelays(400*time.Millisecond, 0) })
		heard, contact, fail, wait = true, new(int64(0)), nil, 800*time.Millisecond
		c.converse(step{"SENTINEL SENTINELS m", entry(downFlags, "4950", "4950", "3950")})
		time.Sleep(700 * time.Millisecond)
		c.converse(step{"SENTINEL SENTINELS m", entry(upFlags, "0", "100", "")})
		// Without a leader, this node's own contacts count, and no node is asked.
		asked = 0
		r.node.SetContacts(map[string]api.Contact{
			"a-1": {}, "b-1": {Reachable: true, At: time.Now().Add(-40 * time.Millisecond)},
		})
		time.Sleep(time.Second)
		c.converse(step{"SENTINEL SENTINELS m", entry(upFlags, "0", "1040", "")})
		if asked != 0 {
			t.Errorf("a leader was asked %d times, want never", asked)
		}
	})
}

// TestMemberWithoutSentinelPortIsCountedButNotListed checks that a member without a Sentinel port
// is counted but not listed, because clients would connect to it.
func TestMemberWithoutSentinelPortIsCountedButNotListed(t *testing.T) {
	r := newHarness(t, nil)
	r.node.register(t, "b", "10.1.0.2")
	r.node.SetServers(raftfsm.Server{ID: "b-1", Voter: true}, raftfsm.Server{ID: "d-1"})
	c := r.client(t)
	c.do("SENTINEL", "MONITOR", "m", "10.0.0.1", "6379", "1")
	// This node is not a member itself, as if it were still joining.
	c.converse(step{"SENTINEL MASTER m", "[…num-other-sentinels 2 …]"}, step{"INFO sentinel", "…,sentinels=3\r\n"})
	if got := c.do("SENTINEL", "SENTINELS", "m"); strings.Count(got, "[name ") != 1 {
		t.Errorf("got %v; want one Sentinel", got)
	}
}
