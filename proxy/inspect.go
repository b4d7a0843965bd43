package proxy

import (
	"context"
	"sync"
	"time"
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
	// Unblock ends the blocking commands of clients as if their timeouts had expired.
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
// is closed if the master cannot be inspected.
func (d *drain) startInspector(ctx context.Context) (inspections <-chan *inspection, stop func()) {
	own := map[string]bool{}
	for _, l := range d.links {
		own[l.server.LocalAddr().String()] = true
	}
	ctx, cancel := context.WithCancel(ctx)
	reports := make(chan *inspection)
	var running sync.WaitGroup
	running.Go(func() {
		defer close(reports)
		if err := d.runInspector(ctx, own, reports); ctx.Err() == nil {
			d.log.Info("proxy cannot list its connections on the master, so it cannot unblock clients before it "+
				"closes them", "error", err)
		}
	})
	return reports, func() {
		cancel()
		running.Wait()
	}
}

// runInspector reports the state of the connections from the addresses in own, and unblocks them. It
// always returns an error. Each step gets a third of the drain's limit, so that the drain can still
// finish without the master's help.
func (d *drain) runInspector(ctx context.Context, own map[string]bool, reports chan<- *inspection) error {
	dialCtx, cancel := context.WithTimeout(ctx, d.limit/3)
	conn, err := d.proxy.options.DialInspector(dialCtx, d.name, d.target.Backend)
	cancel()
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	unblocks := true
	for delay := firstInspectionDelay; ; delay = min(2*delay, maxInspectionDelay) {
		clients, err := d.listClients(ctx, conn, own)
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
		wait(ctx, delay, nil)
	}
}

// listClients returns the master's clients whose addresses are in own, by address.
func (d *drain) listClients(ctx context.Context, conn Inspector, own map[string]bool) (map[string]ClientState, error) {
	ctx, cancel := context.WithTimeout(ctx, d.limit/3)
	defer cancel()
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
	within, cancel := context.WithTimeout(ctx, d.limit/3)
	defer cancel()
	err := conn.Unblock(within, blocked)
	if err != nil && ctx.Err() == nil {
		d.log.Warn("proxy cannot unblock clients before it closes them, so a pop that is served at that moment "+
			"loses its reply; grant +client|unblock to the proxy's Redis user", "clients", len(blocked), "error", err)
	}
	return err == nil
}
