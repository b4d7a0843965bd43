package data

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// listener implements [Listener] on a socket.
type listener struct {
	net.Listener
	console *console.Console
	file    *verifiedFile
	replID  string
	// tlsConfig is nil if the instance replicates without TLS.
	tlsConfig *tls.Config
	// announce is the address at which the instance reaches the socket, or nil for the socket's own address.
	announce *sentinelv1.Address
	// allowedIPs are the addresses from which the instance may connect. Serve adds those of its host.
	allowedIPs []netip.Addr

	mu       sync.Mutex
	transfer Transfer
}

func newReplID() string {
	id := make([]byte, 20)
	_, _ = rand.Read(id) // It never fails.
	return hex.EncodeToString(id)
}

func (l *listener) ReplID() string { return l.replID }

func (l *listener) Transfer() Transfer {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.transfer
}

// record updates the progress of the transfer, and returns its previous value.
func (l *listener) record(update func(*Transfer)) Transfer {
	l.mu.Lock()
	defer l.mu.Unlock()
	previous := l.transfer
	update(&l.transfer)
	return previous
}

func (l *listener) Serve(ctx context.Context, allowed Identity) (at *sentinelv1.Address, stop func(), err error) {
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", allowed.Host)
	if err != nil {
		return nil, nil, exit.Failedf("%w", err)
	}
	for _, ip := range ips {
		l.allowedIPs = append(l.allowedIPs, ip.Unmap())
	}
	if at = l.announce; at == nil {
		if at, err = session.ParseAddress(l.Addr().String()); err != nil {
			return nil, nil, err
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	var serving sync.WaitGroup
	serving.Go(func() { l.acceptAll(ctx, allowed) })
	return at, func() {
		cancel()
		serving.Wait()
	}, nil
}

// acceptAll accepts connections until ctx is done, and then closes all of them.
func (l *listener) acceptAll(ctx context.Context, allowed Identity) {
	defer context.AfterFunc(ctx, func() { _ = l.Close() })()
	var handlers sync.WaitGroup
	defer handlers.Wait()
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		handlers.Go(func() {
			defer func() { _ = conn.Close() }()
			defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
			if err := l.handle(conn, allowed); err != nil {
				failure := fmt.Errorf("the connection from %s failed: %w", conn.RemoteAddr(), err)
				l.record(func(t *Transfer) { t.LastFailure = failure })
			}
		})
	}
}

var (
	errOtherAddress  = errors.New("that is not the instance's IP address; if NAT changes it, use --allow-from IP")
	errOtherInstance = errors.New("its port or its replication ID is not that of the chosen instance")
	errAlreadyServed = errors.New("the file has already been served")
)

// handle performs the handshake with one peer, and sends it the file if it is the allowed instance.
func (l *listener) handle(conn net.Conn, allowed Identity) error {
	if !slices.Contains(l.allowedIPs, ipOf(conn.RemoteAddr())) {
		return errOtherAddress
	}
	if l.tlsConfig != nil {
		conn = tls.Server(conn, l.tlsConfig)
	}
	w := newWire(conn)
	port, replID, err := acceptHandshake(w)
	switch {
	case err != nil:
		return err
	case replID != allowed.ReplID || !slices.Contains(allowed.Ports, port):
		return errOtherInstance
	}
	if previous := l.record(func(t *Transfer) { t.Begun = true }); previous.Begun {
		return errAlreadyServed
	}
	err = l.sendFile(w)
	l.record(func(t *Transfer) { t.Finished, t.Err = true, err })
	keepLinkUp(conn)
	l.record(func(t *Transfer) { t.Disconnected = true })
	return nil
}

// keepLinkUp sends a PING every second, as a master does, until the connection is closed. Otherwise the
// replica would drop the link after repl-timeout, which an AOF rewrite can exceed.
func keepLinkUp(conn net.Conn) {
	for {
		if _, err := io.WriteString(timedConn{conn}, "*1\r\n$4\r\nPING\r\n"); err != nil {
			return
		}
		_ = conn.SetReadDeadline(time.Now().Add(time.Second)) // If this fails, so does the read.
		// The replica sends only acknowledgements.
		if _, err := io.Copy(io.Discard, conn); !isTimeout(err) {
			return
		}
	}
}

// acceptHandshake responds to a replica's commands until PSYNC, and returns the port that the replica
// announced and the replication ID that it asked for. The password in AUTH is discarded.
func acceptHandshake(w wire) (port, replID string, err error) {
	for {
		command, err := w.readCommand()
		if err != nil {
			return "", "", err
		}
		reply := "+OK\r\n"
		switch name := strings.ToUpper(command[0]); {
		case name == "PSYNC" && len(command) > 1:
			return port, command[1], nil
		case name == "REPLCONF" && len(command) > 2 && command[1] == "listening-port":
			port = command[2]
		case name == "PING":
			reply = "+PONG\r\n"
		}
		if _, err := io.WriteString(w, reply); err != nil {
			return "", "", err
		}
	}
}

func (l *listener) sendFile(w wire) error {
	if _, err := fmt.Fprintf(w, "+FULLRESYNC %s 0\r\n$%d\r\n", l.replID, l.file.Size); err != nil {
		return err
	}
	sent := &progress{console: l.console, verb: "sent", total: l.file.Size}
	_, err := io.CopyBuffer(io.MultiWriter(w, sent), io.NewSectionReader(l.file, 0, l.file.Size),
		make([]byte, bufferSize))
	return err
}

// ipOf returns the IP address of a TCP endpoint.
func ipOf(endpoint net.Addr) netip.Addr {
	parsed, _ := netip.ParseAddrPort(endpoint.String())
	return parsed.Addr().Unmap().WithZone("")
}
