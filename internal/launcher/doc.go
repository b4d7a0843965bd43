// Package launcher runs real redis-server and sentineld processes on free loopback ports, for the
// demo, the benchmarks and the end-to-end tests. It stops every process that it starts, by process
// ID.
package launcher
