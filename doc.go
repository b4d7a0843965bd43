// Package raftsentinel is the root of the module of sentineld, a Raft-backed replacement for Redis
// Sentinel. It exports nothing.
//
// Three packages are public, and stay compatible from release to release:
//
//   - [github.com/raftsentinel/raftsentinel/api/client] is the Go SDK.
//   - [github.com/raftsentinel/raftsentinel/api/client/goredis] provides a go-redis client that
//     tracks the current master.
//   - [github.com/raftsentinel/raftsentinel/proto/sentinel/v1] has the messages and services of the
//     gRPC API.
//
// All other packages are the implementation of sentineld and sentinelctl, and may change in any
// release. DESIGN.md describes them.
package raftsentinel
