package link

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/internal/frozen"
	"github.com/raftsentinel/raftsentinel/internal/userfile"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

const (
	// preamble starts every connection between nodes. Neither HTTP/2 nor TLS starts with a zero
	// byte.
	preamble = "\x00snode1\n"
	// maxFrameSize limits the size in bytes of a handshake message, and thereby how much an
	// unauthenticated peer can make this node read.
	maxFrameSize = 4096
	// handshakeTimeout is how long a connection may take to authenticate.
	handshakeTimeout = 3 * time.Second
)

// The purposes of a connection. A proof for one purpose is not valid for the other.
const (
	purposeRaft = "raft"
	purposeGRPC = "grpc"
)

// Auth holds the values with which a node authenticates itself and verifies other nodes.
type Auth struct {
	ClusterName string
	Secret      raftfsm.Secret
	// SecondarySecret, if set, is also accepted from other nodes. This node never dials with it.
	SecondarySecret raftfsm.Secret
	RaftID          raft.ServerID
	// CheckUser, if set, takes the place of a missing Secret. It returns an error unless a trusted user
	// owns the other end of a connection.
	CheckUser func(net.Conn) error
}

// RefuseUser returns the error of [Auth.CheckUser] for a node that runs as an untrusted user.
func RefuseUser(own, other int) error {
	return refusal{fmt.Sprintf("the nodes run as different users (%d and %d): run them as one user, "+
		"or give every node the same cluster-secret-file", own, other)}
}

// checkUser calls CheckUser if there is no secret. Both sides need it, because any local user can
// also listen on the port of a stopped node.
func (a Auth) checkUser(conn net.Conn) error {
	if !a.Secret.IsZero() || a.CheckUser == nil {
		return nil
	}
	return a.CheckUser(conn)
}

// currentAuth holds the Auth for new handshakes. Open connections are not authenticated again.
type currentAuth struct{ atomic.Pointer[Auth] }

// rekey sets the secrets for new handshakes, and reports whether either has changed.
func (a *currentAuth) rekey(secret, secondary raftfsm.Secret) (changed bool) {
	next := *a.Load()
	changed = next.Secret != secret || next.SecondarySecret != secondary
	next.Secret, next.SecondarySecret = secret, secondary
	a.Store(&next)
	return changed
}

// A handshake consists of four messages: the dialer's hello, the acceptor's challenge, the dialer's
// proof, and the acceptor's result. Each is a frame with a two-byte length followed by JSON.
//
// Both proofs are an HMAC-SHA256, keyed with the cluster secret, over the sender's role and the
// hello and challenge frames as they were sent. Each side contributes a nonce, so a proof cannot be
// replayed, reflected, or used for another node, cluster or purpose. The dialer sends its proof
// first, so a client without the secret receives nothing from which to guess it.
type (
	helloMsg struct {
		Purpose     string        `json:"purpose"`
		ClusterName string        `json:"cluster_name"`
		Secured     bool          `json:"secured"`
		From        raft.ServerID `json:"from"`
		// To and ClusterID bind a Raft connection to one member of one cluster.
		To        raft.ServerID `json:"to,omitempty"`
		ClusterID string        `json:"cluster_id,omitempty"`
		Nonce     []byte        `json:"nonce"`
	}
	challengeMsg struct {
		Refusal string `json:"refusal,omitempty"`
		Nonce   []byte `json:"nonce,omitempty"`
		// IgnoresMark is false if the acceptor has v0.16.0, for which a byte order mark is part of the secret.
		IgnoresMark bool `json:"ignores_mark,omitempty"`
	}
	proofMsg struct {
		MAC []byte `json:"mac"`
	}
	resultMsg struct {
		Refusal string `json:"refusal,omitempty"`
		MAC     []byte `json:"mac,omitempty"`
	}
)

// refusal is the error for a handshake that either side refused, as opposed to a network error.
type refusal struct{ reason string }

func (r refusal) Error() string { return r.reason }

var errSecretsDiffer = refusal{frozen.SecretsDiffer + ": give every node the same cluster-secret-file"}

