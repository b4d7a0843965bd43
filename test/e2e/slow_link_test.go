package e2e

import (
	"net"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// newSlowLink returns the address of a TCP proxy that adds the given round trip to the target.
func newSlowLink(t *testing.T, target string, roundTrip time.Duration) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			defer client.Close()
			server, err := net.Dial("tcp", target)
			if err != nil {
				continue
			}
			running.Go(func() { copyDelayed(server, client, roundTrip/2) })
			running.Go(func() { copyDelayed(client, server, roundTrip/2) })
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		running.Wait()
	})
	return listener.Addr().String()
}

// copyDelayed forwards data after a delay until the source fails, and then closes the destination.
func copyDelayed(to, from net.Conn, delay time.Duration) {
	type packet struct {
		due  time.Time
		data []byte
	}
	inFlight := make(chan packet, 4096)
	go func() {
		defer close(inFlight)
		for {
			buf := make([]byte, 4096)
			n, err := from.Read(buf)
			if err != nil {
				return
			}
			inFlight <- packet{time.Now().Add(delay), buf[:n]}
		}
	}()
	for p := range inFlight {
		<-time.After(time.Until(p.due))
		_, _ = to.Write(p.data) // the opposite direction notices a broken connection
	}
	_ = to.Close()
}

// TestSwitchoverOverSlowLink switches away from a server that is 300 ms from the nodes, the clients
// and its replica, and then back to it. No acknowledged write may be lost.
func TestSwitchoverOverSlowLink(t *testing.T) {
	tier.LongOnly(t)
	const roundTrip = 300 * time.Millisecond
	l := newLab(t)
	s := l.newGroup("distant", groupOptions{replicas: 1, downAfter: 3 * time.Second, proxied: func(addr string) string {
		return newSlowLink(t, addr, roundTrip)
	}})
	plan := l.ctl(l.Nodes[0], 0, "switchover", s.Name, "--dry-run")
	match := regexp.MustCompile(`writes would pause for about (\d+) ms`).FindStringSubmatch(plan)
	if match == nil {
		t.Fatalf("the dry run printed %q; want the expected pause", plan)
	}
	if pause, _ := strconv.ParseInt(match[1], 10, 64); pause < 4*roundTrip.Milliseconds() {
		t.Errorf("the dry run expects a pause of %d ms; want at least four round trips", pause)
	}
	t.Log(plan)
	w := s.newWatchingApp()
	for _, to := range []*server{s.Servers[1], s.Servers[0]} {
		t.Log(l.ctl(l.Nodes[0], 0, "switchover", s.Name, "--to", to.At, "--verbose"))
		w.waitProgress()
		s.waitSettled(to)
		w.checkNoLoss(to)
	}
}
