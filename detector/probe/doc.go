// Package probe monitors all Redis instances. It derives from the replicated state which instances
// to probe and with which timeouts, schedules the probes on a time grid shared by the process, and
// publishes observations. It proposes this node's down votes, and the facts that instances report
// about themselves, to the Raft log.
package probe
