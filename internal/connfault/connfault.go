// Package connfault describes why a connection to a sentineld node has failed. Package classify derives the cause
// from an error.
package connfault

import "time"

// Kind is the cause of a failed connection or call.
type Kind uint8

// With these causes, the node may be stopped, or a firewall may block its port.
const (
	Unknown Kind = iota
	// Unresolved means that the host name has no address.
	Unresolved
	// Refused means that the host refused the TCP connection.
	Refused
	// Unreachable means that the TCP connection timed out, or that there is no route.
	Unreachable
	// NoReply means that a call timed out. The connection may be from before a partition or a power failure.
	NoReply
)

// With these causes, a program is running at the address.
const (
	// Hung means that the TCP connection was accepted, but that the handshake timed out.
	Hung Kind = iota + NoReply + 1
	// OtherProgram means that the other side closed the connection, or responded in another protocol.
	OtherProgram
	// CertificateInvalid and CertificateExpired mean that this side rejected the other side's certificate.
	CertificateInvalid
	CertificateExpired
	// TLSRejected means that the other side rejected the TLS handshake, usually because of this side's certificate.
	TLSRejected
	// SecretsDiffer means that the nodes have different cluster secrets.
	SecretsDiffer
	// Rejected means that a node rejected the handshake or the call for the reason in the text.
	Rejected
	// OtherNode means that a node with another name responded.
	OtherNode
	// OtherIdentity means that a node with the expected name responded, whose data directory is not the member's.
	OtherIdentity
	// Replacement is like OtherIdentity, but the node is waiting to replace the member.
	Replacement
	// OnlyThisPort means that the node is reachable on its Raft port.
	OnlyThisPort
)

// ShowsRunning reports whether a program is known to run at the address, so that starting a node would not help.
func (k Kind) ShowsRunning() bool { return k >= Hung }

// Fault is a failed connection or call. The zero value means that there was no failure.
type Fault struct {
	Kind Kind
	Text string
	// Expiry is set for CertificateExpired.
	Expiry time.Time
}

func (f Fault) Error() string { return f.Text }
