// Package executor runs the leader's failover loop. It asks package failover for the next step of
// each group, performs the step on Redis over a control connection, and commits the result. Its own
// state may be lost at any time, because a new leader continues from the replicated state alone.
package executor
