package inspect

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/api/diagnosis"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// listClients records blocked clients, clients that write to a replica, and connections per host in
// c.out. It runs CLIENT LIST only if a finding may have to name clients. Redis serves no other
// command while it builds the list, so an instance with many clients is listed only if its clients
// are already affected.
func (c *checkUp) listClients(ctx context.Context, conn *redisconn.Conn) {
	out, symptoms := &c.out, c.visit.Observation.Symptoms
	master, few := out.Role == raftfsm.RoleMaster, out.Clients.Connected <= maxListedClients
	var (
		paused = master && (out.Clients.Paused ||
			out.Clients.Waiting() > 0 && (few || symptoms.Of(detector.ClientsWaiting).Confirmed()))
		written = !master && few &&
			(out.Settings["replica-read-only"] == "no" || symptoms.Of(detector.ReadOnly).Confirmed())
		crowded = symptoms.Of(detector.RejectedConnections).Confirmed()
	)
	if !paused && !written && !crowded {
		return
	}
	list, err := conn.Clients(ctx, func(o redisconn.Client) bool { return !o.Replicates })
	if _, denied := errors.AsType[redisconn.ReplyError](err); denied && paused && !out.Paused() &&
		symptoms.Of(detector.ClientsWaiting).Open() {
		c.detectWritePause(ctx, conn)
	}
	if crowded {
		out.ClientHosts = connectionsByHost(list)
	}
	for _, client := range list {
		out.Drill = out.Drill || client.Name == doctor.DrillClientName
		call := doctor.Call{Command: strings.ToUpper(client.Command), Client: clientLabel(client)}
		switch {
		case !mayWrite(client):
		case paused && client.Blocked:
			call.Took = client.Idle
			out.Blocked = append(out.Blocked, call)
		case written:
			out.Writers = append(out.Writers, call)
		}
	}
}

// pauseTestTimeout is how long a PUBLISH must block, in addition to the round trip, to show that writes are paused.
const pauseTestTimeout = 500 * time.Millisecond

// detectWritePause detects a write pause without CLIENT LIST, by sending a PUBLISH. A pause also
// blocks that command, which changes no data and which the ACL user of a Redis Sentinel may run. If
// PUBLISH blocks, it is recorded in c.out.Blocked and the connection becomes unusable.
func (c *checkUp) detectWritePause(ctx context.Context, conn *redisconn.Conn) {
	test, cancel := context.WithTimeout(ctx, pauseTestTimeout+c.visit.Observation.Allowance())
	defer cancel()
	if _, err := conn.Do(test, "PUBLISH", helloChannel, "sentineld"); errors.Is(err, os.ErrDeadlineExceeded) &&
		ctx.Err() == nil {
		c.out.Blocked = []doctor.Call{{Command: "PUBLISH", Client: "sentineld's own test"}}
	}
}

// isAtMaxClients reports whether a check failed with err because the instance has no free
// connection slot. With TLS, Redis closes the connection without an error reply, so the probe's
// last observation decides.
func (c *checkUp) isAtMaxClients(err error) bool {
	o := c.visit.Observation
	if redisconn.AtMaxClients(err) {
		return true
	}
	if redisconn.CauseOf(err) != raftfsm.CauseReset || !o.Connected || o.Down || o.Info == nil {
		return false
	}
	clients := o.Info.Clients
	return o.Symptoms.Of(detector.RejectedConnections).Open() ||
		clients.Max > 0 && clients.Connected+int64(len(o.Info.Replicas)) >= clients.Max
}

// maxClientsOverProbe limits the clients that are listed over a probe's connection, so that the
// reply stays far below that connection's size and time limits.
const maxClientsOverProbe = 20_000

// collectAtMaxClients records that an instance is at maxclients. If the check may borrow the
// probe's connection, it also counts the connections of each client host.
func (c *checkUp) collectAtMaxClients(ctx context.Context) {
	c.out.AtMaxClients = true
	if info := c.visit.Observation.Info; info != nil {
		c.out.Clients = info.Clients
	}
	if c.visit.Borrow == nil || c.visit.Scope != diagnosis.Everything || c.out.Clients.Connected > maxClientsOverProbe {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, detector.InspectionTimeout)
	defer cancel()
	conn, giveBack, err := c.visit.Borrow(ctx, c.out.Addr)
	if err != nil {
		return
	}
	defer giveBack()
	conn.CacheRefusals(c.visit.Refused)
	defer conn.CacheRefusals(nil)
	// If the exchange were cancelled, the probe would lose its connection and could not get
	// another.
	ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), detector.InspectionTimeout)
	defer cancel()
	list, _ := conn.Clients(ctx, func(o redisconn.Client) bool { return !o.Replicates })
	c.out.ClientHosts = connectionsByHost(list)
}

// connectionsByHost counts the connections of each application host, and returns the largest counts
// first. A host's clients are named only if they all use the same name.
func connectionsByHost(list []redisconn.Client) []doctor.ClientHost {
	byHost := map[string]doctor.ClientHost{}
	for _, client := range list {
		if isMonitoringClient(client) {
			continue
		}
		h, known := byHost[client.Host]
		if !known {
			h.Client = clientLabel(client)
		} else if h.Client != clientLabel(client) {
			h.Client = client.Host
		}
		h.Connections++
		byHost[client.Host] = h
	}
	return slices.SortedFunc(maps.Values(byHost), func(a, b doctor.ClientHost) int {
		return cmp.Or(cmp.Compare(b.Connections, a.Connections), cmp.Compare(a.Client, b.Client))
	})
}

// clientLabel identifies a client by its host and, if it has one, its name.
func clientLabel(c redisconn.Client) string {
	return strings.TrimSpace(c.Host + " " + text.Shorten(c.Name, text.MaxName))
}

// isMonitoringClient reports whether a connection belongs to sentineld, sentinelctl or Redis
// Sentinel.
func isMonitoringClient(c redisconn.Client) bool { return strings.HasPrefix(c.Name, "sentinel") }

// mayWrite reports whether a client is an application whose last command was a write, a transaction
// or a script. None of these commands blocks unless writes are paused.
func mayWrite(c redisconn.Client) bool {
	return !c.Replicates && !isMonitoringClient(c) &&
		(redisconn.IsWrite(c.Command) || slices.Contains([]string{"exec", "eval", "evalsha", "fcall"}, c.Command))
}
