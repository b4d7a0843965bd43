package proxy

import (
	"context"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/backoff"
)

// A drain inspects the master again after a delay that doubles between these values, because
// listing many clients keeps a master busy.
const (
	firstInspectionDelay = 250 * time.Microsecond
	maxInspectionDelay   = 100 * time.Millisecond
)

// ClientState is a client connection as the master sees it.
type ClientState = struct {
	ID int64
	// Addr is the connection's source address, as HOST:PORT.
	Addr string
	// Blocked is set if the client waits in a command such as BRPOP.
	Blocked bool
	// HasOutput is set if the master has more replies than it can write to the socket at once.
	HasOutput bool
}

// Inspector is a connection to a master, on which a drain finds and unblocks its own links.
type Inspector interface {
	ClientStates(ctx context.Context) ([]ClientState, error)
	// Unblock ends the blocking commands of clients as if their timeouts had expired. It waits while
	// writes are paused.
	Unblock(ctx context.Context, ids []int64) error
	Close() error
}

// inspection is one report of the master on the links of a drain. It is immutable.
type inspection struct {
	// clients holds the links by their local address. A link is missing if NAT has changed that address.
	clients map[string]ClientState
	// unblocks is set unless the master has refused to unblock clients.
	unblocks bool
}

// find returns the state of a link. in may be nil.
func (in *inspection) find(l *link) (client ClientState, listed bool) {
	if in != nil {
		client, listed = in.clients[l.server.LocalAddr().String()]
	}
	return client, listed
}

// startInspector inspects the master repeatedly in the background, until stop is called. The channel
// is closed if the master cannot be inspected. A slow master is waited for, because a FIN and a push
// are then most likely to be processed together.
func (d *drain) startInspector(ctx context.Context) (inspections <-chan *inspection, stop func()) {
	own := map[string]bool{}
	for _, l := range d.links {
		own[l.server.LocalAddr().String()] = true
	}
	ctx, cancel := context.WithCancel(ctx)
	reports := make(chan *inspection)
	var running sync.WaitGroup
	running.Go(func() {
		conn, err := d.proxy.options.DialInspector(ctx, d.name, d.target.Backend)
		if err == nil {
			defer func() { _ = conn.Close() }()
			err = d.runInspector(ctx, conn, own, reports)
		}
		if !d.isOver(ctx) {
			d.log.Info("proxy cannot list its connections on the master, so it cannot unblock clients before it "+
				"closes them", "error", err)
		}
		close(reports)
		<-ctx.Done() // Even a useless connection shows the leader that the drain is still running.
	})
	return reports, func() {
		cancel()
		running.Wait()
	}
}

// isOver reports whether the drain has ended, which explains any error of the inspector. A socket's
// deadline can expire just before ctx does.
func (d *drain) isOver(ctx context.Context) bool {
	return ctx.Err() != nil || time.Since(d.began) >= d.limit
}

// runInspector reports the state of the connections from the addresses in own, and unblocks them. It
// always returns an error.
func (d *drain) runInspector(
	ctx context.Context,
	conn Inspector,
	own map[string]bool,
	reports chan<- *inspection,
) error {
	unblocks := true
	delays := backoff.Policy{First: firstInspectionDelay, Max: maxInspectionDelay}.Start()
	for {
		clients, err := listClients(ctx, conn, own)
		if err != nil {
			return err
		}
		// Report first. An unblocked client seems idle, but the next command of its pipeline may block.
		select {
		case <-ctx.Done():
			return ctx.Err()
		case reports <- &inspection{clients: clients, unblocks: unblocks}:
		}
		unblocks = unblocks && d.unblock(ctx, conn, clients)
		wait(ctx, delays.Next(), nil)
	}
}

// listClients returns the master's clients whose addresses are in own, by address.
func listClients(ctx context.Context, conn Inspector, own map[string]bool) (map[string]ClientState, error) {
	all, err := conn.ClientStates(ctx)
	clients := make(map[string]ClientState, len(own))
	for _, client := range all {
		if own[client.Addr] {
			clients[client.Addr] = client
		}
	}
	return clients, err
}

// unblock unblocks those of the clients that are blocked. It returns false if that fails.
func (d *drain) unblock(ctx context.Context, conn Inspector, clients map[string]ClientState) bool {
	var blocked []int64
	for _, client := range clients {
		if client.Blocked {
			blocked = append(blocked, client.ID)
		}
	}
	err := conn.Unblock(ctx, blocked)
	if err != nil && !d.isOver(ctx) {
		d.log.Warn("proxy cannot unblock clients before it closes them, so a pop that is served at that moment "+
			"loses its reply", "clients", len(blocked), "error", err,
			"required_permissions", "+multi +exec +client|unblock +publish &__sentineld__:drain")
	}
	return err == nil
}
