// Package raftsentinel is the root of the module, and contains the tests of the repository's
// structure. See README.md and DESIGN.md.
package raftsentinel
