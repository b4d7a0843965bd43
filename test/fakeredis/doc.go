// Package fakeredis simulates a network of Redis instances, for tests in virtual time and at scale.
// An instance responds to the commands that a monitor sends, with the field names and formats of
// Redis 7.0. It replicates within its [Net], with the real semantics of offsets and replication
// IDs. It can crash, hang, become unreachable, load a dataset, be busy or reject passwords. It
// stores no data: only the offset is replicated.
package fakeredis
