// Package saferestart implements "sentinelctl safe-restart". It adds the argument --replicaof 127.0.0.1 1 to the
// systemd units of Redis instances, or removes it, and records the result in the cluster.
//
// The argument is in a drop-in file that refers to nothing in the sentineld package, so that Redis still starts
// after the package has been removed. The package never edits redis.conf, and restarts nothing.
package saferestart
