// Package scale benchmarks clusters that monitor many masters. Most experiments alternate between
// this build and the previous release, and the one with 500 masters also runs with redis-sentinel.
// Most masters are simulated by [command farm], but those whose failover is timed to the millisecond
// are real. CPU and memory figures include only the processes under measurement.
//
// [command farm]: https://pkg.go.dev/github.com/raftsentinel/raftsentinel/test/farm
package scale
