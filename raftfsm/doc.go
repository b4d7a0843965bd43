// Package raftfsm defines the replicated state of a sentineld cluster, and the effect of each log
// command on that state.
//
// [Apply] takes a state and a command, and returns the next state. It is total and deterministic:
// all nodes that apply the same log have the same state, byte for byte. The package therefore uses
// no clock, goroutine, network, random number, map order, configuration or logging. IDs, choices
// and times are part of the command. A refusal is a [Code], and every node computes the same one.
//
// A published *State and everything reachable from it is immutable, so readers need no lock.
package raftfsm
