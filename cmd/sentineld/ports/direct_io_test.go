package ports

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"
)

// moreThanSocketBuffers is a size that cannot be written unless the peer reads.
const moreThanSocketBuffers = 32 << 20

// connectDirect returns both ends of a connection that a directListener has accepted.
func connectDirect(t *testing.T) (server, client net.Conn) {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if client, err = new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	if server, err = (directListener{l}).Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Close() })
	return server, client
}

func TestDirectConnCarriesLargeWrites(t *testing.T) {
	server, client := connectDirect(t)
	sent := make([]byte, moreThanSocketBuffers)
	_, _ = rand.Read(sent)
	go func() {
		defer client.Close()
		_, _ = io.CopyN(client, client, moreThanSocketBuffers)
	}()
	written := make(chan error, 1)
	go func() {
		_, err := server.Write(sent)
		written <- err
	}()
	echoed, err := io.ReadAll(server)
	if err := errors.Join(err, <-written); err != nil || !bytes.Equal(echoed, sent) {
		t.Errorf("got %d bytes back, %v; want the %d bytes that were sent", len(echoed), err, len(sent))
	}
}

// The server relies on deadlines to disconnect a client that neither sends nor reads.
func TestDirectConnStopsWaitingAtTheDeadline(t *testing.T) {
	server, _ := connectDirect(t)
	if err := server.SetDeadline(time.Now().Add(10 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	_, readErr := server.Read(make([]byte, 1))
	_, writeErr := server.Write(make([]byte, moreThanSocketBuffers))
	if !errors.Is(readErr, os.ErrDeadlineExceeded) || !errors.Is(writeErr, os.ErrDeadlineExceeded) {
		t.Errorf("read: %v, write: %v; want both to time out", readErr, writeErr)
	}
}
