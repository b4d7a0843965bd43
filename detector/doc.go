// Package detector decides whether a Redis instance is subjectively down (SDOWN). It classifies
// replies, parses INFO, tracks unanswered probes, and detects when the node itself was paused or
// partitioned. The package is pure: it takes the current time as an argument and uses no clock,
// goroutine, network or Raft.
package detector
