// Package client is the Go SDK for sentineld. It connects to any working node, moves to the next
// node on failure, and looks up the addresses of masters. Lookups also work without a leader, and
// their results are then marked as stale. Every node accepts every call, so callers do not need to
// find the leader. Package goredis builds a go-redis client on top of this package.
package client
