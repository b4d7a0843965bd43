// Package proxy forwards the connections of Redis clients to the current master of a group, or to
// its replicas. Their bytes pass through unchanged, except for the handshake of a replica. A [Source]
// supplies the addresses, so the package does not know Raft. See DESIGN.md.
package proxy
