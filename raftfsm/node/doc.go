// Package node replicates the cluster state with hashicorp/raft. It stores the log on disk, applies
// committed entries and publishes the resulting state. It also commits commands from any node,
// serves local and linearizable reads, changes the membership, and runs the leader's duties.
package node
