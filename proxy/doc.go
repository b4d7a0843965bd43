// Package proxy forwards the connections of Redis clients to the current master of a group, or to
// its replicas, and passes their bytes through unchanged. A [Source] supplies the addresses, so the
// package knows neither Raft nor Redis. See DESIGN.md.
package proxy
