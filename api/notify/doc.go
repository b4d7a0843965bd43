// Package notify delivers events to external programs: every node runs Redis Sentinel's
// notification and client-reconfig scripts, and the leader posts webhooks. Scripts and webhooks
// each keep their own position in the replicated events, and continue from that position after a
// restart or a snapshot.
package notify
