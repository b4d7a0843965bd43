// Package goredis provides a go-redis client that tracks a master through the watch stream of a
// sentineld cluster. New connections go to the current master, and connections to the old master
// are closed when the master is switched.
//
// During a failover, commands in progress on the old master fail or are retried by go-redis up to
// MaxRetries times, as after any broken connection. A command may therefore be executed twice.
// Commands that need a new connection wait for the new master. The total outage after a crash is
// the master's down-after-milliseconds plus a few milliseconds.
package goredis
