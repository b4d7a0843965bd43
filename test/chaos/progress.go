package main

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

// serverTimeout limits a request to a server. It is longer than the stall of a slow replica.
const serverTimeout = 3 * time.Second

// brokenLinks is the set of links that a lasting fault has broken.
type brokenLinks map[[2]*member]bool

func (b brokenLinks) add(x, y *member) { b[[2]*member{x, y}], b[[2]*member{y, x}] = true, true }

func (b brokenLinks) connected(x, y *member) bool { return !b[[2]*member{x, y}] }

// serverState is what a running server reports about itself.
type serverState struct {
	*server
	acceptsWrites bool
	// masterAddr is the address that a replica is configured with, and is empty for a master.
	masterAddr string
	linkUp     bool
}

// groupState is the state of a group as the harness knows it, from the servers and from its own faults.
// The nodes contribute only which of them is the leader.
type groupState struct {
	*group
	leader  *node
	links   brokenLinks
	running []serverState
}

func readGroupState(ctx context.Context, g *group, leader *node, links brokenLinks) (groupState, error) {
	state := groupState{group: g, leader: leader, links: links}
	for _, s := range g.servers {
		if !s.Running() {
			continue
		}
		one, err := readServerState(ctx, s)
		if err != nil {
			return state, fmt.Errorf("%s: %w", s.addr, err)
		}
		state.running = append(state.running, one)
	}
	return state, nil
}

func readServerState(ctx context.Context, s *server) (serverState, error) {
	// Deleting a missing key is subject to the same checks as any write, but changes no data.
	p := s.client.WithTimeout(serverTimeout).Pipeline()
	write, info := p.Del(ctx, "missing"), redis.NewInfoCmd(ctx, "INFO", "replication")
	_ = p.Process(ctx, info)
	_, _ = p.Exec(ctx) // Each command has its own error.
	state := serverState{server: s, acceptsWrites: write.Err() == nil}
	if r := info.Val()["Replication"]; r["role"] == "slave" {
		state.masterAddr = net.JoinHostPort(r["master_host"], r["master_port"])
		state.linkUp = r["master_link_status"] == "up"
	}
	return state, info.Err()
}

func (s groupState) leaderReaches(v *server) bool {
	return s.links.connected(&s.leader.member, &v.member)
}

// serversWith returns the running servers that satisfy a condition.
func (s groupState) serversWith(condition func(serverState) bool) []*server {
	var out []*server
	for _, v := range s.running {
		if condition(v) {
			out = append(out, v.server)
		}
	}
	return out
}

// writable returns the servers that accept writes. A majority of the nodes reaches each of them,
// whichever link is broken.
func (s groupState) writable() []*server {
	return s.serversWith(func(v serverState) bool { return v.acceptsWrites })
}

// master returns the only writable server, or nil.
func (s groupState) master() *server {
	if writable := s.writable(); len(writable) == 1 {
		return writable[0]
	}
	return nil
}

// checkRoles returns an error unless exactly one server is writable, and all required replicas are
// connected to it. The remaining methods of groupState need a state that passes this check.
func (s groupState) checkRoles() error {
	if s.master() == nil {
		return fmt.Errorf("%d servers accept writes", len(s.writable()))
	}
	for _, r := range s.requiredReplicas() {
		if !slices.Contains(s.connectedReplicas(), r) {
			return fmt.Errorf("%s does not replicate from the master", r.addr)
		}
	}
	return nil
}

// requiredReplicas returns the servers that the leader reaches and that reach the master.
func (s groupState) requiredReplicas() []*server {
	master := s.master()
	return s.serversWith(func(v serverState) bool {
		return v.server != master && s.leaderReaches(v.server) && s.links.connected(&v.member, &master.member)
	})
}

// connectedReplicas returns the servers that replicate from the master. Redis reports a broken link as up
// until repl-timeout, so the report alone is not enough.
func (s groupState) connectedReplicas() []*server {
	master := s.master()
	return s.serversWith(func(v serverState) bool {
		return v.masterAddr == master.addr && v.linkUp && s.links.connected(&v.member, &master.member)
	})
}

// successors returns the replicas that the group's options allow to replace the master automatically.
func (s groupState) successors() []*server {
	master := s.master()
	if s.guards.has(fence) && !s.leaderReaches(master) {
		return nil // The leader cannot have added a replica to the fence.
	}
	return slices.DeleteFunc(s.connectedReplicas(), func(r *server) bool { return s.manual && r.site != master.site })
}

// waitsForSecondCopy reports whether the group is strict, and has no replica that must become a member.
func (s groupState) waitsForSecondCopy() bool {
	return s.guards == syncStrict && len(s.requiredReplicas()) == 0
}

// writersToServe returns the writers that must get replies. They use the proxy of a node that reaches
// the master, and that learns of changes because it reaches the leader.
func (s groupState) writersToServe() []*application {
	if s.waitsForSecondCopy() {
		return nil
	}
	master := s.master()
	return slices.DeleteFunc(slices.Clone(s.writers), func(w *application) bool {
		return w.route != byProxy || !s.links.connected(&w.node.member, &master.member) ||
			!s.links.connected(&w.node.member, &s.leader.member)
	})
}

func (s groupState) String() string {
	parts := []string{"the leader is " + s.leader.host}
	for _, v := range s.running {
		switch {
		case v.acceptsWrites:
			parts = append(parts, v.addr+" accepts writes")
		case v.masterAddr == "":
			parts = append(parts, v.addr+" is a master that rejects writes")
		case v.linkUp:
			parts = append(parts, v.addr+" replicates from "+v.masterAddr)
		default:
			parts = append(parts, v.addr+" is disconnected from "+v.masterAddr)
		}
	}
	return strings.Join(parts, ", ")
}
