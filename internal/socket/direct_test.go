package socket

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

// directPair returns the two ends of a TCP connection.
func directPair(t *testing.T) (client, server net.Conn) {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	if client, err = new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	if server, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Close() })
	return Direct(client), Direct(server)
}

// A leader may send a command on a borrowed probe connection, but not after the command's deadline.
func TestDirectConnectionSendsNothingAfterItsDeadline(t *testing.T) {
	client, server := directPair(t)
	if err := client.SetDeadline(time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}
	if n, err := client.Write([]byte("PING\r\n")); n != 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("wrote %d bytes with error %v; want none and a timeout", n, err)
	}
	_ = client.Close()
	if got, err := io.ReadAll(server); len(got) > 0 || err != nil {
		t.Errorf("the server received %q with error %v; want nothing", got, err)
	}
}

func TestDirectConnectionSendsMoreThanTheSocketBuffersHold(t *testing.T) {
	client, server := directPair(t)
	want := make([]byte, 16<<20)
	_, _ = rand.Read(want)
	sent := make(chan error)
	go func() {
		_, err := client.Write(want)
		sent <- errors.Join(err, client.Close())
	}()
	got, err := io.ReadAll(server)
	if err := errors.Join(err, <-sent); err != nil || !bytes.Equal(got, want) {
		t.Errorf("received %d bytes with error %v; want the %d bytes that were sent", len(got), err, len(want))
	}
}
