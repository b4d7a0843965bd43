// Package socket reads and writes non-blocking sockets without the cost of notifying the Go
// scheduler of each system call.
package socket
