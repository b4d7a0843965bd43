// Package executor runs the leader's failover loop. It decides when each group is evaluated, and provides the
// workers, connections and deadlines with which package procedure performs the steps. Its own state may be lost
// at any time, because a new leader continues from the replicated state alone.
package executor
