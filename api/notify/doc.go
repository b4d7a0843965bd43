// Package notify delivers events to the outside: every node runs Redis Sentinel's notification and
// client-reconfig scripts, and the leader posts webhooks. Both keep their own position in the
// replicated events, so that they continue from there after a restart or a snapshot.
package notify
