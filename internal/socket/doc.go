// Package socket reads and writes sockets that do not block, without the cost of telling the Go scheduler of each call.
package socket
