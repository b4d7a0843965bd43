// Package ports opens the ports of sentineld, chooses the address that a node announces, and
// divides the file descriptors among the ports.
package ports
