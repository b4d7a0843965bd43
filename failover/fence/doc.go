// Package fence decides which replicas a master's writes depend on. Two options use that, with the
// same rules: the master must depend on a replica before the replica may be promoted, the replica
// stops being promotable before the master stops depending on it, and no replica is dropped while
// most nodes consider the master down. A promoted replica stops acknowledging, so a partitioned old
// master cannot continue.
//
// # The option fence
//
// The option fence (fence.go) uses the min-replicas settings of Redis to make a partitioned master
// reject writes. Redis only counts replicas, so those that can never be promoted are required too:
// it would accept their acknowledgements in place of another replica's. The operator's own
// min-replicas-to-write is the minimum, except right after a promotion (minimum.go).
//
// # Synchronous mode
//
// In synchronous mode (sync.go), proxies hold the master's replies until the replicas of the in-sync
// set have acknowledged them. A proxy checks the replicas by name, so the set has only promotable
// ones. Clients wait for a replica that has failed, so its delay is measured by offsets (acks.go)
// instead of in whole seconds.
package fence
