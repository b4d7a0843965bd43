// Package scale benchmarks clusters that monitor many masters. It runs the same experiments with
// sentineld and redis-sentinel on the same machine, using the Sentinel protocol. The experiments
// with gRPC lookups and watches apply only to sentineld. Most masters are simulated by
// [command farm], but those whose failover is timed to the millisecond are real. CPU and memory
// figures include only the processes under measurement.
//
// [command farm]: https://pkg.go.dev/github.com/raftsentinel/raftsentinel/test/farm
package scale
