package link

import (
	"bytes"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// tapConn records what goes over a connection, and may report another remote address.
type tapConn struct {
	net.Conn
	remote net.Addr
	mu     sync.Mutex
	wrote  bytes.Buffer
	read   bytes.Buffer
}

func (c *tapConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	c.wrote.Write(b)
	c.mu.Unlock()
	return c.Conn.Write(b)
}

func (c *tapConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.mu.Lock()
	c.read.Write(b[:n])
	c.mu.Unlock()
	return n, err
}

func (c *tapConn) RemoteAddr() net.Addr {
	if c.remote != nil {
		return c.remote
	}
	return c.Conn.RemoteAddr()
}

func admitAll(helloMsg) error { return nil }

// handshake connects two nodes in memory and returns the acceptor's connection and the error of
// either.
func handshake(
	t *testing.T,
	dialler, acceptor Auth,
	hello helloMsg,
	purpose string,
	remote net.Addr,
) (tap *tapConn, derr, aerr error) {
	t.Helper()
	near, far := net.Pipe()
	deadline := time.Now().Add(5 * time.Second)
	for _, c := range []net.Conn{near, far} {
		if err := c.SetDeadline(deadline); err != nil {
			t.Fatal(err)
		}
	}
	tap = &tapConn{Conn: far, remote: remote}
	done := make(chan error, 1)
	go func() {
		_, err := acceptor.accept(tap, purpose, admitAll)
		done <- errors.Join(err, far.Close())
	}()
	derr = dialler.dial(near, hello)
	aerr = <-done
	return tap, derr, aerr
}

func TestHandshakeChecksSecretClusterNameAndPurpose(t *testing.T) {
	far := &net.TCPAddr{IP: net.IPv4(10, 0, 0, 9), Port: 1}
	near := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}
	other := authOf("n1-a", "s3cret")
	other.ClusterName = "staging"
	rotating := authOf("n2-b", "s3cret")
	rotating.SecondarySecret = raftfsm.NewSecret("hunter2")
	for _, tc := range []struct {
		name              string
		dialler, acceptor Auth
		purpose           string
		remote            net.Addr
		want              string // in the error of both sides; "" for admitted
	}{
		{"same secret", authOf("n1-a", "s3cret"), authOf("n2-b", "s3cret"), purposeRaft, far, ""},
		{
			"other secret", authOf("n1-a", "s3cret"), authOf("n2-b", "hunter2"), purposeRaft, far,
			"cluster secrets differ",
		},
		{"dialler's file has a mark", authOf("n1-a", "\ufeffs3cret"), authOf("n2-b", "s3cret"), purposeRaft, far, ""},
		{"acceptor's file has a mark", authOf("n1-a", "s3cret"), authOf("n2-b", "\ufeffs3cret"), purposeRaft, far, ""},
		{"primary secret", authOf("n1-a", "s3cret"), rotating, purposeRaft, far, ""},
		{"secondary secret", authOf("n1-a", "hunter2"), rotating, purposeRaft, far, ""},
		{"neither secret", authOf("n1-a", "third"), rotating, purposeRaft, far, "cluster secrets differ"},
		{
			"dialler without a secret", authOf("n1-a", ""), authOf("n2-b", "s3cret"), purposeRaft, near,
			"no cluster-secret-file",
		},
		{
			"acceptor without a secret", authOf("n1-a", "s3cret"), authOf("n2-b", ""), purposeRaft, near,
			"no cluster-secret-file",
		},
		{"no secret, same machine", authOf("n1-a", ""), authOf("n2-b", ""), purposeRaft, near, ""},
		{
			"no secret, remote host", authOf("n1-a", ""), authOf("n2-b", ""), purposeRaft, far,
			"only nodes on the same machine",
		},
		{
			"other cluster name", other, authOf("n2-b", "s3cret"), purposeRaft, far,
			`cluster-name is prod on n2-b and staging on n1-a`,
		},
		{"other purpose", authOf("n1-a", "s3cret"), authOf("n2-b", "s3cret"), purposeGRPC, far, "grpc port"},
		{
			"the node itself", authOf("n2-b", "s3cret"), authOf("n2-b", "s3cret"), purposeRaft, far,
			"this node connected to itself",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			tap, derr, aerr := handshake(t, tc.dialler, tc.acceptor, helloMsg{Purpose: purposeRaft},
				tc.purpose, tc.remote)
			for side, err := range map[string]error{"dialler": derr, "acceptor": aerr} {
				switch {
				case tc.want == "" && err != nil:
					t.Errorf("%s: got %v; want no error", side, err)
				case tc.want != "" && (err == nil ||
					!strings.Contains(strings.ReplaceAll(err.Error(), `\"`, `"`), tc.want)):
					t.Errorf("%s: %v, want %q", side, err, tc.want)
				}
			}
			for _, secret := range []string{"s3cret", "hunter2"} {
				if bytes.Contains(tap.read.Bytes(), []byte(secret)) ||
					bytes.Contains(tap.wrote.Bytes(), []byte(secret)) {
					t.Errorf("the secret %q went over the wire", secret)
				}
			}
		})
	}
}

func TestHandshakeCannotBeReplayed(t *testing.T) {
	a, b := authOf("n1-a", "s3cret"), authOf("n2-b", "s3cret")
	tap, derr, aerr := handshake(t, a, b, helloMsg{Purpose: purposeRaft}, purposeRaft, nil)
	if derr != nil || aerr != nil {
		t.Fatalf("got %v, %v; want no error on either side", derr, aerr)
	}
	near, far := net.Pipe()
	defer near.Close()
	go func() { _, _ = io.Copy(io.Discard, near) }()
	go func() { _, _ = near.Write(tap.read.Bytes()) }()
	if _, err := b.accept(far, purposeRaft, admitAll); !errors.Is(err, errSecretsDiffer) {
		t.Errorf("a replayed handshake: got %v, want %v", err, errSecretsDiffer)
	}
}

func TestHandshakeRejectsAReflectedProof(t *testing.T) {
	// The acceptor has no secret and sends the dialler's own proof back.
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		magic := make([]byte, len(preamble))
		_, _ = io.ReadFull(far, magic)
		var h helloMsg
		_, _ = readFrame(far, &h)
		_, _ = writeFrame(far, challengeMsg{Nonce: h.Nonce})
		var p proofMsg
		_, _ = readFrame(far, &p)
		_, _ = writeFrame(far, resultMsg{MAC: p.MAC})
	}()
	if err := authOf("n1-a", "s3cret").dial(near, helloMsg{Purpose: purposeRaft}); !errors.Is(err, errSecretsDiffer) {
		t.Errorf("got %v, want %v", err, errSecretsDiffer)
	}
}

func TestHandshakeRejectsMalformedInput(t *testing.T) {
	for name, text := range map[string]string{
		"HTTP":       "GET / HTTP/1.1\r\nHost: x\r\n\r\n",
		"truncated":  preamble + "\x00\x10{",
		"too long":   preamble + "\xff\xff" + strings.Repeat("x", 5000),
		"not JSON":   preamble + "\x00\x03abc",
		"wrong type": preamble + "\x00\x0f{\"nonce\":[1,2]}",
		"nothing":    "",
	} {
		t.Run(name, func(t *testing.T) {
			near, far := net.Pipe()
			go func() { _, _ = io.Copy(io.Discard, near) }()
			go func() {
				_, _ = near.Write([]byte(text))
				_ = near.Close()
			}()
			if _, err := authOf("n2-b", "s3cret").accept(far, purposeRaft, admitAll); err == nil {
				t.Error("admitted, want an error")
			}
			_ = far.Close()
		})
	}
}
