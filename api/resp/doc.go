// Package resp serves the Sentinel protocol (RESP2 and RESP3) on every node, from that node's own
// copy of the replicated state.
package resp
