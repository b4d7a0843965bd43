// Package scale benchmarks clusters that monitor many masters. It runs the experiment with 500
// masters with this build, v0.5.0 and redis-sentinel on the same machine, using the Sentinel
// protocol. The other experiments apply only to this build. Most masters are simulated by
// [command farm], but those whose failover is timed to the millisecond are real. CPU and memory
// figures include only the processes under measurement.
//
// [command farm]: https://pkg.go.dev/github.com/raftsentinel/raftsentinel/test/farm
package scale