// dial performs the dialer's side of the handshake: it proves that this node knows the secret, and
// verifies the other side's proof. The caller must set conn's deadline.
func (a Auth) dial(conn net.Conn, h helloMsg) error {
	h.ClusterName, h.Secured, h.From, h.Nonce = a.ClusterName, !a.Secret.IsZero(), a.RaftID, newNonce()
	hello, err := encodeFrame(h)
	if err != nil {
		return err
	}
	if _, err := conn.Write(append([]byte(preamble), hello...)); err != nil {
		return err
	}
	var c challengeMsg
	challenge, err := readFrame(conn, &c)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, net.ErrClosed):
		return fmt.Errorf("it did not respond to the handshake: %w", err)
	case err != nil:
		return fmt.Errorf("%w; check that this is its %s port: %w", ErrNotANode, h.Purpose, err)
	}
	if c.Refusal != "" {
		return remoteRefusal(c.Refusal)
	}
	// The other socket has an owner only after it was accepted, which the challenge shows.
	if err := a.checkUser(conn); err != nil {
		return err
	}
	secret := a.Secret
	if c.IgnoresMark {
		secret = withoutMark(secret)
	}
	if _, err := writeFrame(conn, proofMsg{MAC: mac(secret, "dialler", hello, challenge)}); err != nil {
		return err
	}
	var v resultMsg
	if _, err := readFrame(conn, &v); err != nil {
		return err
	}
	if v.Refusal != "" {
		return remoteRefusal(v.Refusal)
	}
	if !hmac.Equal(v.MAC, mac(secret, "acceptor", hello, challenge)) {
		return errSecretsDiffer
	}
	return nil
}

// accept performs the acceptor's side of the handshake. It verifies the dialer's proof, calls
// admit, and sends this node's proof only if both succeed. Otherwise it sends the reason to the
// dialer. If accept fails, the returned hello is unverified. The caller must set conn's deadline.
func (a Auth) accept(conn net.Conn, purpose string, admit func(helloMsg) error) (helloMsg, error) {
	magic := make([]byte, len(preamble))
	if _, err := io.ReadFull(conn, magic); err != nil {
		return helloMsg{}, err
	}
	if string(magic) != preamble {
		return helloMsg{}, refusal{fmt.Sprintf("not a sentineld node: the connection started with %q", magic)}
	}
	var h helloMsg
	hello, err := readFrame(conn, &h)
	if err != nil {
		return h, err
	}
	if err = a.checkHello(h, purpose, conn.RemoteAddr()); err == nil {
		err = a.checkUser(conn)
	}
	if err != nil {
		_, werr := writeFrame(conn, challengeMsg{Refusal: err.Error()})
		return h, errors.Join(err, werr)
	}
	challenge, err := writeFrame(conn, challengeMsg{Nonce: newNonce(), IgnoresMark: true})
	if err != nil {
		return h, err
	}
	var p proofMsg
	if _, err := readFrame(conn, &p); err != nil {
		return h, err
	}
	secret, valid := a.verify(p, hello, challenge)
	err = errSecretsDiffer
	if valid {
		err = admit(h)
	}
	if err != nil {
		_, werr := writeFrame(conn, resultMsg{Refusal: err.Error()})
		return h, errors.Join(err, werr)
	}
	_, err = writeFrame(conn, resultMsg{MAC: mac(secret, "acceptor", hello, challenge)})
	return h, err
}

// verify checks the dialer's proof, and returns the secret with which it was made.
func (a Auth) verify(p proofMsg, hello, challenge []byte) (secret raftfsm.Secret, valid bool) {
	accepted := []raftfsm.Secret{withoutMark(a.Secret), a.Secret}
	if !a.SecondarySecret.IsZero() {
		accepted = append(accepted, withoutMark(a.SecondarySecret), a.SecondarySecret)
	}
	for _, secret := range accepted {
		if hmac.Equal(p.MAC, mac(secret, "dialler", hello, challenge)) {
			return secret, true
		}
	}
	return raftfsm.Secret{}, false
}

// withoutMark returns a secret without the byte order mark of its file. A secret that has no mark is unchanged.
func withoutMark(secret raftfsm.Secret) raftfsm.Secret {
	return raftfsm.NewSecret(userfile.TrimSecret(secret.Reveal()))
}

