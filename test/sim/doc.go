// Package sim runs clusters of complete nodes in one process and in virtual time. The unmodified
// daemons communicate over an in-memory network whose links can be cut, and monitor the simulated
// Redis instances of test/fakeredis. Hours of virtual time pass in seconds.
package sim