// checkHello refuses a hello that is unacceptable regardless of the proof that would follow.
func (a Auth) checkHello(h helloMsg, purpose string, remote net.Addr) error {
	switch {
	case h.Purpose != purpose:
		return refusal{fmt.Sprintf("this is a node's %s port, not its %s port", purpose, sparselog.Quote(h.Purpose))}
	case h.ClusterName != a.ClusterName:
		return refusal{
			fmt.Sprintf("cluster-name is %s on %s and %s on %s", a.ClusterName, a.RaftID, quoteIfNeeded(h.ClusterName),
				quoteIfNeeded(string(h.From))),
		}
	case h.From == "":
		return refusal{"the handshake has no Raft ID"}
	case len(h.Nonce) < nonceSize:
		return refusal{"the handshake nonce is too short"}
	case !h.Secured && a.Secret.IsZero() && !isLocal(remote):
		return refusal{"without a cluster-secret-file, only nodes on the same machine may connect"}
	case h.Secured == a.Secret.IsZero():
		return refusal{"one of the two nodes has no cluster-secret-file: give every node the same one"}
	case h.From == a.RaftID && purpose == purposeRaft:
		return refusal{"this node connected to itself through another address"}
	}
	return nil
}

const nonceSize = 32

// newNonce returns nonceSize cryptographically random bytes, which prevent the replay of a
// handshake's proofs.
func newNonce() []byte {
	n := make([]byte, nonceSize)
	_, _ = rand.Read(n) // never fails: see crypto/rand
	return n
}

// mac computes the proof of one role for a handshake. Each part is prefixed with its length.
func mac(secret raftfsm.Secret, role string, hello, challenge []byte) []byte {
	m := hmac.New(sha256.New, []byte(secret.Reveal()))
	for _, part := range [][]byte{[]byte("sentineld link 1"), []byte(role), hello, challenge} {
		_ = binary.Write(m, binary.BigEndian, uint32(len(part)))
		m.Write(part)
	}
	return m.Sum(nil)
}

// isLocal reports whether a remote address is a loopback address. This machine's other IP addresses
// do not count as local, but addresses other than TCP do.
func isLocal(remote net.Addr) bool {
	tcp, ok := remote.(*net.TCPAddr)
	return !ok || tcp.IP.IsLoopback()
}

// encodeFrame encodes v as JSON with a two-byte length prefix. It fails if the JSON exceeds
// maxFrameSize.
func encodeFrame(v any) ([]byte, error) {
	body, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	if len(body) > maxFrameSize {
		return nil, fmt.Errorf("handshake of %d bytes: at most %d are allowed", len(body), maxFrameSize)
	}
	return append(binary.BigEndian.AppendUint16(nil, uint16(len(body))), body...), nil
}

// writeFrame sends v as a frame, and returns the bytes of the frame for use in the proofs.
func writeFrame(w io.Writer, v any) ([]byte, error) {
	frame, err := encodeFrame(v)
	if err == nil {
		_, err = w.Write(frame)
	}
	return frame, err
}

// readFrame reads and decodes one frame of at most maxFrameSize, and returns its bytes for use in
// the proofs. It never reads beyond the frame.
func readFrame(r io.Reader, into any) ([]byte, error) {
	frame := make([]byte, 2)
	if _, err := io.ReadFull(r, frame); err != nil {
		return nil, err
	}
	size := int(binary.BigEndian.Uint16(frame))
	if size > maxFrameSize {
		return nil, errors.New("handshake message is too long")
	}
	frame = append(frame, make([]byte, size)...)
	if _, err := io.ReadFull(r, frame[2:]); err != nil {
		return nil, err
	}
	if err := json.Unmarshal(bytes.TrimSpace(frame[2:]), into); err != nil {
		return nil, fmt.Errorf("handshake message: %w", err)
	}
	return frame, nil
}

// remoteRefusal returns the error for a refusal by the other node, with the untrusted reason
// quoted.
func remoteRefusal(reason string) error {
	if strings.HasPrefix(reason, frozen.SecretsDiffer) {
		return errSecretsDiffer
	}
	return refusal{"refused by the other node: " + sparselog.Quote(reason)}
}

// quoteIfNeeded returns name unchanged, or quoted if it contains special characters or is too long
// for a log line.
func quoteIfNeeded(name string) string {
	if shown := sparselog.Quote(name); shown != `"`+name+`"` {
		return shown
	}
	return name
}

// refusalKey returns the key by which refused connections are rate-limited in the log: the remote
// host and the reason. Network errors are left out, because they contain ports that differ each
// time.
func refusalKey(conn net.Conn, err error) string {
	host, _, splitErr := net.SplitHostPort(conn.RemoteAddr().String())
	if splitErr != nil {
		host = conn.RemoteAddr().String()
	}
	if r, ok := errors.AsType[refusal](err); ok {
		return host + " " + r.reason
	}
	return host
}
